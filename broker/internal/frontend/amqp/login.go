package amqp

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

var errSessionOver = connectionForced.errorf("the credentials have expired or were revoked")

// mechanisms lists the SASL mechanisms for a connection, given what its transport has proved.
func mechanisms(transport api.Session) []string {
	switch transport.Principal {
	case api.Principal{}:
		return []string{"PLAIN", "AMQPLAIN"}
	case api.Anonymous:
		return []string{"PLAIN", "AMQPLAIN", "ANONYMOUS"}
	}
	return []string{"PLAIN", "AMQPLAIN", "EXTERNAL"}
}

func credentials(mechanism string, response []byte) (user, password string, ok bool) {
	if mechanism == "AMQPLAIN" { // a table without its length
		t, _, _ := mq.ParseTable(mq.AppendLong(nil, response))
		user, _ = t["LOGIN"].(string)
		password, ok = t["PASSWORD"].(string)
		return user, password, ok
	}
	return amqp10.PlainCredentials(response)
}

// logIn authenticates the client. AMQP clients always send credentials, so a listener without authentication accepts
// any. The user name then serves only to validate the user-id property.
func (c *conn) logIn(session api.Session, response []byte) (err error) {
	refused := accessRefused.errorf("Login was refused using authentication mechanism %s", c.mechanism)
	if !slices.Contains(mechanisms(session), c.mechanism) {
		server.ReportNoLogin(c.nc.Conn, "the client has chosen a SASL mechanism that was not offered")
		return refused
	}
	c.user, c.authenticated = tenancy.LoginName(session.Principal.Name), session.Principal != api.Anonymous
	if c.mechanism == "PLAIN" || c.mechanism == "AMQPLAIN" {
		user, password, ok := credentials(c.mechanism, response)
		if !ok {
			server.ReportNoLogin(c.nc.Conn, "the SASL response is invalid")
			return refused
		}
		if c.user = user; session.Principal != api.Anonymous {
			if session, err = c.authenticate(password); api.CodeOf(err).Retriable() {
				return toException(err, connectionStartOK) // clients give up after ACCESS_REFUSED
			} else if err != nil {
				return refused
			}
			c.user = tenancy.LoginName(session.Principal.Name)
		}
	}
	if err := server.AdmitTenant(c.nc.Conn, session.Principal); err != nil {
		return toException(err, connectionStartOK)
	}
	c.SetSession(session)
	return nil
}

// authenticate checks the user's password, or a JSON web token in its place.
func (c *conn) authenticate(secret string) (api.Session, error) {
	return c.server.CheckSecret(c.ctx, c.Host(), c.user, secret)
}

// mayImpersonate reports whether the client has proved to be a user who may send any user-id.
func (c *conn) mayImpersonate() bool {
	if !c.authenticated {
		return false
	}
	me, err := invoke(c, mqadmin.OpIdentify, mqadmin.Users.Identify, c.user)
	return err == nil && me.Impersonates()
}

func (c *conn) updateSecret(r *mq.Reader) error {
	secret := string(r.Long())
	if r.Err != nil {
		return r.Err
	}
	if principal := c.Principal(); principal != api.Anonymous {
		session, err := c.authenticate(secret)
		if err != nil || session.Principal != principal {
			return notAllowed.errorf("New secret was refused")
		}
		c.SetSession(session)
	}
	c.send(newMethod(0, connectionUpdateSecretOK))
	return nil
}
