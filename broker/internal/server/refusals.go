package server

import (
	"net"

	"github.com/flotilla-log/flotilla/broker/api"
)

// ReportRefusal tells the audit log that a protocol has refused a connection by its own decision. The refusals of
// Config.Logins, Config.Access and AdmitTenant are logged without it. The text of why must hold no secret.
func ReportRefusal(nc net.Conn, who api.Principal, on []string, why error) {
	c, ok := nc.(interface { // a Conn, or a type that embeds one
		reportRefusal(api.Principal, []string, error)
	})
	if ok {
		c.reportRefusal(who, on, why)
	}
}

// ReportNoLogin is ReportRefusal for a client that has offered no credentials that the broker could check.
func ReportNoLogin(nc net.Conn, reason string) {
	ReportRefusal(nc, api.Principal{}, nil, api.Errorf(api.CodeAuthenticationFailed, "%s", reason))
}

func (c *Conn) reportRefusal(who api.Principal, on []string, why error) {
	if c.conns.refused != nil {
		c.conns.refused(api.Caller{Principal: who, Host: HostOf(c.client.addr), Listener: c.client.listener}, on, why)
	}
}
