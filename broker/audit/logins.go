package audit

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/tlsio"
)

// Logins logs who logs in and who fails to. exists says whether there is a user of that name. Other names are not
// written, as a client may have sent a password in place of the name.
func (l *Log) Logins(next api.Authenticator, exists func(user string) bool) api.Authenticator {
	if l == nil {
		return next
	}
	return &logins{Authenticator: next, log: l, exists: exists}
}

type logins struct {
	api.Authenticator
	log    *Log
	exists func(string) bool
}

func (a *logins) tell(ctx context.Context, mechanism, host, claimed string, who api.Principal, err error) {
	e := Event{Kind: Login, Action: mechanism, Outcome: outcome(err), Host: host, Listener: api.ListenerFrom(ctx)}
	switch {
	case err == nil:
		e.Principal = who.String()
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return // the client gave up
	case claimed != "" && a.exists(claimed):
		e.Claimed = claimed
	}
	a.log.add(e)
}

func (a *logins) Password(ctx context.Context, host, name, password string) (api.Session, error) {
	s, err := a.Authenticator.Password(ctx, host, name, password)
	a.tell(ctx, "password", host, name, s.Principal, err)
	return s, err
}

func (a *logins) Token(ctx context.Context, host, token string) (api.Session, error) {
	s, err := a.Authenticator.Token(ctx, host, token)
	a.tell(ctx, "token", host, "", s.Principal, err)
	return s, err
}

func (a *logins) Signature(ctx context.Context, host, name string, fits func(string) bool) (api.Session, error) {
	s, err := a.Authenticator.Signature(ctx, host, name, fits)
	a.tell(ctx, "signature", host, name, s.Principal, err)
	return s, err
}

func (a *logins) Begin(m api.Mechanism, host string) (api.Login, error) {
	next, err := a.Authenticator.Begin(m, host)
	if err != nil {
		return nil, err
	}
	return &login{Login: next, a: a, mechanism: string(m), host: host}, nil
}

// login is one exchange of messages.
type login struct {
	api.Login
	a               *logins
	mechanism, host string
	logged          bool
}

// Claimant is implemented by logins that know as whom the client wants to log in.
type Claimant interface{ Claimed() string }

// earlyRefuser is implemented by logins that tell the client of a refusal one step before they fail. The client may
// hang up instead of taking that step.
type earlyRefuser interface{ Refusal() error }

func (l *login) Step(ctx context.Context, message []byte) ([]byte, bool, error) {
	answer, done, err := l.Login.Step(ctx, message)
	failure := err
	if r, ok := l.Login.(earlyRefuser); ok && err == nil {
		failure = r.Refusal()
	}
	if !l.logged && (done || failure != nil) {
		l.logged = true
		claimed := ""
		if c, ok := l.Login.(Claimant); ok {
			claimed = c.Claimed()
		}
		l.a.tell(ctx, l.mechanism, l.host, claimed, l.Session().Principal, failure)
	}
	return answer, done, err
}

// Listener logs clients that come with a certificate, right or wrong. name is the listener's.
func (l *Log) Listener(next net.Listener, name string) net.Listener {
	if l == nil {
		return next
	}
	return &listener{next, l, name}
}

type listener struct {
	net.Listener
	log  *Log
	name string
}

func (l *listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{nc, l}, nil
}

// conn logs who is at the other end, when a front end asks for it.
type conn struct {
	net.Conn
	l *listener
}

// WriteBuffers implements tlsio.BuffersWriter.
func (c *conn) WriteBuffers(bufs net.Buffers) error { return tlsio.WriteBuffers(c.Conn, bufs) }

// NetConn returns the connection that c wraps.
func (c *conn) NetConn() net.Conn { return c.Conn }

// Known implements api.Conn.
func (c *conn) Known() {
	if nc, ok := c.Conn.(api.Conn); ok {
		nc.Known()
	}
}

// Session implements api.Conn.
func (c *conn) Session() (api.Session, error) {
	s, err := api.SessionOf(c.Conn)
	e := Event{Kind: Login, Action: "certificate", Outcome: succeeded, Principal: s.Principal.String(), Listener: c.l.name}
	e.Host, _, _ = net.SplitHostPort(c.RemoteAddr().String())
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), errors.Is(err, os.ErrDeadlineExceeded),
		errors.Is(err, syscall.ECONNRESET):
		return s, err // the client has gone, as after a health check
	case err != nil:
		e.Outcome, e.Principal = api.CodeAuthenticationFailed.String(), ""
		e.Details = map[string]any{"error": err.Error()}
	case s.Principal == api.Principal{}, s.Principal == api.Anonymous:
		return s, nil // the client has no certificate
	}
	c.l.log.add(e)
	return s, err
}

// OfferedProtocols is for tlsio.OfferedProtocols.
func (c *conn) OfferedProtocols() []string { return tlsio.OfferedProtocols(c.Conn) }
