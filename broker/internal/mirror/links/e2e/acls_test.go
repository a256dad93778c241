package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
)

var anyACL = api.ACLFilter{Type: api.ResourceAny, Pattern: api.PatternAny, Operation: api.OpAny,
	Permission: api.PermissionAny}

func (s *site) grant(user string, kind api.ResourceType, name string, permission api.Permission) {
	a := api.ACL{Type: kind, Name: name, Pattern: api.PatternLiteral, Principal: "User:" + user, Host: "*",
		Operation: api.OpRead, Permission: permission}
	if prefix, ok := strings.CutSuffix(name, "..."); ok {
		a.Name, a.Pattern = prefix, api.PatternPrefixed
	}
	equal(s.t, s.b().CreateACLs(s.ctx, []api.ACL{a})[0], nil)
}

func (s *site) revoke(users ...string) {
	for _, user := range users {
		filter := anyACL
		filter.Principal = new("User:" + user)
		try(s.b().DeleteACLs(s.ctx, []api.ACLFilter{filter})).must(s.t)
	}
}

// granted lists the user of each ACL.
func (s *site) granted() string {
	var users []string
	for _, a := range try(s.b().DescribeACLs(s.ctx, anyACL)).must(s.t) {
		users = append(users, strings.TrimPrefix(a.Principal, "User:"))
	}
	slices.Sort(users)
	return strings.Join(users, " ")
}

func TestRevokedACLsFollow(t *testing.T) {
	from, to, source := securedPair(t)
	from.topic("orders", nil)
	from.commit("app", 0)
	for user, name := range map[string]string{"before": "orders", "after": "orders", "prefix": "ord...", "kept": "*"} {
		from.grant(user, api.ResourceTopic, name, api.Allow)
	}
	from.grant("denied", api.ResourceTopic, "orders", api.Deny)
	from.grant("group", api.ResourceGroup, "app", api.Allow)
	to.grant("before", api.ResourceTopic, "orders", api.Allow)
	to.grant("local", api.ResourceTopic, "orders", api.Allow)
	req := mirror.CreateRequest{Name: link.Name, Source: source, Topics: "orders", ACLs: true}
	try(to.b().CreateMirror(to.ctx, req)).must(t)
	to.until("the ACLs are copied", func() bool { return to.granted() == "after before denied group kept local prefix" })
	to.grant("after", api.ResourceTopic, "orders", api.Allow)

	try(to.b().PauseMirror(to.ctx, link)).must(t)
	from.revoke("before", "after", "prefix", "denied", "group")
	to.Stop(1)
	to.Restart(1)
	try(to.b().CreateMirror(to.ctx, req)).must(t)
	try(to.b().ResumeMirror(to.ctx, link)).must(t)
	to.until("only the copies are revoked", func() bool { return to.granted() == "after before kept local" })

	try(to.promote(switchover)).must(t)
	try(from.promote(switchover)).must(t)
	equal(t, from.granted(), "after before kept local") // the wildcard does not come back as a literal
	from.revoke("kept")
	to.until("revocations follow after a switch back", func() bool { return to.granted() == "after before local" })
}
