package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/server/preauth"
	"github.com/flotilla-log/flotilla/proto/tlsio"
)

// handshakeTimeout bounds how long a client may take for the TLS handshake.
const handshakeTimeout = 10 * time.Second

// Listener protects the connections of l, and takes only those with a certificate, whatever name is in it. The TLS
// handshake happens at the first read or write, on the goroutine that serves the connection. So a slow client keeps
// nobody else from being accepted. protocols are those spoken there, for clients that ask (ALPN).
func (i *Identity) Listener(l net.Listener, protocols ...string) net.Listener {
	return &listener{Listener: l, identity: i, protocols: protocols, pending: i.newPort(l)}
}

// LoginListener is a Listener that also takes clients without a certificate. Until they have logged in, their Principal
// is the zero value. names makes user names from certificates; one that names nobody is refused.
func (i *Identity) LoginListener(l net.Listener, names Mapping, protocols ...string) net.Listener {
	return &listener{Listener: l, identity: i, names: names, protocols: protocols, logins: true, pending: i.newPort(l)}
}

// PlaintextListener is a LoginListener that also accepts connections without TLS from the addresses for which from
// returns true. Their clients must log in, like those without a certificate. In the modes Allow and Prefer, it is no
// different from a LoginListener, which then accepts any connection without TLS as api.Anonymous.
func (i *Identity) PlaintextListener(
	l net.Listener, from func(net.Addr) bool, names Mapping, protocols ...string,
) net.Listener {
	return &listener{Listener: l, identity: i, names: names, protocols: protocols, logins: true, pending: i.newPort(l),
		plaintextFrom: from}
}

// LogTo makes later listeners log when they reach their limit of unauthenticated connections. It must not be called
// concurrently with Listener or LoginListener.
func (i *Identity) LogTo(logger hclog.Logger) {
	i.full = pool.NewWarning(logger, "unauthenticated_connections")
}

func (i *Identity) newPort(l net.Listener) *preauth.Port { return preauth.NewPort(l, i.full) }

type listener struct {
	net.Listener
	identity  *Identity
	names     Mapping
	protocols []string
	logins    bool
	pending   *preauth.Port

	plaintextFrom func(net.Addr) bool // may be nil
}

func (l *listener) Accept() (net.Conn, error) {
	slot, err := l.pending.Accept()
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: slot.Conn, l: l, pending: slot}, nil
}

func (l *listener) Close() error { return l.pending.Close() }

// serverConfig is that of the next connection.
func (l *listener) serverConfig(m *material) *tls.Config {
	ask := tls.RequireAndVerifyClientCert
	if l.logins {
		ask = tls.VerifyClientCertIfGiven
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{m.cert}, ClientCAs: m.cas, ClientAuth: ask,
		NextProtos: l.protocols, VerifyConnection: l.checkName,
		// A resumed session would outlive the certificate, or the CA, that it began with.
		SessionTicketsDisabled: true,
	}
}

var errNameless = errors.New("the client certificate maps to no user: its subject is empty, or no mapping rule matches")

func (l *listener) checkName(s tls.ConnectionState) error {
	if len(s.PeerCertificates) == 0 {
		return nil
	}
	_, err := l.session(s.PeerCertificates[0])
	return err
}

// Conn is an accepted connection. It implements api.Conn.
type Conn struct {
	net.Conn // without protection
	l        *listener
	pending  *preauth.Slot

	once sync.Once
	err  error
	// tls is set by begin, if the client speaks it. Close may come meanwhile.
	tls   atomic.Pointer[tls.Conn]
	raw   *tlsio.Raw // below tls; set before it
	first []byte     // the first byte of a client that does not speak TLS, until Read has returned it

	plaintext atomic.Bool // set by begin, if the client does not speak TLS
	offered   []string    // set by begin
	trust     *trust      // set by begin, if the client has a certificate
}

var _ api.Conn = (*Conn)(nil)

// handshakeRecord is the first byte of TLS. No protocol of clients or brokers begins with it.
const handshakeRecord = 0x16

// begin finds out what the client speaks and shakes hands.
func (c *Conn) begin() error {
	c.once.Do(func() {
		c.err = c.shake()
		if t := c.tls.Load(); c.anonymous() || t != nil && len(t.ConnectionState().PeerCertificates) > 0 {
			c.Known()
		}
	})
	return c.err
}

// Known implements api.Conn.
func (c *Conn) Known() { c.pending.Leave() }

// anonymous reports whether the client needs no login, because it came without TLS to a cluster that is still open.
func (c *Conn) anonymous() bool { return c.plaintext.Load() && c.l.identity.mode != Require }

func (c *Conn) mayOmitTLS() bool {
	return c.l.identity.mode != Require || c.l.plaintextFrom != nil && c.l.plaintextFrom(c.RemoteAddr())
}

// readFirst gives a silent client that must log in as much time as the TLS handshake would.
func (c *Conn) readFirst() (b [1]byte, err error) {
	if c.l.identity.mode == Require {
		timeout := time.AfterFunc(handshakeTimeout, func() { _ = c.Conn.Close() })
		defer timeout.Stop()
	}
	_, err = io.ReadFull(c.Conn, b[:])
	return b, err
}

// Encrypted reports whether the client uses TLS. It does not wait: known is false until the client has completed the
// handshake, or has been accepted without one.
func (c *Conn) Encrypted() (encrypted, known bool) {
	encrypted = c.tls.Load() != nil
	return encrypted, encrypted || c.plaintext.Load()
}

func (c *Conn) shake() error {
	nc := c.Conn
	if c.mayOmitTLS() {
		b, err := c.readFirst()
		if err != nil {
			return err
		}
		if b[0] != handshakeRecord {
			c.first = b[:]
			c.plaintext.Store(true)
			c.pending.Spoke()
			return nil
		}
		nc = &prefixed{Conn: c.Conn, first: b[:]}
	}
	c.raw = tlsio.NewRaw(nc)
	files := c.l.identity.current.Load()
	cfg := c.l.serverConfig(files)
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c.pending.Spoke()
		for _, p := range c.l.protocols {
			if slices.Contains(hello.SupportedProtos, p) {
				c.offered = append(c.offered, p)
			}
		}
		return nil, nil
	}
	t := tls.Server(c.raw, cfg)
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	if err := t.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("TLS handshake: %w", err)
	}
	c.trust = c.l.identity.newTrust(files, t.ConnectionState())
	c.tls.Store(t)
	return nil
}

// prefixed is a connection of which the first bytes were read already. Its Read returns them first.
type prefixed struct {
	net.Conn
	first []byte
}

func (p *prefixed) Read(b []byte) (int, error) {
	if len(p.first) > 0 {
		n := copy(b, p.first)
		p.first = p.first[n:]
		return n, nil
	}
	return p.Conn.Read(b)
}

// Read implements net.Conn. It is called from one goroutine at a time.
func (c *Conn) Read(b []byte) (int, error) {
	if err := c.begin(); err != nil {
		return 0, err
	}
	if t := c.tls.Load(); t != nil {
		return t.Read(b)
	}
	if len(c.first) > 0 && len(b) > 0 {
		n := copy(b, c.first)
		c.first = nil
		return n, nil
	}
	return c.Conn.Read(b)
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	if err := c.begin(); err != nil {
		return 0, err
	}
	if t := c.tls.Load(); t != nil {
		return c.raw.WriteBy(t, b)
	}
	return c.Conn.Write(b)
}

// WriteBuffers implements tlsio.BuffersWriter.
func (c *Conn) WriteBuffers(bufs net.Buffers) error {
	if err := c.begin(); err != nil {
		return err
	}
	if t := c.tls.Load(); t != nil {
		return c.raw.WriteBuffersBy(t, bufs)
	}
	return tlsio.WriteBuffers(c.Conn, bufs)
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.pending.Leave()
	if t := c.tls.Load(); t != nil {
		return t.Close()
	}
	return c.Conn.Close()
}

// CloseWrite tells a TLS client that no more data follows. Like tls.Conn, it leaves the socket open in both directions.
func (c *Conn) CloseWrite() error {
	if t := c.tls.Load(); t != nil {
		return t.CloseWrite()
	}
	return nil
}

// OfferedProtocols returns the listener's protocols that the client offered (ALPN). It waits for the handshake.
func (c *Conn) OfferedProtocols() []string {
	if c.begin() != nil {
		return nil
	}
	return c.offered
}

// NetConn is the connection without protection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Session returns the session of the user whom the client's certificate names. The session ends with the certificate,
// its tenant or its CA. Session waits for the handshake.
func (c *Conn) Session() (api.Session, error) {
	cert, open, err := c.certificate()
	switch {
	case err != nil:
		return api.Session{}, err
	case open:
		return api.Session{Principal: api.Anonymous}, nil
	case cert == nil:
		return api.Session{}, nil
	}
	// This is not part of the handshake: a broker that catches up may not know the tenant yet, and clients do not retry
	// after a TLS error.
	s, err := c.l.session(cert)
	if s.Revoked != nil && s.Revoked() {
		return api.Session{}, errTenantGone
	}
	tenantGone, trust := s.Revoked, c.trust
	s.Revoked = func() bool { return trust.withdrawn() || tenantGone != nil && tenantGone() }
	return s, err
}

// certificate returns the client's certificate, which was verified; nil: the client has none. open says that the client
// came without TLS, and needs no login.
func (c *Conn) certificate() (cert *x509.Certificate, open bool, err error) {
	if err := c.begin(); err != nil {
		return nil, false, err
	}
	t := c.tls.Load()
	if t == nil {
		return nil, c.anonymous(), nil
	}
	if certs := t.ConnectionState().PeerCertificates; len(certs) > 0 {
		cert = certs[0]
	}
	return cert, false, nil
}
