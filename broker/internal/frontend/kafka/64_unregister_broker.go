package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// UnregisterBroker, version 0. It decommissions the broker, as `flotilla cluster decommission` does: the cluster moves
// the broker's replicas to others. It forgets the broker when that is done and the broker is away.

func (s *service) unregisterBroker(ctx context.Context, _ *request, req *kmsg.UnregisterBrokerRequest) reply {
	resp := req.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	_, err := s.broker.Decommission(ctx, api.BrokerID(req.BrokerID), false)
	resp.ErrorCode, resp.ErrorMessage = codeOf(err, admin), messageOf(err)
	return resp
}
