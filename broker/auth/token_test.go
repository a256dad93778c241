package auth

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
)

const issuer, audience = "https://id.example", "flotilla"

// signer makes tokens with one key.
type signer struct {
	id        string
	algorithm jose.SignatureAlgorithm
	key       crypto.Signer
}

func newSigner(t testing.TB, id string, m jose.SignatureAlgorithm) signer {
	t.Helper()
	s := signer{id: id, algorithm: m}
	var err error
	switch m {
	case jose.ES256:
		s.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	case jose.EdDSA:
		_, s.key, err = ed25519.GenerateKey(rand.Reader)
	default:
		s.key, err = rsa.GenerateKey(rand.Reader, rsaMin)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func keySetOf(t testing.TB, signers ...signer) []byte {
	t.Helper()
	var set jose.JSONWebKeySet
	for _, s := range signers {
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: s.key.Public(), KeyID: s.id, Algorithm: string(s.algorithm),
			Use: "sig"})
	}
	b, err := json.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func sign(t testing.TB, key jose.SigningKey, id string, claims any) string {
	t.Helper()
	s, err := jose.NewSigner(key, (&jose.SignerOptions{}).WithHeader("kid", id))
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(s).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func (s signer) sign(t testing.TB, claims any) string {
	return sign(t, jose.SigningKey{Algorithm: s.algorithm, Key: s.key}, s.id, claims)
}

// claimsOf are those of a token for ada, with changes. A nil takes a claim away.
func claimsOf(changes map[string]any) map[string]any {
	c := map[string]any{"iss": issuer, "aud": []string{"other", audience}, "sub": "ada",
		"exp": time.Now().Add(time.Hour).Unix()}
	for k, v := range changes {
		if c[k] = v; v == nil {
			delete(c, k)
		}
	}
	return c
}

// taking is an Authenticator for tokens.
func taking(t testing.TB, keys string) *Authenticator {
	t.Helper()
	a := New(users{}.lookup)
	if err := a.TakeTokens(TokenConfig{Keys: keys, Issuer: issuer, Audience: audience}, nil,
		hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	return a
}

func writeKeys(t testing.TB, keySet []byte) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "jwks.json")
	if err := os.WriteFile(file, keySet, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestTokens(t *testing.T) { synctest.Test(t, testTokens) } // a token's times are whole seconds

func testTokens(t *testing.T) {
	rs, es, ed := newSigner(t, "rs", jose.RS256), newSigner(t, "es", jose.ES256), newSigner(t, "ed", jose.EdDSA)
	nameless, stranger := newSigner(t, "", jose.ES256), newSigner(t, "es", jose.ES256)
	// Neither a published secret nor a public key may serve as the key of an HMAC.
	var set map[string][]any
	if err := json.Unmarshal(keySetOf(t, rs, es, ed, nameless), &set); err != nil {
		t.Fatal(err)
	}
	secret := []byte("no secret of thirty-two bytes...")
	set["keys"] = append(set["keys"],
		map[string]any{"kty": "oct", "kid": "oct", "k": base64.RawURLEncoding.EncodeToString(secret)},
		map[string]any{"kty": "later", "kid": "later"}, "nonsense")
	b, err := json.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	a := taking(t, writeKeys(t, b))
	der, err := x509.MarshalPKIXPublicKey(rs.key.Public())
	if err != nil {
		t.Fatal(err)
	}
	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
	unsigned := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none","kid":"rs"}`)) + "." +
		strings.Split(rs.sign(t, claimsOf(nil)), ".")[1] + "."
	cut := rs.sign(t, claimsOf(nil))
	cut = cut[:len(cut)-8] + "AAAAAAAA"
	now := time.Now()
	for name, c := range map[string]struct {
		token string
		want  string // the user; empty: refused
	}{
		"RS256":                      {rs.sign(t, claimsOf(nil)), "ada"},
		"ES256":                      {es.sign(t, claimsOf(map[string]any{"aud": audience})), "ada"},
		"EdDSA":                      {ed.sign(t, claimsOf(nil)), "ada"},
		"a key without a name":       {nameless.sign(t, claimsOf(nil)), "ada"},
		"expired a moment ago":       {es.sign(t, claimsOf(map[string]any{"exp": now.Add(-clockSkew / 2).Unix()})), "ada"},
		"a clock ahead":              {es.sign(t, claimsOf(map[string]any{"iat": now.Add(clockSkew / 2).Unix()})), "ada"},
		"expired":                    {es.sign(t, claimsOf(map[string]any{"exp": now.Add(-2 * clockSkew).Unix()})), ""},
		"without an end":             {es.sign(t, claimsOf(map[string]any{"exp": nil})), ""},
		"not yet":                    {es.sign(t, claimsOf(map[string]any{"nbf": now.Add(time.Hour).Unix()})), ""},
		"another issuer":             {es.sign(t, claimsOf(map[string]any{"iss": "https://elsewhere.example"})), ""},
		"another audience":           {es.sign(t, claimsOf(map[string]any{"aud": "other"})), ""},
		"without an audience":        {es.sign(t, claimsOf(map[string]any{"aud": nil})), ""},
		"of nobody":                  {es.sign(t, claimsOf(map[string]any{"sub": nil})), ""},
		"of a number":                {es.sign(t, claimsOf(map[string]any{"sub": 7})), ""},
		"another key with that name": {stranger.sign(t, claimsOf(nil)), ""},
		"alg none":                   {unsigned, ""},
		"HMAC with the public key": {sign(t, jose.SigningKey{Algorithm: jose.HS256, Key: public},
			"rs", claimsOf(nil)), ""},
		"HMAC with a published key": {sign(t, jose.SigningKey{Algorithm: jose.HS256, Key: secret},
			"oct", claimsOf(nil)), ""},
		"another signature":           {cut, ""},
		"nothing":                     {"", ""},
		"longer than any good reason": {es.sign(t, claimsOf(map[string]any{"x": strings.Repeat("x", tokenMax)})), ""},
	} {
		s, err := a.Token(t.Context(), "", c.token)
		if s.Principal.Name != c.want || (err == nil) != (c.want != "") || err != nil && !errors.Is(err, errAuth) {
			t.Errorf("%s: %+v, %v", name, s, err)
		}
		if err == nil && (s.Over() || s.Expires.After(now.Add(time.Hour+clockSkew))) {
			t.Errorf("%s: the session ends at %s", name, s.Expires)
		}
	}
}

// The exchange is that of RFC 7628, with what clients of Kafka add to it.
func TestBearer(t *testing.T) {
	es := newSigner(t, "", jose.ES256)
	a := taking(t, writeKeys(t, keySetOf(t, es)))
	token := es.sign(t, claimsOf(nil))
	for message, good := range map[string]bool{
		"n,,\x01auth=Bearer " + token + "\x01\x01":                     true,
		"n,a=ada,\x01auth=bearer " + token + "\x01traceId=7\x01\x01":   true,
		"n,a=bob,\x01auth=Bearer " + token + "\x01\x01":                false,
		"p=tls-unique,,\x01auth=Bearer " + token + "\x01\x01":          false,
		"n,,\x01auth=Basic " + token + "\x01\x01":                      false,
		"n,,\x01auth=Bearer " + token + "\x01auth=Bearer x\x01\x01":    false,
		"n,,\x01auth=Bearer " + token:                                  false,
		"n,,\x01host=example.com\x01\x01":                              false,
		"n,,\x01auth=Bearer " + token[:len(token)-9] + "\x01\x01":      false,
		"n,,\x01host=h\x01port=1\x01auth=Bearer " + token + "\x01\x01": true,
	} {
		l, err := a.Begin(api.OAuthBearer, "h")
		if err != nil {
			t.Fatal(err)
		}
		answer, done, err := l.Step(t.Context(), []byte(message))
		if err == nil && !done {
			if string(answer) != invalidToken {
				t.Errorf("%q: %q", message, answer)
			}
			_, done, err = l.Step(t.Context(), []byte{1})
		}
		if done != good || (err == nil) != good || good != (l.Session().Principal.Name == "ada") {
			t.Errorf("%q: done %t, %v", message, done, err)
		}
	}
}

// Keys are fetched when a token names one that is not known, and stay in use when they cannot be fetched.
func TestKeysFromURL(t *testing.T) {
	old, next := newSigner(t, "old", jose.ES256), newSigner(t, "next", jose.ES256)
	var answer atomic.Pointer[[]byte]
	var asked atomic.Int32
	set := func(b []byte) { answer.Store(&b) }
	set(nil)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		b := *answer.Load()
		if b == nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = w.Write(b)
	}))
	defer server.Close()
	a := taking(t, server.URL)
	age := func(d time.Duration) {
		k := a.tokens.keys
		k.now.Store(&keySet{k.now.Load().keys, time.Now().Add(-d)})
	}
	check := func(what string, s signer, good bool, times int32) {
		t.Helper()
		asked.Store(0)
		if _, err := a.Token(context.Background(), "", s.sign(t, claimsOf(nil))); (err == nil) != good {
			t.Errorf("%s: %v", what, err)
		}
		if asked.Load() != times {
			t.Errorf("%s: the keys were fetched %d times, want %d", what, asked.Load(), times)
		}
	}
	check("the issuer is away", old, false, 1)
	set(keySetOf(t, old))
	check("and is given a rest", old, false, 0)
	age(2 * keysAgain)
	check("it is back", old, true, 1)
	check("its keys are known", old, true, 0)
	set(keySetOf(t, old, next))
	check("a new key, too soon", next, false, 0)
	age(2 * keysAgain)
	check("a new key", next, true, 1)
	for what, b := range map[string][]byte{"errors": nil, "no JSON": []byte("<html>"), "no keys": []byte(`{"keys":[]}`),
		"too much": make([]byte, keySetMax+1)} {
		set(b)
		age(2 * keysEvery)
		check(what, old, true, 1)
	}
	set(keySetOf(t, next))
	age(2 * keysEvery)
	check("a key that was withdrawn", old, false, 1)
	check("the one that is left", next, true, 0)

	var many []signer
	for n := range keysMax + 1 {
		many = append(many, newSigner(t, strings.Repeat("k", n+1), jose.ES256))
	}
	set(keySetOf(t, many...))
	age(2 * keysEvery)
	check("a key that a large set withdraws", next, false, 1)
	check("the last key of that set", many[keysMax], true, 0)
	if tried := len(a.tokens.keys.now.Load().named("")); tried != keysMax {
		t.Errorf("a token that names no key is tried with %d", tried)
	}
}

func TestTokenConfig(t *testing.T) {
	for keys, good := range map[string]bool{
		"": true, "/etc/jwks.json": true, "jwks.json": true, "file:///etc/jwks.json": true, "https://id.example/keys": true,
		"http://127.0.0.1:80/":   true,
		"http://id.example/keys": false, "ftp://id.example/": false, "https://": false, "file://host/x": false,
	} {
		c := TokenConfig{Keys: keys, Issuer: issuer, Audience: audience}
		if keys == "" {
			c = TokenConfig{}
		}
		if err := c.Validate(); (err == nil) != good {
			t.Errorf("%q: %v", keys, err)
		}
	}
	for _, c := range []TokenConfig{{Issuer: issuer}, {Keys: "x", Issuer: issuer}, {Keys: "x", Audience: audience}} {
		if err := c.Validate(); !errors.Is(err, ErrTokenConfig) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	a := New(users{}.lookup)
	if err := a.TakeTokens(TokenConfig{Keys: filepath.Join(t.TempDir(), "none")}, nil, hclog.NewNullLogger()); err == nil {
		t.Error("a file that is not there")
	}
	if _, err := a.Token(t.Context(), "", "x"); !errors.Is(err, errAuth) {
		t.Errorf("without keys: %v", err)
	}
}

// A session ends with the password that it began with, and with its token.
func TestSessionsEnd(t *testing.T) {
	u, a := withUsers(t)
	var ended []string
	watch := func(name string, s api.Session, err error) (release func()) {
		if err != nil {
			t.Fatal(err)
		}
		return a.Watch(s, func() { ended = append(ended, name) })
	}
	ada, err := a.Password(t.Context(), "h", "ada", "correct")
	defer watch("ada", ada, err)()
	bob, err := a.Password(t.Context(), "h", "bob", "horse")
	watch("gone", bob, err)()
	defer watch("bob", bob, err)()
	defer watch("token", api.Session{Expires: time.Now().Add(-time.Second)}, nil)()
	check := func(want string) {
		t.Helper()
		if a.EndSessions(); strings.Join(ended, " ") != want {
			t.Errorf("ended: %q, want %q", ended, want)
		}
		ended = nil
	}
	check("token")
	check("")
	u.set(t, "ada", "battery", api.ScramSHA256)
	check("ada")
	delete(u, "bob")
	check("bob")
	if !ada.Over() || !bob.Over() {
		t.Error("the sessions still count")
	}
}

// FuzzTokens has strangers log in with whatever they like.
func FuzzTokens(f *testing.F) {
	es := newSigner(f, "", jose.ES256)
	a := taking(f, writeKeys(f, keySetOf(f, es)))
	f.Add([]byte("n,,\x01auth=Bearer " + es.sign(f, claimsOf(map[string]any{"aud": "other"})) + "\x01\x01"))
	f.Add([]byte("n,a=x=2C,\x01auth=Bearer eyJhbGciOiJub25lIn0.e30.\x01a=b\x01\x01"))
	f.Fuzz(func(t *testing.T, message []byte) {
		l, err := a.Begin(api.OAuthBearer, "h")
		if err != nil {
			t.Fatal(err)
		}
		if _, done, _ := l.Step(t.Context(), message); done {
			t.Fatalf("%q logs in as %v", message, l.Session().Principal)
		}
	})
}
