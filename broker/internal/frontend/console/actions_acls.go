package console

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	decisions "github.com/flotilla-log/flotilla/broker/internal/ops/explain"
)

// aclResources are the resource types that the CLI has a flag for. The flags and the fields have their names.
var aclResources = optionsOf("topic", "group", "transactional-id", "subject", "mqtt-topic", "cluster")

var (
	aclPrefixedField = field{Name: "prefixed", Label: "The name is a prefix", Kind: "check"}
	aclDenyField     = field{Name: "deny", Label: "Deny instead of allow", Kind: "check"}
	aclHostField     = field{Name: "host", Label: "Client address", Kind: "text", Optional: true, Hint: "Empty: all."}
)

var aclActions = []action{
	{
		Name: "add-acls", Group: securityActions, Title: "Add ACLs", Button: "Add ACLs",
		Does: "acl add", plan: planAddACLs, run: runAddACLs,
		About: "Adds an ACL for each pair of an operation and a resource. The name * stands for all.",
		Fields: []field{
			{Name: "principal", Label: "Principal", Kind: "text", Hint: "Such as User:alice. User:* is every user."},
			{Name: "operation", Label: "Operations", Kind: "text", Hint: "Comma-separated: all, read, write, create, " +
				"delete, alter, describe, describe-configs, alter-configs. A producer needs write on its topic, and a " +
				"consumer read on its topic and its group."},
			{Name: "topic", Label: "Topic, queue or exchange", Kind: "text", Optional: true},
			{Name: "group", Label: "Group", Kind: "text", Optional: true},
			{Name: "transactional-id", Label: "Transactional ID", Kind: "text", Optional: true},
			{Name: "subject", Label: "Schema subject", Kind: "text", Optional: true},
			{Name: "mqtt-topic", Label: "MQTT topic filter", Kind: "text", Optional: true,
				Hint: "A level %u is the user name."},
			{Name: "cluster", Label: "The cluster", Kind: "check"}, aclPrefixedField, aclHostField, aclDenyField,
		},
	},
	{
		Name: "delete-acl", Group: securityActions, Title: "Delete an ACL", Button: "Delete ACL", Danger: true,
		Does: "acl delete", plan: planDeleteACL, run: runDeleteACL,
		About: "Deletes exactly one entry. The ACLs page links here from each row.",
		Fields: []field{
			{Name: "principal", Label: "Principal", Kind: "exact"}, {Name: "operation", Label: "Operation", Kind: "text"},
			{Name: "resource", Label: "Resource type", Kind: "text", Hint: "Such as topic, group or cluster."},
			{Name: "name", Label: "Name", Kind: "exact"}, aclPrefixedField, aclHostField, aclDenyField,
		},
	},
}

func hasACLFlag(t api.ResourceType) bool {
	return slices.ContainsFunc(aclResources, func(o option) bool { return o.Value == t.String() })
}

// aclCommand returns the command with a verb for one entry.
func aclCommand(verb string, a api.ACL) string {
	if !hasACLFlag(a.Type) {
		return "# no command: the CLI has no flag for the resource type " + a.Type.String()
	}
	words := []string{"acl", verb, "--principal", a.Principal, "--operation", a.Operation.String(), "--" + a.Type.String()}
	if verb == "add" { // a deletion has its name from nameToDelete
		a.Name = aclName(a)
	}
	if a.Type != api.ResourceCluster {
		words = append(words, a.Name)
	}
	if a.Host != "*" || verb == "delete" { // as a filter, no host matches all hosts
		words = append(words, "--host", a.Host)
	}
	if a.Pattern == api.PatternPrefixed {
		words = append(words, "--prefixed")
	}
	if a.Permission == api.Deny {
		words = append(words, "--deny")
	}
	return command(words...)
}

// acl returns the form's entry for an operation and a resource.
func (f form) acl(operation, resource, name string) (a api.ACL, err error) {
	a = api.ACL{Name: name, Pattern: api.PatternLiteral, Principal: f["principal"], Host: cmp.Or(f["host"], "*"),
		Permission: api.Allow}
	if f.isChecked("prefixed") {
		a.Pattern = api.PatternPrefixed
	}
	if f.isChecked("deny") {
		a.Permission = api.Deny
	}
	if a.Operation, err = decisions.ParseOperation(operation); err != nil {
		return a, err
	}
	a.Type, err = decisions.ParseResource(resource)
	return a, err
}

// newACLs refuses the mistakes that concern only some of the entries, because the broker would store the others.
func (f form) newACLs() (acls []api.ACL, _ error) {
	if kind, name, _ := strings.Cut(f["principal"], ":"); kind == "" || name == "" {
		return nil, api.Errorf(api.CodeInvalidRequest, "write the principal as User:name, or User:* for all")
	}
	if name := f["mqtt-topic"]; name != "" && (f.isChecked("prefixed") || !filter.Valid(name)) {
		return nil, api.Errorf(api.CodeInvalidRequest,
			"an ACL on MQTT topics takes a literal topic filter, such as devices/%%u/#")
	}
	for _, resource := range aclResources {
		name := f[resource.Value]
		if name == "" {
			continue
		}
		if resource.Value == api.ResourceCluster.String() {
			name = api.ClusterName
		}
		if resource.Value == api.ResourceTopic.String() {
			name = input.ACLTopic(name, f.isChecked("prefixed"))
		}
		for operation := range strings.SplitSeq(f["operation"], ",") {
			a, err := f.acl(strings.TrimSpace(operation), resource.Value, name)
			if err != nil {
				return nil, err
			}
			if !slices.Contains(acls, a) {
				acls = append(acls, a)
			}
		}
	}
	if len(acls) == 0 {
		return nil, api.Errorf(api.CodeInvalidRequest, "name at least one resource")
	}
	return acls, nil
}

func planAddACLs(ctx context.Context, b Broker, f form) (plan, error) {
	acls, err := f.newACLs()
	if err != nil {
		return plan{}, err
	}
	if err := requireAlterCluster(ctx, b); err != nil {
		return plan{}, err
	}
	ofPrincipal := anyACL
	ofPrincipal.Principal = new(f["principal"])
	present, err := whole(b).DescribeACLs(ctx, ofPrincipal)
	acls = slices.DeleteFunc(acls, func(a api.ACL) bool { return slices.Contains(present, a) })
	words := slices.Concat([]string{"acl", "add"}, f.flags("principal"),
		[]string{"--operation", strings.ReplaceAll(f["operation"], " ", "")},
		f.flags("topic", "group", "transactional-id", "subject", "mqtt-topic", "host"),
		f.switches("cluster", "prefixed", "deny"))
	p := plan{Text: "Adds " + plural(len(acls), "ACL") + ".", table: aclTable(acls), Nothing: len(acls) == 0,
		Command: command(words...)}
	if warning := input.ACLTopicWarning(f["topic"]); warning != "" && f.isChecked("prefixed") {
		p.Notes = []string{warning}
	}
	return p, err
}

func runAddACLs(ctx context.Context, b Broker, f form) (string, error) {
	acls, err := f.newACLs()
	if err != nil {
		return "", err
	}
	return link("/acls", "find", f["principal"]), cmp.Or(whole(b).CreateACLs(ctx, acls)...)
}

// exactACL returns a filter without wildcards.
func (f form) exactACL() (api.ACLFilter, error) {
	a, err := f.acl(f["operation"], f["resource"], cmp.Or(f[pinPrefix+"name"], f["name"]))
	return api.ACLFilter{Type: a.Type, Name: &a.Name, Pattern: a.Pattern, Principal: &a.Principal, Host: &a.Host,
		Operation: a.Operation, Permission: a.Permission}, err
}

// nameToDelete is aclName, unless one of the principal's entries is stored under that name. A deletion would find that
// entry first.
func nameToDelete(a api.ACL, all []api.ACL) string {
	shown := aclName(a)
	takesName := func(o api.ACL) bool { return o.Name == shown && o.Type == a.Type && o.Principal == a.Principal }
	if shown == a.Name || slices.ContainsFunc(all, takesName) {
		return a.Name
	}
	return shown
}

func aclsNamed(name string, all []api.ACL) []api.ACL {
	return slices.DeleteFunc(slices.Clone(all), func(a api.ACL) bool { return a.Name != name })
}

// planDeleteACL reads a topic's name as the CLI does: first as it is stored, and then as applications use it.
func planDeleteACL(ctx context.Context, b Broker, f form) (plan, error) {
	exact, err := f.exactACL()
	if err != nil {
		return plan{}, err
	}
	if err := requireAlterCluster(ctx, b); err != nil {
		return plan{}, err
	}
	anyName := exact
	anyName.Name, anyName.Pattern = nil, api.PatternAny
	similar, err := whole(b).DescribeACLs(ctx, anyName)
	if err != nil {
		return plan{}, err
	}
	both := aclsNamed(*exact.Name, similar)
	if len(both) == 0 && exact.Type == api.ResourceTopic {
		both = aclsNamed(input.ACLTopic(*exact.Name, f.isChecked("prefixed")), similar)
	}
	found := slices.DeleteFunc(slices.Clone(both), func(a api.ACL) bool { return a.Pattern != exact.Pattern })
	if len(found) == 0 {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "there is no such ACL")
	}
	named := found[0]
	named.Name = nameToDelete(named, similar)
	p := plan{Text: "Deletes " + plural(len(found), "ACL") + ".", table: aclTable(found),
		Command: aclCommand("delete", named), Pins: form{"name": found[0].Name}}
	if exact.Pattern == api.PatternLiteral && len(both) > len(found) {
		p.Command = "# no command: flotilla acl delete would also delete the prefixed ACL with this name"
	}
	if exact.Permission == api.Deny {
		p.Notes = []string{"The principal gains whatever other ACLs allow and this one denies."}
	}
	return p, nil
}

func runDeleteACL(ctx context.Context, b Broker, f form) (string, error) {
	exact, err := f.exactACL()
	if err != nil {
		return "", err
	}
	_, err = whole(b).DeleteACLs(ctx, []api.ACLFilter{exact})
	return "/acls", err
}
