package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
)

// usersPage lists the users of the caller's tenant that have a password, RabbitMQ tags or RabbitMQ permissions.
func usersPage(q *request) (any, string, error) {
	all, err := mqadmin.Admin{Broker: whole(q.broker)}.Users(q.Context())
	if err != nil {
		return nil, "", err
	}
	v := &inventory{Path: "/users", Noun: "user", Command: command("user", "list"),
		Hint:    "Users who log in only with a certificate or a token are not listed.",
		Heads:   []string{"User", "Password", "Role", "RabbitMQ tags", "RabbitMQ permissions"},
		Actions: []anchor{formLink("Create a user", "create-user")}}
	all, v.Pager = choose(q, all, func(u mqadmin.User) string { return u.Name })
	for _, u := range all {
		password, role := "set", ""
		if u.Password == mqadmin.NoPassword {
			password = "none"
		}
		switch {
		case u.Super && q.ofTenant():
			role = "administrator"
		case u.Super:
			role = "super user"
		}
		v.Rows = append(v.Rows, inventoryRow{
			Cells: []string{u.Name, password, role, strings.Join(u.Account.Tags, ", "),
				strings.Join(rabbitPermissions(u.Account), "\n")},
			Links: []anchor{{Text: "ACLs", To: link("/acls", "find", principalOf(u.Name))},
				{Text: "Check access", To: link("/why", "principal", principalOf(u.Name))}},
			Actions: []anchor{previewLink("Set password", "set-password", "user", u.Name),
				dangerLink("Delete", "delete-user", "user", u.Name)},
		})
	}
	return v, "", nil
}

func principalOf(user string) string {
	return api.Principal{Type: api.UserPrincipal, Name: user}.String()
}

// rabbitPermissions returns one line for each permission and topic permission.
func rabbitPermissions(a account.Account) (lines []string) {
	for _, p := range a.Permissions {
		lines = append(lines, fmt.Sprintf("virtual host %s: configure %q, write %q, read %q", p.VHost, p.Configure,
			p.Write, p.Read))
	}
	for _, p := range a.Topics {
		lines = append(lines, fmt.Sprintf("virtual host %s, exchange %s: write %q, read %q", p.VHost, p.Exchange,
			p.Write, p.Read))
	}
	return lines
}

// anyACL matches all entries.
var anyACL = api.ACLFilter{Type: api.ResourceAny, Pattern: api.PatternAny, Operation: api.OpAny,
	Permission: api.PermissionAny}

var aclHeads = []string{"Principal", "Permission", "Operation", "Resource", "Name", "Pattern", "Host"}

func aclCells(a api.ACL) []string {
	permission, pattern := "allow", "literal"
	if a.Permission == api.Deny {
		permission = "deny"
	}
	if a.Pattern == api.PatternPrefixed {
		pattern = "prefixed"
	}
	name := aclName(a)
	if a.Type == api.ResourceTopic && input.ACLTopicWarning(a.Name) != "" { // it would look like an effective entry
		name += " (matches nothing)"
	}
	return []string{a.Principal, permission, a.Operation.String(), a.Type.String(), name, pattern, a.Host}
}

// aclName returns the name that applications use for an entry's resource.
func aclName(a api.ACL) string {
	if a.Type != api.ResourceTopic {
		return a.Name
	}
	return input.ShownACLTopic(a.Name, a.Pattern == api.PatternPrefixed)
}

func aclTable(acls []api.ACL) table {
	t := table{Heads: aclHeads}
	for _, a := range acls {
		t.row(aclCells(a)...)
	}
	return t
}

func sortACLs(acls []api.ACL) {
	slices.SortFunc(acls, func(a, b api.ACL) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Operation, b.Operation),
			cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Host, b.Host))
	})
}

// aclsPage finds entries by the text of their row.
func aclsPage(q *request) (any, string, error) {
	all, err := whole(q.broker).DescribeACLs(q.Context(), anyACL)
	if err != nil {
		return nil, "", err
	}
	sortACLs(all)
	v := &inventory{Path: "/acls", Noun: "ACL", Heads: aclHeads, Command: command("acl", "list"),
		Hint:    "An operation needs an ACL that allows it. An ACL that denies takes precedence.",
		Actions: []anchor{formLink("Add ACLs", "add-acls")}}
	var shown []api.ACL
	shown, v.Pager = choose(q, all, func(a api.ACL) string { return strings.Join(aclCells(a), " ") + "\n" + a.Name })
	for _, a := range shown {
		v.Rows = append(v.Rows, inventoryRow{Cells: aclCells(a), Actions: []anchor{dangerLink("Delete", "delete-acl",
			"principal", a.Principal, "operation", a.Operation, "resource", a.Type, "name", nameToDelete(a, all),
			"host", a.Host, "prefixed", checkedIf(a.Pattern == api.PatternPrefixed),
			"deny", checkedIf(a.Permission == api.Deny))}})
	}
	return v, "", nil
}

// quotaCells returns the principal, the client ID and the address of an entity, as the CLI writes them.
func quotaCells(e api.QuotaEntity) []string {
	part := func(n api.QuotaName) string {
		if n.Default {
			return "*"
		}
		return n.Name
	}
	user := part(e.User)
	if user != "" {
		user = principalOf(user)
	}
	return []string{user, part(e.ClientID), part(e.IP)}
}

// quotaValue writes a limit exactly, and a large rate of bytes also with its unit.
func quotaValue(limit string, v float64) string {
	exact := strconv.FormatFloat(v, 'f', -1, 64)
	if (limit == api.ProduceRate || limit == api.FetchRate) && v >= 1000 {
		return exact + " (" + bytesOf(int64(v)) + "/s)"
	}
	return exact
}

func quotasPage(q *request) (any, string, error) {
	all, err := whole(q.broker).DescribeQuotas(q.Context(), api.QuotaFilter{})
	if err != nil {
		return nil, "", err
	}
	v := &inventory{Path: "/quotas", Noun: "quota", Command: command("quota", "list"),
		Hint:  "Quotas apply per broker. * is the default for each name without a quota of its own.",
		Heads: []string{"User", "Client ID", "Address", "Limits"}}
	if !q.ofTenant() {
		v.Actions = []anchor{formLink("Set a quota", "set-quota")}
	}
	all, v.Pager = choose(q, all, func(one api.Quota) string { return strings.Join(quotaCells(one.Entity), " ") })
	for _, one := range all {
		var limits []string
		for _, key := range slices.Sorted(maps.Keys(one.Limits)) {
			limits = append(limits, key+" = "+quotaValue(key, one.Limits[key]))
		}
		cells := quotaCells(one.Entity)
		entity := []any{"principal", cells[0], "client-id", cells[1], "address", cells[2]}
		v.Rows = append(v.Rows, inventoryRow{Cells: append(cells, strings.Join(limits, "\n")), Actions: []anchor{
			formLink("Change", "set-quota", entity...), dangerLink("Remove", "remove-quota", entity...)}})
	}
	return v, "", nil
}
