package mqtt

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// authentication is the state of enhanced authentication.
type authentication struct {
	method   string    // the SASL mechanism, if CONNECT named one
	exchange api.Login // nil unless one is in progress
}

// logIn authenticates a CONNECT, and returns properties for its CONNACK. A listener without authentication accepts any
// password. A password takes precedence over a certificate.
func (c *conn) logIn(p *packet.Packet) (packet.Properties, error) {
	if method, ok := p.Properties.Find(packet.AuthenticationMethod); ok {
		c.auth.method = method.Text
		return c.logInEnhanced(p)
	}
	session, err := c.nc.Session()
	switch l := p.Login; {
	case err != nil, session.Principal == api.Anonymous:
	case l.Password != "":
		session, err = c.server.CheckSecret(c.ctx, c.Host(), l.User, l.Password)
	case session.Principal == api.Principal{}:
		err = packet.NotAuthorized.Errorf("a password or a client certificate is required")
		server.ReportNoLogin(c.nc.Conn, "the client has sent no password and no certificate")
	}
	if err == nil {
		c.identify(session)
	}
	return nil, err
}

func (c *conn) logInEnhanced(p *packet.Packet) (packet.Properties, error) {
	for {
		proof, done, err := c.authenticate(p)
		if done || err != nil {
			return proof, err
		}
		if err := c.next(p); err != nil {
			return nil, err
		}
		if p.Type != packet.Auth || p.Reason != packet.ContinueAuthentication {
			return nil, packet.ProtocolError.Errorf("unexpected %s during authentication", p.Type)
		}
	}
}

func (c *conn) reauthenticate(p *packet.Packet) error {
	want := packet.Reauthenticate
	if c.auth.exchange != nil {
		want = packet.ContinueAuthentication
	}
	if c.auth.method == "" || p.Reason != want {
		return packet.ProtocolError.Errorf("unexpected AUTH")
	}
	proof, done, err := c.authenticate(p)
	if done {
		return c.send(&packet.Packet{Type: packet.Auth, Properties: proof})
	}
	return err
}

// authenticate takes one step of a SASL exchange. It sends the next challenge, or returns the final answer.
func (c *conn) authenticate(p *packet.Packet) (answer packet.Properties, done bool, err error) {
	a := &c.auth
	if p.Properties.Text(packet.AuthenticationMethod) != a.method {
		return nil, false, packet.ProtocolError.Errorf("the authentication method has changed")
	}
	if a.exchange == nil {
		if a.exchange, err = c.server.Logins.Begin(api.Mechanism(a.method), c.Host()); err != nil {
			server.ReportNoLogin(c.nc.Conn, err.Error())
			return nil, false, err
		}
	}
	data, done, err := a.exchange.Step(c.ctx, []byte(p.Properties.Text(packet.AuthenticationData)))
	answer = packet.Properties{
		{ID: packet.AuthenticationMethod, Text: a.method}, {ID: packet.AuthenticationData, Text: string(data)},
	}
	switch {
	case err != nil:
		return nil, false, err
	case len(data) >= 1<<16: // a challenge can repeat what the client sent
		return nil, false, packet.PacketTooLarge.Errorf("the authentication data is too long")
	case !done:
		return nil, false, c.send(&packet.Packet{Type: packet.Auth, Reason: packet.ContinueAuthentication,
			Properties: answer})
	case c.session != nil && a.exchange.Session().Principal != c.Principal():
		return nil, false, packet.NotAuthorized.Errorf("a connection cannot change its user")
	}
	c.identify(a.exchange.Session())
	return answer, true, nil
}

func (c *conn) identify(s api.Session) {
	c.auth.exchange = nil
	c.SetSession(s)
}
