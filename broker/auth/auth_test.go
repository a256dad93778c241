package auth

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xdg-go/scram"

	"github.com/flotilla-log/flotilla/broker/api"
)

// users have a credential for one mechanism each.
type users map[string]struct {
	mechanism api.Mechanism
	Credential
}

func (u users) set(t testing.TB, name, password string, m api.Mechanism) {
	t.Helper()
	c := Credential{Iterations: 4096, Salt: []byte("salt of " + name)}
	var salted []byte
	var err error
	if m == api.ScramSHA256 {
		salted, err = pbkdf2.Key(sha256.New, password, c.Salt, c.Iterations, sha256.Size)
	} else {
		salted, err = pbkdf2.Key(sha512.New, password, c.Salt, c.Iterations, sha512.Size)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.StoredKey, c.ServerKey, _ = KeysOf(m, salted)
	u[name] = struct {
		mechanism api.Mechanism
		Credential
	}{m, c}
}

func (u users) lookup(name string, m api.Mechanism) (Credential, bool) {
	c, ok := u[name]
	return c.Credential, ok && c.mechanism == m
}

func withUsers(t testing.TB) (users, *Authenticator) {
	u := users{}
	u.set(t, "ada", "correct", api.ScramSHA256)
	u.set(t, "bob", "horse", api.ScramSHA512)
	return u, New(u.lookup)
}

var errAuth = &api.Error{Code: api.CodeAuthenticationFailed}

// logIn drives a login as a client does. It returns whom the broker takes the client for.
func logIn(t testing.TB, a *Authenticator, m api.Mechanism, name, password, as string) (api.Principal, error) {
	t.Helper()
	l, err := a.Begin(m, "10.0.0.1")
	if err != nil {
		return api.Principal{}, err
	}
	if m == api.Plain {
		_, _, err := l.Step(t.Context(), []byte(as+"\x00"+name+"\x00"+password))
		return l.Session().Principal, err
	}
	generator := scram.SHA256
	if m == api.ScramSHA512 {
		generator = scram.SHA512
	}
	client, err := generator.NewClient(name, password, as)
	if err != nil {
		t.Fatal(err)
	}
	conv, answer := client.NewConversation(), []byte(nil)
	for done := false; !done; {
		message, err := conv.Step(string(answer))
		if err != nil {
			t.Fatalf("the client refuses what the broker says: %v", err)
		}
		if answer, done, err = l.Step(t.Context(), []byte(message)); err != nil {
			return l.Session().Principal, err
		}
	}
	if _, err := conv.Step(string(answer)); err != nil || !conv.Valid() {
		t.Fatalf("the broker has not proved that it knows the credential: %v", err)
	}
	return l.Session().Principal, nil
}

func TestLogins(t *testing.T) {
	_, a := withUsers(t)
	for _, c := range []struct {
		mechanism          api.Mechanism
		name, password, as string
		want               error
	}{
		{api.ScramSHA256, "ada", "correct", "", nil},
		{api.ScramSHA256, "ada", "correct", "ada", nil},
		{api.ScramSHA256, "ada", "correct", "bob", errAuth},
		{api.ScramSHA256, "ada", "wrong", "", errAuth},
		{api.ScramSHA256, "bob", "horse", "", errAuth}, // he has no such credential
		{api.ScramSHA256, "eve", "correct", "", errAuth},
		{api.ScramSHA512, "bob", "horse", "", nil},
		{api.ScramSHA512, "bob", "", "", errAuth},
		{api.Plain, "ada", "correct", "", nil},
		{api.Plain, "ada", "correct", "", nil}, // known by now
		{api.Plain, "bob", "horse", "bob", nil},
		{api.Plain, "ada", "horse", "", errAuth},
		{api.Plain, "ada", "correct", "bob", errAuth},
		{api.Plain, "eve", "", "", errAuth},
		{api.Plain, "", "", "", errAuth},
		{"GSSAPI", "ada", "correct", "", &api.Error{Code: api.CodeUnsupportedMechanism}},
	} {
		who, err := logIn(t, a, c.mechanism, c.name, c.password, c.as)
		if !errors.Is(err, c.want) {
			t.Errorf("%s %s with %q as %q: %v", c.mechanism, c.name, c.password, c.as, err)
		}
		if want := (api.Principal{Type: api.UserPrincipal, Name: c.name}); err == nil && who != want ||
			err != nil && who != (api.Principal{}) {
			t.Errorf("%s %s with %q as %q is %v", c.mechanism, c.name, c.password, c.as, who)
		}
	}
}

// A password that was changed is wrong at once, though it was right before.
func TestChangedPassword(t *testing.T) {
	u, a := withUsers(t)
	check := func(password string, want error) {
		t.Helper()
		if _, err := a.Password(t.Context(), "h", "ada", password); !errors.Is(err, want) {
			t.Errorf("%q: %v", password, err)
		}
	}
	check("correct", nil)
	u.set(t, "ada", "battery", api.ScramSHA256)
	check("correct", errAuth)
	check("battery", nil)
	delete(u, "ada")
	check("battery", errAuth)
}

// Whether a user exists cannot be told from the first answer: it has a salt, and always the same.
func TestUsersCannotBeListed(t *testing.T) {
	_, a := withUsers(t)
	salt := func(name string) string {
		l, err := a.Begin(api.ScramSHA256, "h")
		if err != nil {
			t.Fatal(err)
		}
		answer, done, err := l.Step(t.Context(), []byte("n,,n="+name+",r=nonce"))
		if err != nil || done {
			t.Fatalf("%s: %v, done %t", name, err, done)
		}
		_, salt, _ := strings.Cut(string(answer), ",")
		return salt
	}
	if one := salt("eve"); one != salt("eve") || one == salt("eva") {
		t.Errorf("users that do not exist are answered %q and %q", one, salt("eve"))
	}
	seen := map[string]bool{}
	for i := range 100 {
		_, iterations, _ := strings.Cut(salt(fmt.Sprint("eve", i)), ",")
		seen[iterations] = true
	}
	if len(seen) != 2 || !seen["i=4096"] || !seen["i=8192"] {
		t.Errorf("users that do not exist have %v iterations, others 8192, or 4096 from Kafka's tools", seen)
	}
}

// librdkafka repeats its nonce in the last message, up to release 2.6.0. Kafka takes that.
func TestRepeatedNonce(t *testing.T) {
	_, a := withUsers(t)
	l, err := a.Begin(api.ScramSHA256, "h")
	if err != nil {
		t.Fatal(err)
	}
	const bare = "n=ada,r=mine"
	answer, _, err := l.Step(t.Context(), []byte("n,,"+bare))
	if err != nil {
		t.Fatal(err)
	}
	var nonce, salt string
	var iterations int
	if _, err := fmt.Sscanf(strings.ReplaceAll(string(answer), ",", " "), "r=%s s=%s i=%d", &nonce, &salt,
		&iterations); err != nil {
		t.Fatal(err)
	}
	raw, _ := base64.StdEncoding.DecodeString(salt)
	salted, err := pbkdf2.Key(sha256.New, "correct", raw, iterations, sha256.Size)
	if err != nil {
		t.Fatal(err)
	}
	sign := func(key []byte, text string) []byte {
		m := hmac.New(sha256.New, key)
		m.Write([]byte(text))
		return m.Sum(nil)
	}
	final := "c=biws,r=mine" + nonce
	key := sign(salted, "Client Key")
	stored := sha256.Sum256(key)
	for i, b := range sign(stored[:], bare+","+string(answer)+","+final) {
		key[i] ^= b
	}
	if _, done, err := l.Step(t.Context(), []byte(final+",p="+base64.StdEncoding.EncodeToString(key))); err != nil ||
		!done {
		t.Fatalf("%v, done %t", err, done)
	}
	if who := l.Session().Principal.Name; who != "ada" {
		t.Errorf("%q has logged in", who)
	}
}

// An answer that was recorded is of no use in another login.
func TestReplay(t *testing.T) {
	_, a := withUsers(t)
	client, err := scram.SHA256.NewClient("ada", "correct", "")
	if err != nil {
		t.Fatal(err)
	}
	conv := client.NewConversation()
	first, _ := conv.Step("")
	begin := func() (api.Login, string) {
		l, err := a.Begin(api.ScramSHA256, "h")
		if err != nil {
			t.Fatal(err)
		}
		answer, _, err := l.Step(t.Context(), []byte(first))
		if err != nil {
			t.Fatal(err)
		}
		return l, string(answer)
	}
	l, challenge := begin()
	final, err := conv.Step(challenge)
	if err != nil {
		t.Fatal(err)
	}
	if _, done, err := l.Step(t.Context(), []byte(final)); err != nil || !done {
		t.Fatal(err)
	}
	again, _ := begin()
	for _, l := range []api.Login{l, again} {
		if _, done, err := l.Step(t.Context(), []byte(final)); !errors.Is(err, errAuth) || done {
			t.Errorf("a recorded message logs in: %v", err)
		}
	}
}

// Wrong passwords take longer each time, side by side or not. Others are not held up.
func TestFailuresAreSlowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlow()
		wrong := func() error { return errRefused() }
		began := time.Now()
		done := make(chan error)
		for range 8 {
			go func() { done <- s.attempt(t.Context(), "h", "ada", wrong) }()
		}
		for range 8 {
			if err := <-done; !errors.Is(err, errAuth) {
				t.Error(err)
			}
		}
		if took, want := time.Since(began), delayMin*(1+2+4+8+16); took != want {
			t.Errorf("eight wrong passwords took %s, want %s", took, want)
		}
		began = time.Now()
		right := func() error { return nil }
		for _, from := range []struct{ host, name string }{{"h", "bob"}, {"other", "ada"}} {
			if err := s.attempt(t.Context(), from.host, from.name, right); err != nil || time.Since(began) != 0 {
				t.Errorf("%v waits %s: %v", from, time.Since(began), err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.attempt(ctx, "h", "ada", right); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after so many failures: %v", err)
		}
		time.Sleep(forgetAfter + time.Second)
		began = time.Now()
		if err := s.attempt(t.Context(), "h", "ada", right); err != nil || time.Since(began) != 0 {
			t.Errorf("later: %s, %v", time.Since(began), err)
		}
		if len(s.sources) != 0 {
			t.Errorf("%d sources are remembered", len(s.sources))
		}
	})
}

func TestFailuresAreBounded(t *testing.T) {
	s := newSlow()
	for i := range slowMax + 100 {
		_ = s.attempt(t.Context(), "h", strings.Repeat("x", i%100)+string(rune('a'+i/100)),
			func() error { return errRefused() })
	}
	if len(s.sources) > slowMax {
		t.Errorf("%d sources are remembered", len(s.sources))
	}
}

// Whatever a stranger sends, the login fails and nothing panics.
func FuzzLogin(f *testing.F) {
	u, _ := withUsers(f)
	f.Add(0, []byte("\x00ada\x00wrong"), []byte(""))
	f.Add(1, []byte("n,,n=ada,r=nonce"), []byte("c=biws,r=nonce,p=AAAA"))
	f.Add(2, []byte("p=tls-unique,,n=bob,r=nonce"), []byte("c=,r=,p="))
	f.Fuzz(func(t *testing.T, m int, first, second []byte) {
		a := New(u.lookup) // a shared one would delay each input for the failures of earlier inputs
		mechanisms := a.Mechanisms()
		l, err := a.Begin(mechanisms[max(0, m)%len(mechanisms)], t.Name())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for _, message := range [][]byte{first, second, second} {
			if _, done, err := l.Step(ctx, message); done && err == nil && !strings.Contains(string(first), "correct") &&
				!strings.Contains(string(first), "horse") {
				t.Fatalf("%q and %q log in as %v", first, second, l.Session().Principal)
			}
		}
	})
}

// TestGuessesThatDoNotWait: the right password, which the broker knows from another host, is no quicker than others.
func TestGuessesThatDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a := withUsers(t)
		if _, err := a.Password(t.Context(), "good", "ada", "correct"); err != nil {
			t.Fatal(err)
		}
		for range cap(a.hashing) { // so that no guess is hashed before its time is up
			a.hashing <- struct{}{}
		}
		for _, guess := range []string{"a", "b", "c", "d", "correct"} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if _, err := a.Password(ctx, "evil", "ada", guess); err == nil {
				t.Errorf("%q is taken at once", guess)
			}
			cancel()
		}
	})
}
