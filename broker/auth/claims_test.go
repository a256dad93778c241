package auth

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// FuzzClaims signs its input with a key that the broker trusts. The inputs of FuzzTokens end at the signature.
func FuzzClaims(f *testing.F) {
	key := newSigner(f, "", jose.EdDSA)
	a := taking(f, writeKeys(f, keySetOf(f, key)))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: key.algorithm, Key: key.key}, nil)
	if err != nil {
		f.Fatal(err)
	}
	sign := func(t testing.TB, claims []byte) string {
		signed, err := signer.Sign(claims)
		if err != nil {
			t.Fatal(err)
		}
		token, err := signed.CompactSerialize()
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	valid, _ := json.Marshal(claimsOf(map[string]any{"exp": 9e9, "nbf": 1, "iat": 1.5}))
	if _, err := a.Token(f.Context(), "", sign(f, valid)); err != nil {
		f.Fatal(err)
	}
	f.Add(valid)
	for _, change := range []map[string]any{
		{"aud": audience}, {"exp": -1e300}, {"exp": nil, "EXP": 9e9}, {"sub": tenancy.NewKey("acme").Qualify("ada")},
	} {
		claims, _ := json.Marshal(claimsOf(change))
		f.Add(claims)
	}
	f.Fuzz(func(t *testing.T, claims []byte) {
		expiredBefore := time.Now().Add(-clockSkew).Unix()
		s, err := a.Token(t.Context(), "", sign(t, claims))
		if err != nil {
			return
		}
		var c map[string]any
		if err := json.Unmarshal(claims, &c); err != nil {
			t.Fatalf("%q is accepted: %v", claims, err)
		}
		audiences, _ := c["aud"].([]any)
		if c["iss"] != issuer || !slices.Contains(append(audiences, c["aud"]), any(audience)) {
			t.Errorf("%q is not for this cluster", claims)
		}
		if expiry, _ := c["exp"].(float64); expiry < float64(expiredBefore) {
			t.Errorf("%q has expired", claims)
		}
		if c["sub"] != s.Principal.Name || tenancy.Of(s.Principal.Name) != tenancy.Default {
			t.Errorf("%q logs in as %q", claims, s.Principal.Name)
		}
	})
}
