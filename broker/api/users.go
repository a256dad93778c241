package api

import (
	"context"
	"time"
)

// Mechanism is a way to log in, as SASL calls it (RFC 4422).
type Mechanism string

// The mechanisms. Plain works with the credentials of the two for SCRAM.
const (
	Plain       Mechanism = "PLAIN"
	ScramSHA256 Mechanism = "SCRAM-SHA-256"
	ScramSHA512 Mechanism = "SCRAM-SHA-512"
	// OAuthBearer is for tokens (RFC 7628).
	OAuthBearer Mechanism = "OAUTHBEARER"
)

// Users manages who may log in with a password. The broker has no passwords, only what they can be checked with (RFC
// 5802).
type Users interface {
	// DescribeUsers tells of the users named, or of all if names is nil. Those that are not there are left out.
	DescribeUsers(ctx context.Context, names []string) ([]User, error)
	// AlterUser creates a user with its first credential, and deletes it with its last. A deletion includes the user's
	// RabbitMQ tags, permissions and limits. CodeUnknownUser, CodeUnacceptableCredential.
	AlterUser(ctx context.Context, req AlterUserRequest) error
}

// User is somebody who may log in with a password, or who has RabbitMQ tags or permissions without one.
type User struct {
	Name string
	// Iterations are by mechanism, for each that the user has a credential for.
	Iterations map[Mechanism]int
	// Salts are by mechanism, as SCRAM tells them to any client. An imported hash has none.
	Salts map[Mechanism][]byte
}

// AlterUserRequest sets and removes credentials of a user, all or none of them.
type AlterUserRequest struct {
	Name   string
	Set    []NewCredential
	Remove []Mechanism
	// Delete deletes the user, even if it has no credentials. Remove is then ignored, and Set must be empty.
	Delete bool
	// SameSalt has the password of Set again, with the user's current salts. If the password is new, these credentials
	// are stored instead, so that brokers can tell SCRAM logins with the former password from guesses.
	SameSalt []NewCredential
}

// NewCredential is made from a password by whoever knows that: SaltedPassword is Hi(password, Salt, Iterations) of
// RFC 5802.
type NewCredential struct {
	Mechanism            Mechanism
	Iterations           int
	Salt, SaltedPassword []byte
}

// Session is what a client has proved, for as long as that counts.
type Session struct {
	Principal Principal
	// Expires is when the proof ends, a token or a certificate. Zero: never.
	Expires time.Time
	// Revoked says whether the proof was taken back: the user was deleted, or has another password. Nil: nobody can do
	// that. It is asked with each request.
	Revoked func() bool
}

// Over says whether the session does not count any more.
func (s *Session) Over() bool {
	return !s.Expires.IsZero() && time.Now().After(s.Expires) || s.Revoked != nil && s.Revoked()
}

// Authenticator finds out who a client is. Front ends ask it before they have a Broker for that client.
type Authenticator interface {
	// Mechanisms are those of Begin.
	Mechanisms() []Mechanism
	// Begin starts a login from a host. CodeUnsupportedMechanism.
	Begin(m Mechanism, host string) (Login, error)
	// Password checks a name and a password. CodeAuthenticationFailed.
	Password(ctx context.Context, host, name, password string) (Session, error)
	// Token checks a JSON web token (RFC 7519) that comes from a host. CodeAuthenticationFailed.
	Token(ctx context.Context, host, token string) (Session, error)
	// Signature checks a request that is signed with the user's secret key (SecretKey), of which fits is told each that
	// the user has. CodeAuthenticationFailed.
	Signature(ctx context.Context, host, name string, fits func(secretKey string) bool) (Session, error)
	// Watch calls end, once, soon after the session is over, for clients that wait for something and do not ask.
	// release is to be called when the client has gone.
	Watch(s Session, end func()) (release func())
}

// NoLogins lets nobody log in.
type NoLogins struct{}

// Mechanisms implements Authenticator.
func (NoLogins) Mechanisms() []Mechanism { return nil }

// Begin implements Authenticator.
func (NoLogins) Begin(Mechanism, string) (Login, error) {
	return nil, Errorf(CodeUnsupportedMechanism, "authentication is not enabled")
}

// Password implements Authenticator.
func (NoLogins) Password(context.Context, string, string, string) (Session, error) {
	return Session{}, Errorf(CodeAuthenticationFailed, "authentication is not enabled")
}

// Token implements Authenticator.
func (NoLogins) Token(context.Context, string, string) (Session, error) {
	return Session{}, Errorf(CodeAuthenticationFailed, "authentication is not enabled")
}

// Signature implements Authenticator.
func (NoLogins) Signature(context.Context, string, string, func(string) bool) (Session, error) {
	return Session{}, Errorf(CodeAuthenticationFailed, "authentication is not enabled")
}

// Watch implements Authenticator.
func (NoLogins) Watch(Session, func()) (release func()) { return func() {} }

// Login is an exchange of messages as its mechanism has them.
type Login interface {
	// Step takes the client's next message and answers it. done says that the client has proved what Session has.
	// CodeAuthenticationFailed, after which the login is over; an answer may come with it.
	Step(ctx context.Context, message []byte) (answer []byte, done bool, err error)
	Session() Session
}
