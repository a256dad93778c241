package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// SaslHandshake, versions 0 and 1. v1: the tokens follow in SaslAuthenticate requests (KIP-152), and not unframed.

func (s *service) saslHandshake(_ context.Context, r *request, req *kmsg.SASLHandshakeRequest) reply {
	resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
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
