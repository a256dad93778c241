package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// SaslAuthenticate, versions 0 to 2. v1: how long the login counts (KIP-368); v2: flexible.

func (s *service) saslAuthenticate(ctx context.Context, r *request, req *kmsg.SASLAuthenticateRequest) reply {
	resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	answer, lifetime, err := r.conn.authenticate(ctx, req.SASLAuthBytes)
	resp.SASLAuthBytes = append([]byte{}, answer...)
	resp.SessionLifetimeMillis = lifetime.Milliseconds()
	if err != nil {
		r.conn.log.Info("client authentication failed", "listener", server.ListenerLabel(r.conn.listener), "error", err)
		if r.unframed != nil {
			return nil
		}
		resp.ErrorCode, resp.ErrorMessage = codeOf(err, admin), messageOf(err)
		return last{resp}
	}
	if r.unframed != nil {
		return unframedToken(answer)
	}
	return resp
}

// last is a reply after which the connection ends.
type last struct{ reply }
