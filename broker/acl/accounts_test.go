package acl

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestAdministers(t *testing.T) {
	named := func(name string) api.Principal { return api.Principal{Type: api.UserPrincipal, Name: name} }
	onCluster := func(name string, op api.Operation, permission api.Permission) api.ACL {
		return api.ACL{Type: api.ResourceCluster, Name: api.ClusterName, Pattern: api.PatternLiteral,
			Principal: "User:" + name, Host: "*", Operation: op, Permission: permission}
	}
	r := NewRules([]api.ACL{onCluster("operator", api.OpAll, api.Allow), onCluster("viewer", api.OpDescribe, api.Allow),
		onCluster("barred", api.OpAlter, api.Deny)}, []api.Principal{named("root")})
	for name, want := range map[string]bool{"root": true, "operator": true, "viewer": false, "barred": false} {
		if got := r.Administers(named(name)); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
