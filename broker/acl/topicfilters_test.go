package acl

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestMQTTFilters(t *testing.T) {
	entry := func(filter string, p api.Permission) api.ACL {
		return api.ACL{Type: api.ResourceMQTTTopic, Name: filter, Pattern: api.PatternLiteral, Principal: "User:*",
			Host: "*", Operation: api.OpRead, Permission: p}
	}
	r := NewRules([]api.ACL{entry("d/%u/#", api.Allow), entry("news/+", api.Allow), entry("d/+/key", api.Deny)}, nil)
	for _, c := range []struct {
		user, name string
		want       bool
	}{
		{"ada", "d/ada", true}, {"ada", "d/ada/#", true}, {"ada", "news/+", true}, {"ada", "news/", true},
		{"ada", "d/ada/key", false}, {"ada", "d/bob/x", false}, {"ada", "d/+/x", false}, {"ada", "d/%u/x", false},
		{"ada", "#", false}, {"ada", "news", false}, {"ada", "news/#", false}, {"ada", "news/a/b", false},
		{"+", "d/+/x", false}, {"#", "d/#", false}, {"ada/x", "d/ada/x", false},
	} {
		caller := &api.Caller{Principal: api.Principal{Type: api.UserPrincipal, Name: c.user}}
		if r.allowsFilter(caller, api.OpRead, c.name) != c.want || r.allowsFilter(caller, api.OpWrite, c.name) {
			t.Errorf("%s on %s: want read %t and no write", c.user, c.name, c.want)
		}
	}
	if Check(entry("a/#/b", api.Allow)) == nil || Check(entry("d/%u/#", api.Allow)) != nil {
		t.Error("Check must accept only valid filters")
	}
}
