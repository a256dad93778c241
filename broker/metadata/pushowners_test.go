package metadata

import (
	"encoding/json"
	"maps"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestPushOwners(t *testing.T) {
	ada, certificate := PushOwner{User: "ada", Host: "::1", Registered: true}, PushOwner{User: "ada", Host: "::1"}
	deleted := ada
	deleted.Deleted = true
	push := func(endpoint string, owner *PushOwner) Command {
		return &AlterGroup{Group: "g", Set: map[string]string{api.PushEndpoint: endpoint}, PushOwner: owner}
	}
	setUser := &AlterUser{Name: "ada", Set: map[api.Mechanism]Credential{api.ScramSHA256: credential(4096)}}
	deleteUser := &AlterUser{Name: "ada", Remove: []api.Mechanism{api.ScramSHA256}}
	s := NewState()
	for i, step := range []struct {
		what string
		cmd  Command
		want PushOwner
	}{
		{"the user was deleted before the command applied", push("a", &ada), deleted},
		{"a new user takes the name", setUser, deleted},
		{"the same endpoint is set again", push("a", &ada), ada},
		{"the password changes", setUser, ada},
		{"an update repeats the endpoint", push("a", nil), ada},
		{"the user is deleted", deleteUser, deleted},
		{"an unauthenticated client changes the endpoint", push("b", nil), PushOwner{}},
		{"the owner has only a certificate", push("b", &certificate), certificate},
		{"a user takes its name", setUser, certificate},
		{"that user is deleted", deleteUser, certificate},
		{"the endpoint is removed", &AlterGroup{Group: "g", Unset: []string{api.PushEndpoint}}, PushOwner{}},
	} {
		before := maps.Clone(s.PushOwners)
		next, _, err := Apply(s, uint64(i+1), step.cmd)
		if err != nil || !maps.Equal(s.PushOwners, before) {
			t.Fatalf("%s: error %v, or the previous state was modified", step.what, err)
		}
		stored, err := json.Marshal(next)
		if s = NewState(); err == nil {
			err = json.Unmarshal(stored, s)
		}
		if got := s.PushOwners["g"]; err != nil || got != step.want {
			t.Fatalf("%s: owner %+v, %v; want %+v", step.what, got, err, step.want)
		}
	}
}
