package publish

import (
	"context"
	"errors"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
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
	held := *forRouting(m, h.UsesCC)
	held.Hold = h
	return s.cfg.Directory.Resume(ctx, mq.Name{VHost: vhost, Name: h.Exchange}, &held)
}

// releaseDelayed routes a message of mq.DelayQueue. As in RabbitMQ, its delay becomes negative, so that its dead letter
// is not delayed again.
func (s *Service) releaseDelayed(ctx context.Context, vhost string, stored *mq.Message) (released, error) {
	h := stored.Hold
	if h == nil {
		return released{stray: true}, nil
	}
	m := whenDue(stored)
	to, via, err := s.routeHeld(ctx, vhost, h, m)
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

// whenDue returns a delayed message as its queues get it.
func whenDue(held *mq.Message) *mq.Message {
	m := withHeaders(held)
	m.Hold = nil
	m.Headers[mq.DelayHeader] = -held.RequestedDelay().Milliseconds()
	return m
}

// checkHeldSize refuses a delayed message that is too large for a queue that is bound now.
func (s *Service) checkHeldSize(ctx context.Context, m *mq.Message, held mq.Destination) error {
	m = whenDue(m)
	to, _, err := s.routeHeld(ctx, held.Queue.Name.VHost, held.Hold, m)
	if mq.RefusalOf(err) != 0 || errors.Is(err, mq.ErrNoRoute) {
		return nil
	}
	if err == nil {
		err = s.place(ctx, m, to, 0) // the record's key counts
	}
	for i := 0; i < len(to) && err == nil; i++ {
		if t := s.topicOf(addressOf(to[i].Queue)); t != nil {
			limit := s.cfg.Route.Metadata.Latest().TopicConfig(t, api.NoBroker).MaxMessageBytes
			e := entry{Destination: to[i], message: m}
			err = e.checkSize(int(limit), s.cfg.Now().UnixMilli(), s.cfg.Route.Metadata.Level())
		}
	}
	return err
}

// checkSize fails if a batch of this entry alone has more than limit bytes.
func (e *entry) checkSize(limit int, now int64, level feature.Level) error {
	if record.HeaderSize+record.RecordSizeMax(e.record(now, level)) <= limit {
		return nil
	}
	batch, err := encode([]entry{*e}, now, level, record.BuilderOptions{})
	if len(batch) > limit {
		return api.Errorf(api.CodeMessageTooLarge, "the message takes %d bytes, but max.message.bytes of queue '%s' is %d",
			len(batch), e.Queue.Name.Name, limit)
	}
	return err
}

// withoutHolds replaces each hold by the queues that are bound now, in which the message then waits. It is for dead
// letters that must not be lost, because mq.DelayQueue drops a message that has no route when it is due.
func (s *Service) withoutHolds(
	ctx context.Context, m *mq.Message, to []mq.Destination, via mq.Passage,
) ([]mq.Destination, mq.Passage, error) {
	out := slices.DeleteFunc(slices.Clone(to), func(d mq.Destination) bool { return d.Hold != nil })
	reached := map[mq.Name]bool{}
	for _, d := range out {
		reached[d.Queue.Name] = true
	}
	for _, held := range to {
		if held.Hold == nil {
			continue
		}
		bound, passage, err := s.routeHeld(ctx, held.Queue.Name.VHost, held.Hold, m)
		if err != nil {
			return nil, via, err
		}
		if passage.Reached && !via.Reached {
			via.Reached, via.Delay, via.ExtraKeys = true, held.Delay, passage.ExtraKeys
		}
		for _, d := range bound {
			if !reached[d.Queue.Name] {
				reached[d.Queue.Name] = true
				d.Delay = held.Delay
				out = append(out, d)
			}
		}
	}
	return out, via, nil
}
