package publish

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Attach implements mq.BridgeEnd.
func (s *Service) Attach(b mq.Bridge) { s.bridge = b }

// PublishBridged implements mq.BridgeEnd.
func (s *Service) PublishBridged(ctx context.Context, p mq.Publish) (int, error) {
	return s.publish(ctx, p, false)
}

// withCopy adds the bridge's destination to those of a message, which have been placed.
func (s *Service) withCopy(
	to []mq.Destination, vhost string, m *mq.Message, via mq.Passage, writer ops.Permissions,
) []mq.Destination {
	if !via.Reached || s.bridge == nil || !s.bridge.Open(vhost) {
		return to
	}
	d, ok := s.bridge.Destination(vhost, fromClient(m), via, writer)
	if !ok {
		return to
	}
	d.ViaTopics = m.Exchange != mq.TopicExchange
	return append(to, d)
}

// isUnwantedCopy reports whether a message's only destination is the bridge, behind which nobody would get it.
func isUnwantedCopy(ctx context.Context, to []mq.Destination) bool {
	return len(to) == 1 && to[0].Copy != nil && !to[0].Copy.Wanted(ctx)
}
