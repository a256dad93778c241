package audit

import (
	"crypto/ed25519"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
)

// A refused OAUTHBEARER token is logged once, whether or not the client acknowledges the refusal.
func TestRefusedTokenIsLoggedOnce(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, _, err := ed25519.GenerateKey(nil)
	check(err)
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key}}})
	check(err)
	cfg := auth.TokenConfig{Keys: filepath.Join(t.TempDir(), "jwks.json"), Issuer: "test", Audience: "test"}
	check(os.WriteFile(cfg.Keys, set, 0o600))
	tokens := auth.New(nil)
	check(tokens.TakeTokens(cfg, nil, hclog.NewNullLogger()))

	const invalid = "n,,\x01auth=Bearer x\x01\x01"
	for _, messages := range [][]string{{invalid}, {invalid, "\x01"}} {
		path := filepath.Join(t.TempDir(), "audit.log")
		l := open(t, Options{Path: path})
		attempt, err := l.Logins(tokens, nil).Begin(api.OAuthBearer, "127.0.0.1")
		check(err)
		for _, m := range messages {
			_, _, _ = attempt.Step(t.Context(), []byte(m))
		}
		l.Close()
		events := read(t, path)
		if len(events) != 1 || events[0].Repeated != 0 || events[0].Outcome != api.CodeAuthenticationFailed.String() {
			t.Errorf("after %q: %+v", messages, events)
		}
	}
}
