package auth_test

import (
	"errors"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
)

func TestSignatureNeedsTheDecryptedServerKey(t *testing.T) {
	opened, err := auth.NewCredential(api.ScramSHA256, "a long password")
	if err != nil {
		t.Fatal(err)
	}
	stored := opened
	stored.ServerKey = nil
	for name, c := range map[string]struct {
		key      []byte
		err      error
		signer   auth.Credential
		accepted bool
	}{
		"with the key":                   {opened.ServerKey, nil, opened, true},
		"signed with an empty key":       {opened.ServerKey, nil, stored, false},
		"without the key":                {nil, errors.New("no key"), opened, false},
		"without it, signed with none":   {nil, errors.New("no key"), stored, false},
		"an empty key, signed with that": {nil, nil, stored, false},
	} {
		a := auth.New(func(_ string, m api.Mechanism) (auth.Credential, bool) { return stored, m == api.ScramSHA256 })
		a.TakeServerKeys(func(string, api.Mechanism, []byte) ([]byte, error) { return c.key, c.err })
		_, err := a.Signature(t.Context(), "127.0.0.1", "ada", func(key string) bool {
			return key == auth.SecretKey(c.signer)
		})
		if (err == nil) != c.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}
}
