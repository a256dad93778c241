package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// SaslHandshake, versions 0 and 1. After version 0 the messages of the mechanism come without SaslAuthenticate around
// them. Clients have not asked for that for years, and it is refused. Version 0 is listed all the same: kcat 1.7 with
// librdkafka 2.0 takes a broker without it for one that knows no SASL.

func (s *service) saslHandshake(_ context.Context, r *request, req *kmsg.SASLHandshakeRequest) reply {
	resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
	if req.Version == 0 {
		server.ReportNoLogin(r.conn.nc, "version 0 of SaslHandshake is not supported")
		resp.ErrorCode = errUnsupportedVersion
		return last{resp}
	}
	for _, m := range s.front.Logins.Mechanisms() {
		resp.SupportedMechanisms = append(resp.SupportedMechanisms, string(m))
	}
	l, err := s.front.Logins.Begin(api.Mechanism(req.Mechanism), s.caller.Host)
	if err != nil {
		server.ReportNoLogin(r.conn.nc, err.Error())
	}
	r.conn.login.under = l
	resp.ErrorCode = codeOf(err, admin)
	return resp
}
