package securitycmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

type explanationJSON struct {
	Principal string            `json:"principal"`
	Host      string            `json:"host"`
	Allowed   bool              `json:"allowed"`
	Checks    []accessCheckJSON `json:"checks"`
}

type accessCheckJSON struct {
	Operation  string    `json:"operation"`
	Resource   string    `json:"resource"`
	Name       string    `json:"name"`
	Allowed    bool      `json:"allowed"`
	Reason     string    `json:"reason"`
	Text       string    `json:"text"`
	ACLs       []aclJSON `json:"acls"`
	Suggestion *aclJSON  `json:"suggestion,omitempty"`
}

func aclExplainCommand(a *cli.App) *cobra.Command {
	var q client.AccessQuestion
	var resource aclOptions
	cmd := &cobra.Command{
		Use:   "explain OPERATION",
		Short: "Explain why an operation is allowed or denied",
		Long: `Show the authorizer's decision, its reason, and the ACL that would allow a denied operation. A
question about another user or address needs the describe permission on the cluster, and so does
seeing the ACLs that decide. The exit code is 0 for both answers.

OPERATION is an operation of ACLs, such as read, or a task: amqp-consume, amqp-publish, mqtt-publish,
mqtt-subscribe or rabbitmq-admin. A task takes no --resource.`,
		Example: `  flotilla acl explain write --principal User:alice --topic orders
  flotilla acl explain read --group billing
  flotilla acl explain write --principal User:alice --mqtt-topic sensors/kitchen
  flotilla acl explain amqp-publish --principal User:alice --name events --routing-key order.paid`,
		Args: cli.ExactArgs("OPERATION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Operation = args[0]
			if err := applyResourceFlag(cmd, &resource, &q); err != nil {
				return err
			}
			typed := input.AccessQuestion{Operation: q.Operation, Resource: q.Resource, Name: q.Name, VHost: q.VHost,
				RoutingKey: q.RoutingKey}
			if err := typed.Check(); err != nil {
				return cli.UsageErrorf("%v", err)
			}
			q.Name = typed.StoredName()
			return a.WithAdmin(func(admin *client.Admin) error {
				e, err := admin.ExplainAccess(cmd.Context(), q)
				if err != nil {
					return err
				}
				view := explanationToJSON(e)
				return a.Emit(view, view.write)
			})
		},
	}
	fs := cmd.Flags()
	fs.SortFlags = false
	fs.StringVar(&q.User, "principal", "", "principal, such as User:alice; empty: the caller")
	fs.StringVar(&q.Host, "host", "", "client IP address; empty: the caller's")
	fs.StringVar(&q.Resource, "resource", "topic", "topic, group, cluster, transactional-id, subject or mqtt-topic")
	fs.StringVar(&q.Name, "name", "", "name of the resource, queue, exchange or MQTT topic")
	fs.StringVar(&resource.topic, "topic", "", "short for --resource topic --name TOPIC")
	fs.StringVar(&resource.group, "group", "", "short for --resource group --name GROUP")
	fs.StringVar(&resource.txn, "transactional-id", "", "short for --resource transactional-id --name ID")
	fs.StringVar(&resource.subject, "subject", "", "short for --resource subject --name SUBJECT")
	fs.StringVar(&resource.mqttTopic, "mqtt-topic", "", "short for --resource mqtt-topic --name TOPIC")
	fs.BoolVar(&resource.cluster, "cluster", false, "short for --resource cluster")
	fs.StringVar(&q.VHost, "vhost", "", "virtual host of an AMQP task; empty: the default one")
	fs.StringVar(&q.RoutingKey, "routing-key", "", "routing key for amqp-publish")
	cli.CLIOnly(cmd, "principal", "host", "resource", "name", "topic", "group", "transactional-id", "subject",
		"mqtt-topic", "cluster", "vhost", "routing-key")
	return cmd
}

// applyResourceFlag makes a question ask about a resource that is named as in "acl add".
func applyResourceFlag(cmd *cobra.Command, flags *aclOptions, q *client.AccessQuestion) error {
	named := flags.entries()
	if len(named) == 0 {
		return nil
	}
	r := named[0]
	switch {
	case len(named) > 1:
		return cli.UsageErrorf("--%s and --%s name two resources: ask about one at a time", r.Resource, named[1].Resource)
	case q.Name != "", cmd.Flags().Changed("resource") && q.Resource != r.Resource:
		return cli.UsageErrorf("--%s replaces --resource and --name", r.Resource)
	}
	q.Resource, q.Name = r.Resource, r.Name
	return nil
}

func explanationToJSON(e client.AccessExplanation) explanationJSON {
	view := explanationJSON{Principal: e.Principal, Host: e.Host, Allowed: e.Allowed}
	for _, c := range e.Checks {
		check := accessCheckJSON{Operation: c.Operation, Resource: c.Resource, Name: c.Name, Allowed: c.Allowed,
			Reason: c.Reason, Text: c.Text, ACLs: []aclJSON{}, Suggestion: (*aclJSON)(c.Suggestion)}
		for _, entry := range c.ACLs {
			check.ACLs = append(check.ACLs, aclJSON(entry))
		}
		view.Checks = append(view.Checks, check)
	}
	return view
}

func (e explanationJSON) write(w io.Writer) {
	decisions := map[bool]string{true: "allowed", false: "denied"}
	who := e.Principal
	if e.Host != "" {
		who += " from " + e.Host
	}
	cli.Printf(w, "%s for %s\n", decisions[e.Allowed], who)
	for _, c := range e.Checks {
		name := c.Name
		if c.Resource == "topic" {
			name = input.ShownACLTopic(name, false)
		}
		cli.Printf(w, "\n%s %s %s: %s\n  %s\n", c.Operation, c.Resource, name, decisions[c.Allowed], c.Text)
		for _, entry := range c.ACLs {
			cli.Printf(w, "  matches: %s\n", entry.sentence())
		}
		if c.Suggestion != nil {
			cli.Printf(w, "  missing: %s\n", c.Suggestion.sentence())
		}
	}
}

// sentence writes an entry in the order of the audit log.
func (e aclJSON) sentence() string {
	permission, name := "allow", e.shownName()
	if e.Deny {
		permission = "deny"
	}
	return permission + " " + e.Principal + " " + e.Operation + " " + e.Resource + " " + name + " from " + e.Host
}
