package metadata

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The state passes through a backup after each step.
func TestACLCopiedByTwoMirrors(t *testing.T) {
	acls := []api.ACL{{Type: api.ResourceGroup, Name: "app", Pattern: api.PatternLiteral, Principal: "User:bob",
		Host: "*", Operation: api.OpRead, Permission: api.Deny}}
	add := func(link string) Command { return &MirrorCopy{Link: link, ACLs: AlterACLs{Add: acls}} }
	remove := func(link string) Command { return &MirrorCopy{Link: link, ACLs: AlterACLs{Remove: acls}} }
	s := &State{Level: feature.Mirroring, Mirrors: map[string]*Mirror{"a": {Name: "a"}, "b": {Name: "b"}}}
	for i, step := range []struct {
		cmd  Command
		left int
	}{
		{add("a"), 1}, {add("b"), 1}, {remove("a"), 1}, {remove("b"), 0},
		{&AlterACLs{Add: acls}, 1}, {add("a"), 1}, {remove("a"), 1},
	} {
		s.ClusterID, s.NextGroup = "target", 1
		next, _, err := Apply(s, uint64(i+1), step.cmd)
		if err != nil {
			t.Fatal(err)
		}
		data, err := next.Export()
		if err == nil {
			s, err = Import(data, 1)
		}
		if err != nil || len(s.ACLs) != step.left {
			t.Fatalf("step %d: want %d ACLs, got %+v: %v", i, step.left, s, err)
		}
	}
}
