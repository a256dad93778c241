package securitycmd

import (
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

type aclJSON struct {
	Resource  string `json:"resource"`
	Name      string `json:"name"`
	Prefixed  bool   `json:"prefixed"`
	Principal string `json:"principal"`
	Host      string `json:"host"`
	Operation string `json:"operation"`
	Deny      bool   `json:"deny"`
}

// aclOptions name the entries that a command is about.
type aclOptions struct {
	principal, host       string
	operations            []string
	topic, group, txn     string
	subject, mqttTopic    string
	cluster, prefix, deny bool
}

func (o *aclOptions) register(fs *pflag.FlagSet) {
	fs.SortFlags = false
	fs.Var(cli.NewOnceValue(&o.principal), "principal", "principal, such as User:alice; User:* for all users")
	fs.StringSliceVar(&o.operations, "operation", nil,
		"operations: all, read, write, create, delete, alter, describe, describe-configs, alter-configs, ...")
	fs.Var(cli.NewOnceValue(&o.topic), "topic", "topic name; * for all")
	fs.Var(cli.NewOnceValue(&o.group), "group", "consumer group name; * for all")
	fs.Var(cli.NewOnceValue(&o.txn), "transactional-id", "transactional ID; * for all")
	fs.Var(cli.NewOnceValue(&o.subject), "subject", "schema registry subject; * for all")
	fs.Var(cli.NewOnceValue(&o.mqttTopic), "mqtt-topic",
		"MQTT topic filter, in which a level %u is the user name; * for all")
	fs.BoolVar(&o.cluster, "cluster", false, "use the cluster as the resource")
	fs.BoolVar(&o.prefix, "prefixed", false, "treat the resource name as a prefix")
	fs.Var(cli.NewOnceValue(&o.host), "host", "client IP address or CIDR network")
	fs.BoolVar(&o.deny, "deny", false, "deny instead of allow; deny takes precedence")
}

// clusterName is Kafka's name for the cluster as a resource.
const clusterName = "kafka-cluster"

// entries returns one entry for each pair of a resource and an operation.
func (o *aclOptions) entries() []client.ACL {
	var out []client.ACL
	add := func(resource, name string) {
		operations := o.operations
		if len(operations) == 0 {
			operations = []string{""}
		}
		for _, op := range operations {
			out = append(out, client.ACL{Resource: resource, Name: name, Prefixed: o.prefix, Principal: o.principal,
				Host: o.host, Operation: op, Deny: o.deny})
		}
	}
	for _, r := range []struct{ resource, name string }{{"topic", o.topic}, {"group", o.group},
		{"transactional-id", o.txn}, {"subject", o.subject}, {"mqtt-topic", o.mqttTopic}} {
		if r.name != "" {
			add(r.resource, r.name)
		}
	}
	if o.cluster {
		add("cluster", clusterName)
	}
	return out
}

// filters returns the entries as filters. If no resource is named, the filters match all resources.
func (o *aclOptions) filters() []client.ACL {
	if list := o.entries(); len(list) > 0 {
		return list
	}
	all := *o
	all.topic = "*"
	list := all.entries()
	for i := range list {
		list[i].Resource, list[i].Name = "", ""
	}
	return list
}

func ACLCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "acl",
		Short: "Manage access control lists (ACLs)",
		Long: `Manage Kafka-style access control lists (ACLs). An operation is denied unless an ACL allows it or
the user is in the brokers' --super-users. Read, write, delete and alter each imply describe. Deny
takes precedence over allow.`,
		Example: `  flotilla acl add --principal User:alice --operation write --topic orders
  flotilla acl add --principal User:billing --operation read --topic orders --group billing
  flotilla acl list --topic orders`,
	}, aclListCommand(a), aclAddCommand(a), aclRemoveCommand(a), aclExplainCommand(a))
}

func aclListCommand(a *cli.App) *cobra.Command {
	var o aclOptions
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List ACLs",
		Example: "  flotilla acl list\n  flotilla acl list --principal User:alice -o json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return eachACL(a, &o, writeACLs,
				func(admin *client.Admin, f client.ACL) ([]client.ACL, error) { return admin.ListACLs(cmd.Context(), f) })
		},
	}
	o.register(cmd.Flags())
	return cmd
}

func aclAddCommand(a *cli.App) *cobra.Command {
	var o aclOptions
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Add ACLs",
		Example: `  flotilla acl add --principal User:alice --operation read,write --topic orders- --prefixed
  flotilla acl add --principal 'User:*' --operation all --topic secrets --host 10.0.0.9 --deny`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cli.RefuseEmpty(cmd, "operation", "topic", "group", "transactional-id", "subject", "mqtt-topic",
				"host"); err != nil {
				return err
			}
			o.topic = input.ACLTopic(o.topic, o.prefix)
			list := o.entries()
			if o.principal == "" || len(o.operations) == 0 || len(list) == 0 {
				return cli.UsageErrorf(
					"--principal, --operation, and a resource (--topic, --group, --transactional-id, --subject, " +
						"--mqtt-topic, --cluster) are needed")
			}
			for i := range list {
				if list[i].Host == "" {
					list[i].Host = "*"
				}
			}
			if warning := input.ACLTopicWarning(o.topic); warning != "" {
				cli.Printf(a.Stderr, "warning: %s\n", warning)
			}
			return a.WithAdmin(func(admin *client.Admin) error { return addACLs(cmd.Context(), a, admin, list) })
		},
	}
	o.register(cmd.Flags())
	return cmd
}

func aclRemoveCommand(a *cli.App) *cobra.Command {
	var o aclOptions
	cmd := &cobra.Command{
		Use:     "delete",
		Short:   "Delete matching ACLs",
		Long:    "Delete matching allow ACLs, or deny ACLs with --deny, and list the deleted entries.",
		Example: "  flotilla acl delete --principal User:alice --topic orders",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cli.RefuseEmpty(cmd, "principal", "operation", "topic", "group", "transactional-id", "subject",
				"mqtt-topic", "host"); err != nil {
				return err
			}
			if o.principal == "" && len(o.entries()) == 0 {
				return cli.UsageErrorf("--principal or a resource is required: an empty filter would remove all ACLs")
			}
			return eachACL(a, &o, writeRemovedACLs, func(admin *client.Admin, f client.ACL) ([]client.ACL, error) {
				return admin.DeleteACLs(cmd.Context(), f)
			})
		},
	}
	o.register(cmd.Flags())
	return cmd
}

// eachACL calls f with each filter, and prints the entries that f returns.
func eachACL(
	a *cli.App, o *aclOptions, write func(io.Writer, []aclJSON), f func(*client.Admin, client.ACL) ([]client.ACL, error),
) error {
	return a.WithAdmin(func(admin *client.Admin) error {
		view := []aclJSON{}
		for _, filter := range o.filters() {
			list, err := f(admin, filter)
			// Entries under the application's name itself go first, so that they can be deleted without the effective ones.
			stored := input.ACLTopic(filter.Name, filter.Prefixed)
			if err == nil && len(list) == 0 && filter.Resource == "topic" && stored != filter.Name {
				filter.Name = stored
				list, err = f(admin, filter)
			}
			if err != nil {
				return err
			}
			for _, e := range list {
				view = append(view, aclJSON(e))
			}
		}
		return a.Emit(view, func(w io.Writer) { write(w, view) })
	})
}

// shownName returns the name that applications use for an entry's resource.
func (e aclJSON) shownName() string {
	name := e.Name
	if e.Resource == "topic" {
		name = input.ShownACLTopic(name, e.Prefixed)
	}
	if e.Prefixed {
		name += "..."
	}
	if e.Resource == "topic" && input.ACLTopicWarning(e.Name) != "" { // it would look like an effective entry
		name += " (matches nothing)"
	}
	return name
}

func writeACLs(w io.Writer, view []aclJSON) {
	t := cli.NewTable("PRINCIPAL", "HOST", "MAY", "OPERATION", "RESOURCE", "NAME")
	for _, e := range view {
		may := "yes"
		if e.Deny {
			may = "no"
		}
		t.Row(e.Principal, e.Host, may, e.Operation, e.Resource, e.shownName())
	}
	t.Write(w)
}
