package metadata

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/keyring"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// holdsSecrets reports whether a value of the type can contain a credential or the source of a mirror.
func holdsSecrets(t reflect.Type, seen map[reflect.Type]bool) bool {
	if t == reflect.TypeFor[Credential]() || t == reflect.TypeFor[MirrorSource]() {
		return true
	}
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return holdsSecrets(t.Elem(), seen)
	case reflect.Struct:
		return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
			return holdsSecrets(f.Type, seen)
		})
	}
	return false
}

func TestEveryCommandWithSecretsIsSealed(t *testing.T) {
	file, id, _ := keyring.Prepend(nil)
	keys, err := keyring.Parse(file)
	if err != nil {
		t.Fatal(err)
	}
	const secret = "the secret itself"
	set := map[api.Mechanism]Credential{api.ScramSHA256: {StoredKey: []byte{1}, ServerKey: []byte(secret)}}
	tenant := AlterTenant{Key: tenancy.Default, Admin: "ada", Credentials: set}
	shows := func(c Command) bool {
		data, _ := json.Marshal(c)
		return bytes.Contains(data, []byte(secret)) ||
			bytes.Contains(data, base64.StdEncoding.AppendEncode(nil, []byte(secret)))
	}
	covered := []string{"init-cluster", "adopt-cluster"} // they precede every key
	for _, c := range []Command{
		&SetMirror{Link: Mirror{Name: "dr", Source: MirrorSource{Password: secret}}},
		&SetMirror{Link: Mirror{Name: "dr", Source: MirrorSource{Key: secret}}},
		&AlterUser{Name: "ada", Set: set}, &AlterAccount{Name: "ada", Credentials: set},
		&tenant, &CreateTenant{AlterTenant: tenant}, &MirrorItems{Users: []User{{Name: "ada", Credentials: set}}},
	} {
		s := sealer{keys: keys, keyID: id}
		if sealed := s.command(c); s.err != nil || shows(sealed) || !shows(c) || sealed.kind() != c.kind() {
			t.Errorf("%s was sealed as %+v: %v", c.kind(), sealed, s.err)
		}
		covered = append(covered, c.kind())
	}
	for kind, empty := range kinds {
		if holdsSecrets(reflect.TypeOf(empty()), map[reflect.Type]bool{}) && !slices.Contains(covered, kind) {
			t.Errorf("%s can hold secrets: add it to sealer.command", kind)
		}
	}
}

func TestResealSkipsWhatHasChanged(t *testing.T) {
	s := NewState()
	s.Brokers = map[api.BrokerID]*Broker{1: {ID: 1}, 2: {ID: 2}}
	s.Mirrors = map[string]*Mirror{"same": {Name: "same", Revision: 5, Source: MirrorSource{Password: "p"}},
		"changed": {Name: "changed", Revision: 6, Source: MirrorSource{Password: "p"}}}
	s.Users = map[string]*User{"ada": {Name: "ada", Credentials: map[api.Mechanism]Credential{
		api.ScramSHA256: {StoredKey: []byte{1}, ServerKey: []byte{2}},
		api.ScramSHA512: {StoredKey: []byte{3}, ServerKey: []byte{4}}}}}
	s = s.Indexed()
	sealed := []byte("sealed")
	cmd := &ResealSecrets{KeyID: "key", Brokers: []api.BrokerID{1},
		Mirrors: []ResealedMirror{{"same", 5, sealed}, {"changed", 5, sealed}, {"deleted", 5, sealed}},
		Credentials: []ResealedCredential{{"ada", api.ScramSHA256, []byte{1}, sealed},
			{"ada", api.ScramSHA512, []byte{1}, sealed}, {"deleted", api.ScramSHA256, []byte{1}, sealed}}}
	run := func(wantSkipped int, wantKey string, wantSealed ...bool) {
		t.Helper()
		ch := newChange(s, 10)
		res, err := cmd.apply(ch)
		next := ch.done()
		var got []bool
		for _, secret := range next.Secrets() {
			got = append(got, secret.Sealed)
		}
		if err != nil || res.Skipped != wantSkipped || next.SecretsKey != wantKey || !slices.Equal(got, wantSealed) {
			t.Errorf("skipped %d, key %q, sealed %v: %v", res.Skipped, next.SecretsKey, got, err)
		}
	}
	run(1, "", false, false, false, false) // broker 2 is not known to have the key
	cmd.Brokers = append(cmd.Brokers, 2)
	run(4, "key", false, true, true, false)
	if slices.ContainsFunc(s.Secrets(), func(secret Secret) bool { return secret.Sealed }) {
		t.Error("the command has changed the published state")
	}
}
