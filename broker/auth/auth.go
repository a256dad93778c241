// Package auth finds out who a client is that logs in: with a password, by SASL's PLAIN (RFC 4616) and SCRAM (RFC 5802,
// RFC 7677) or by name and password at once; or with a token, by OAUTHBEARER (RFC 7628) or as it is.
//
//	auth.go, known.go, slow.go   passwords, those that were right before, and those that were wrong
//	former.go                    the credentials that users had before
//	scram.go                     logins that do not send the password
//	token.go, keys.go            tokens, and the keys that they are signed with
//	signature.go                 the signatures of AWS
//	tenants.go                   the tenant of a login
//	watch.go                     the end of sessions
//
// Names are compared byte by byte, without any normalisation.
package auth

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"hash"
	"runtime"

	"github.com/hashicorp/go-hclog"
	"github.com/xdg-go/scram"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq/importedhash"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Credential is what a password is checked with. The zero value stands for none.
type Credential struct {
	Iterations                 int
	Salt, StoredKey, ServerKey []byte
}

// hashes are the mechanisms that users have credentials for, the one that PLAIN prefers first.
var hashes = []struct {
	mechanism api.Mechanism
	new       func() hash.Hash
	generator scram.HashGeneratorFcn
}{
	{api.ScramSHA512, sha512.New, scram.SHA512},
	{api.ScramSHA256, sha256.New, scram.SHA256},
}

// KeysOf makes the keys that are stored from a salted password (RFC 5802, section 3). ok is false if the mechanism
// has none.
func KeysOf(m api.Mechanism, salted []byte) (stored, server []byte, ok bool) {
	for _, h := range hashes {
		if h.mechanism == m {
			stored, server = derive(h.new, salted)
			return stored, server, true
		}
	}
	return nil, nil, false
}

// iterations make a password expensive to guess by whoever has its credential.
const iterations = 8192

// NewCredential makes what a password is checked with, for one of the two mechanisms of SCRAM.
func NewCredential(m api.Mechanism, password string) (Credential, error) {
	c := Credential{Iterations: iterations, Salt: make([]byte, 16)}
	_, _ = rand.Read(c.Salt) // it never fails
	for _, h := range hashes {
		if h.mechanism == m {
			salted, err := pbkdf2.Key(h.new, password, c.Salt, c.Iterations, h.new().Size())
			c.StoredKey, c.ServerKey = derive(h.new, salted)
			return c, err
		}
	}
	return c, api.Errorf(api.CodeUnsupportedMechanism, "there are no credentials for %q", m)
}

func derive(newHash func() hash.Hash, salted []byte) (stored, server []byte) {
	mac := func(text string) []byte {
		m := hmac.New(newHash, salted)
		m.Write([]byte(text))
		return m.Sum(nil)
	}
	h := newHash()
	h.Write(mac("Client Key"))
	return h.Sum(nil), mac("Server Key")
}

// Authenticator implements api.Authenticator.
type Authenticator struct {
	lookup func(user string, m api.Mechanism) (Credential, bool)
	secret []byte // makes salts for users that do not exist, and keys of known
	slow   *slow
	known  *known // passwords that were right
	wrong  *known
	former former
	// revocations end the sessions of the credentials that Retire gets.
	revocations revocations
	// hashing bounds how many passwords are hashed at the same time, so that strangers cannot have all processors.
	hashing chan struct{}
	tokens  *tokens // nil: none are taken
	watched watched
	tenant  func(name string) *tenancy.Tenant

	clusterSecret func() []byte // see TakeClusterSecret
	// openServerKey may be nil. See TakeServerKeys.
	openServerKey func(user string, m api.Mechanism, storedKey []byte) ([]byte, error)
}

var _ api.Authenticator = (*Authenticator)(nil)

// New makes an Authenticator. lookup gives a user's credentials as they are now; it is asked often and must be quick.
func New(lookup func(user string, m api.Mechanism) (Credential, bool)) *Authenticator {
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // it never fails
	return &Authenticator{
		lookup: lookup, secret: secret, slow: newSlow(), known: newKnown(), wrong: newKnown(),
		hashing: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		watched: watched{open: map[*watch]struct{}{}},
		tenant:  func(string) *tenancy.Tenant { return nil },

		clusterSecret: func() []byte { return secret },
	}
}

// TakeTokens makes the Authenticator take tokens, too. It must be called before all other methods. trusted are the
// authorities for a URL; nil: those of this machine. Errors wrap ErrTokenConfig.
func (a *Authenticator) TakeTokens(cfg TokenConfig, trusted func() *x509.CertPool, log hclog.Logger) error {
	k, err := openKeys(cfg.Keys, trusted, log)
	if err != nil {
		return err
	}
	a.tokens = &tokens{cfg, k}
	return nil
}

// Mechanisms implements api.Authenticator.
func (a *Authenticator) Mechanisms() []api.Mechanism {
	m := []api.Mechanism{api.Plain, api.ScramSHA256, api.ScramSHA512}
	if a.tokens != nil {
		m = append(m, api.OAuthBearer)
	}
	return m
}

// errRefused does not tell whether the user exists.
func errRefused() error {
	return api.Errorf(api.CodeAuthenticationFailed, "authentication failed: wrong user or password")
}

// session is that of a user who has proved to know the password of c. It ends when the user is deleted or gets another
// password.
func (a *Authenticator) session(name string, m api.Mechanism, c Credential) api.Session {
	replaced := func() bool {
		now, ok := a.lookup(name, m)
		return !ok || !bytes.Equal(now.StoredKey, c.StoredKey)
	}
	s := api.Session{Principal: api.Principal{Type: api.UserPrincipal, Name: name}}
	if replaced() { // during the login; it must not displace the revocation of the new credential
		s.Revoked = func() bool { return true }
		return s
	}
	revocation := a.revocations.of(formerKey{name, m}, c.StoredKey)
	s.Revoked = func() bool { return revocation.done.Load() || replaced() }
	return s
}

// Password implements api.Authenticator.
func (a *Authenticator) Password(ctx context.Context, host, login, password string) (api.Session, error) {
	name := a.user(login)
	var c Credential
	var m api.Mechanism
	err := a.slow.attempt(ctx, host, login, func() (err error) {
		// A password that is known waits like any other. Otherwise a guesser would tell it by the quick answer.
		for _, h := range hashes {
			if known, ok := a.lookup(name, h.mechanism); ok && a.known.has(a.remembered(name, password, known)) {
				m, c = h.mechanism, known
				return nil
			}
		}
		m, c, err = a.check(ctx, name, password)
		return err
	})
	if err != nil {
		return api.Session{}, err
	}
	return a.session(name, m, c), nil
}

// remembered returns the key under which a password that was checked is kept. The key changes with the user's
// credential.
func (a *Authenticator) remembered(name, password string, c Credential) (out [sha256.Size]byte) {
	m := hmac.New(sha256.New, a.secret)
	for _, part := range [][]byte{[]byte(name), []byte(password), c.Salt, c.StoredKey} {
		var n [4]byte
		n[0], n[1], n[2], n[3] = byte(len(part)), byte(len(part)>>8), byte(len(part)>>16), byte(len(part)>>24)
		m.Write(n[:])
		m.Write(part)
	}
	copy(out[:], m.Sum(nil))
	return out
}

// check hashes the password, also for a user that does not exist: the time must not tell.
func (a *Authenticator) check(ctx context.Context, name, password string) (api.Mechanism, Credential, error) {
	h, c, exists := hashes[0], Credential{}, false
	for _, h = range hashes {
		if c, exists = a.lookup(name, h.mechanism); exists {
			break
		}
	}
	if !exists {
		c = a.fake(name, h.mechanism)
	}
	key := a.remembered(name, password, c)
	if a.wrong.has(key) {
		return "", Credential{}, stale{errRefused()}
	}
	select {
	case a.hashing <- struct{}{}:
		defer func() { <-a.hashing }()
	case <-ctx.Done():
		return "", Credential{}, ctx.Err()
	}
	salted, err := pbkdf2.Key(h.new, importedhash.Secret(c.Salt, password), c.Salt, c.Iterations, h.new().Size())
	if err != nil {
		return "", Credential{}, err
	}
	stored, _ := derive(h.new, salted)
	if !hmac.Equal(stored, c.StoredKey) || !exists {
		a.wrong.add(key)
		return "", Credential{}, errRefused()
	}
	a.known.add(key)
	return h.mechanism, c, nil
}

// Begin implements api.Authenticator.
func (a *Authenticator) Begin(m api.Mechanism, host string) (api.Login, error) {
	if m == api.Plain {
		return &plain{a: a, host: host}, nil
	}
	if m == api.OAuthBearer && a.tokens != nil {
		return &bearer{a: a}, nil
	}
	for _, h := range hashes {
		if h.mechanism == m {
			return a.beginScram(m, h.new, h.generator, host)
		}
	}
	return nil, api.Errorf(api.CodeUnsupportedMechanism, "there is no SASL mechanism %q: use %s, %s or %s", m,
		api.ScramSHA512, api.ScramSHA256, api.Plain)
}

// plain is a login of one message: authorisation ID, name and password, with zeros between them.
type plain struct {
	a       *Authenticator
	host    string
	name    string
	session api.Session
}

// Claimed implements audit.Claimant.
func (p *plain) Claimed() string { return p.name }

func (p *plain) Session() api.Session { return p.session }

func (p *plain) Step(ctx context.Context, message []byte) ([]byte, bool, error) {
	parts := bytes.Split(message, []byte{0})
	if len(parts) != 3 || len(parts[1]) == 0 {
		return nil, false, api.Errorf(api.CodeAuthenticationFailed,
			"authentication failed: PLAIN takes a name and a password")
	}
	name := string(parts[1])
	p.name = name
	if len(parts[0]) > 0 && string(parts[0]) != name {
		return nil, false, errOther()
	}
	session, err := p.a.Password(ctx, p.host, name, string(parts[2]))
	p.session = session
	return nil, err == nil, err
}

func errOther() error {
	return api.Errorf(api.CodeAuthenticationFailed,
		"authentication failed: the authorization identity must match the user")
}
