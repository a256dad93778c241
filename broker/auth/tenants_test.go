package auth

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

type tenants map[string]*tenancy.Tenant

func (ts tenants) find(name string) *tenancy.Tenant { return ts[name] }

func (ts tenants) create(name string) tenancy.Key {
	ts[name] = &tenancy.Tenant{Name: name, Key: tenancy.NewKey(name), CreatedMs: time.Now().UnixMilli()}
	return ts[name].Key
}

func TestTenantPasswords(t *testing.T) { synctest.Test(t, testTenantPasswords) }

func testTenantPasswords(t *testing.T) {
	u, ts := users{}, tenants{}
	a := New(u.lookup)
	a.TakeTenants(ts.find)
	stored := map[string]string{"alice": "alice", "alice@example": "alice@example",
		"alice@a": ts.create("a").Qualify("alice"), "alice@b": ts.create("b").Qualify("alice")}
	for login, name := range stored {
		u.set(t, name, "of "+login, api.ScramSHA256)
	}
	for login, name := range stored {
		for _, m := range []api.Mechanism{api.Plain, api.ScramSHA256} {
			if who, err := logIn(t, a, m, login, "of "+login, ""); err != nil || who.Name != name {
				t.Errorf("%s as %s: %v, %v", m, login, who, err)
			}
		}
		c, _ := u.lookup(name, api.ScramSHA256)
		s, err := a.Signature(t.Context(), "host", login, func(key string) bool { return key == SecretKey(c) })
		if err != nil || s.Principal.Name != name {
			t.Errorf("signature of %s: %v, %v", login, s.Principal, err)
		}
	}
	ts.create("a")
	for _, login := range []string{"alice", "alice@a", "alice@b", stored["alice@a"]} {
		if _, err := a.Password(t.Context(), "host", login, "of alice@a"); err == nil {
			t.Errorf("%s logged in with the password of a deleted tenant's user", login)
		}
	}
}

func TestTenantTokens(t *testing.T) { synctest.Test(t, testTenantTokens) }

func testTenantTokens(t *testing.T) {
	signer, ts := newSigner(t, "k", jose.ES256), tenants{}
	a := taking(t, writeKeys(t, keySetOf(t, signer)))
	a.TakeTenants(ts.find)
	k := ts.create("a")
	claims := []map[string]any{{tenantClaim: "a", "iat": time.Now().Unix()}, {tenantClaim: k}}
	var sessions []api.Session
	for _, c := range claims {
		s, err := a.Token(t.Context(), "", signer.sign(t, claimsOf(c)))
		if err != nil || s.Principal.Name != k.Qualify("ada") || s.Over() {
			t.Fatalf("%v: %v, %v", c, s.Principal, err)
		}
		sessions = append(sessions, s)
	}
	time.Sleep(time.Second)
	k = ts.create("a")
	if !sessions[0].Over() || !sessions[1].Over() {
		t.Error("a session outlived its tenant")
	}
	for _, c := range append(claims, []map[string]any{{tenantClaim: "a"}, {tenantClaim: "b"}, {tenantClaim: ""},
		{tenantClaim: 1}, {"sub": k.Qualify("ada")}}...) {
		if s, err := a.Token(t.Context(), "", signer.sign(t, claimsOf(c))); err == nil {
			t.Errorf("%v logged in as %v", c, s.Principal)
		}
	}
}
