package kafka

import (
	"net"

	"github.com/flotilla-log/flotilla/broker/api"
)

// service answers the requests of one caller. The handlers of the APIs are its methods, and broker is all that they can
// reach: what the caller may not do, no handler can do for it.
type service struct {
	*Server
	caller  api.Caller
	session api.Session
	broker  api.Broker
}

// serve returns the service for the next request. It is the one of the request before, unless the client has logged in
// again or has changed its client ID.
func (c *conn) serve(clientID string) *service {
	s := c.service.Load()
	if s == nil || s.caller.ClientID != clientID {
		caller := api.Caller{Principal: c.session.Principal, ClientID: clientID, Host: c.host(), Listener: c.listener}
		s = &service{Server: c.s, caller: caller, session: c.session, broker: c.s.access(caller)}
		c.service.Store(s)
	}
	return s
}

// host is the client's address without the port.
func (c *conn) host() string {
	host, _, err := net.SplitHostPort(c.nc.RemoteAddr().String())
	if err != nil {
		return c.nc.RemoteAddr().String()
	}
	return host
}
