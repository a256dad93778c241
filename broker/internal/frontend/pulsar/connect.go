package pulsar

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// oldestVersion is the first protocol version with batches, checksums and lookups.
const oldestVersion = 7

func (c *conn) connect() error {
	r, err := c.readConnect()
	if err != nil {
		return err
	}
	if c.session, err = c.logIn(r); err == nil {
		err = server.AdmitTenant(c.nc, c.session.Principal)
	}
	if err != nil {
		c.send(failure(r, wire.NoRequest, err))
		return err
	}
	s, addr, who := c.server, c.nc.RemoteAddr().String(), c.session.Principal
	c.memory.Budget = s.Memory.ShareOf(who)
	c.nc.Identify(c.session)
	c.ctx, c.in = api.WithSession(c.ctx, c.session), bufio.NewReaderSize(c, 16<<10)
	c.caller = api.Caller{Principal: who, Host: server.HostOf(addr), Listener: c.nc.Listener}
	c.quota, c.version = s.Access(c.caller), strings.ToValidUTF8(fmt.Sprintf("%.*s", nameMax, r.ClientVersion), "?")
	server.Introduce(c.nc.Conn, server.Introduction{Software: c.version, Disconnect: func(string) {
		c.cancel()
		server.StopReading(c.nc.Conn)
	}})
	c.send(&wire.Connected{ServerVersion: "Flotilla " + s.host.Version, MaxMessageSize: int32(s.maxMessage),
		ProtocolVersion: min(r.ProtocolVersion, protocolVersion),
		Features:        wire.Features{TopicWatchers: true, MetadataWithoutCreation: true}})
	c.spawn(func() {
		for server.Pause(c.ctx, pingInterval) {
			c.send(&wire.Ping{})
		}
	})
	return nil
}

// readConnect allocates only for what has arrived.
func (c *conn) readConnect() (*wire.Connect, error) {
	c.server.ReadWithin(c.nc, server.LoginTimeout)
	var prefix [4]byte
	if _, err := io.ReadFull(c.nc.Conn, prefix[:]); err != nil {
		return nil, err
	}
	size, err := checkSize(prefix[:], loginFrameMax)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(c.nc.Conn, int64(size)))
	if err != nil {
		return nil, err
	}
	command, _, err := wire.Decode(b)
	if r, ok := command.(*wire.Connect); ok || err != nil {
		return r, err
	}
	return nil, errors.New("the first command must be Connect")
}

// logIn accepts any credentials on a listener without authentication. They take precedence over a certificate.
func (c *conn) logIn(r *wire.Connect) (api.Session, error) {
	session, err := c.nc.Session()
	logins, host := server.PasswordTokens{Authenticator: c.server.Logins}, server.HostOf(c.nc.RemoteAddr().String())
	switch {
	case r.ProtocolVersion < oldestVersion:
		err = refuse(wire.UnsupportedVersion, "the oldest supported protocol version is %d", oldestVersion)
	case err != nil, session.Principal == api.Anonymous:
	case r.OriginalPrincipal != "":
		err = refuse(wire.AuthenticationError, "a proxy cannot act for another user")
		server.ReportNoLogin(c.nc, "the client is a proxy that acts for another user")
	case r.AuthMethod == "basic":
		user, password, _ := strings.Cut(string(r.AuthData), ":")
		return logins.Password(c.ctx, host, user, password)
	case r.AuthMethod == "token":
		return logins.Token(c.ctx, host, string(r.AuthData))
	case session.Principal == api.Principal{}:
		err = refuse(wire.AuthenticationError, "a token, a password or a client certificate is required")
		server.ReportNoLogin(c.nc, "the client has sent no token, no password and no certificate")
	}
	return session, err
}
