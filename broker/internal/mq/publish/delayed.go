package publish

import (
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// restrictHolds notes in each hold what the publisher's ACLs deny. As in RabbitMQ, they are not checked again when the
// message is due, so a message outlives the user who has published it.
func restrictHolds(p *mq.Publish, to []mq.Destination) {
	for _, d := range to {
		if d.Hold != nil {
			d.Hold.DeniesTopics = p.DeniesTopics()
		}
	}
}

func (s *Service) routeHeld(
	ctx context.Context, vhost string, h *mq.Hold, m *mq.Message,
) ([]mq.Destination, mq.Passage, error) {
	return s.cfg.Directory.Resume(ctx, mq.Name{VHost: vhost, Name: h.Exchange}, forRouting(m, h.UsesCC))
}

// releaseDelayed routes a message of mq.DelayQueue. As in RabbitMQ, its delay becomes negative, so that its dead letter
// is not delayed again.
func (s *Service) releaseDelayed(ctx context.Context, vhost string, stored *mq.Message) (released, error) {
	h := stored.Hold
	if h == nil {
		return released{}, nil
	}
	m := withHeaders(stored)
	m.Hold = nil
	m.Headers[mq.DelayHeader] = -stored.RequestedDelay().Milliseconds()
	to, via, err := s.routeHeld(ctx, vhost, h, m)
	if h.DeniesTopics && via.Reached {
		return released{}, nil
	}
	return released{message: m, to: to, via: via}, err
}

// checkHeldSchemas checks a delayed message against the queues that are bound now, while its publisher can be told.
func (s *Service) checkHeldSchemas(ctx context.Context, m *mq.Message, held mq.Destination) error {
	to, _, err := s.routeHeld(ctx, held.Queue.Name.VHost, held.Hold, m)
	if mq.RefusalOf(err) != 0 || errors.Is(err, mq.ErrNoRoute) {
		return nil
	}
	for i := 0; i < len(to) && err == nil; i++ {
		err = s.checkSchema(ctx, m, to[i])
	}
	return err
}
