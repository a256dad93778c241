package dispatch

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/proto/record"
)

// peekAction makes methodSkipTo return the entry that follows Count unacknowledged ones. An earlier release ignores
// the action, and returns the position after Count unacknowledged messages.
const peekAction pulsar.Action = "peek"

// PeekPulsar implements pulsar.Operations.
func (s *Service) PeekPulsar(ctx context.Context, req pulsar.PeekRequest) (pulsar.Found, error) {
	req.Subscription = localName(req.Ref)
	return ask(ctx, s, methodSkipTo, req.TopicPartition,
		pulsar.AlterRequest{Ref: req.Ref, User: req.User, Action: peekAction, Count: req.Preceding})
}

// peek finds the entry that follows count unacknowledged ones, or pulsar.Latest. It takes the lock.
func (s *subscription) peek(ctx context.Context, count int64) (pulsar.Found, error) {
	found := pulsar.Found{Position: pulsar.Position{Entry: pulsar.Latest}}
	var w *window
	for at := s.nextUnacknowledged(0); ; at = s.nextUnacknowledged(w.to) {
		var err error
		w, err = s.leader.read(ctx, at, replayBytes)
		if err != nil || !w.covers(at) {
			return found, err
		}
		for _, e := range w.after(at) {
			if !s.isAcknowledged(&e) {
				count--
			}
			if count < 0 {
				found.Entry = e.ID
				return found, nil
			}
			found.PassedBytes += sizeOf(e.Records)
		}
	}
}

// nextUnacknowledged returns the first offset from at on that may be unacknowledged. It takes the lock.
func (s *subscription) nextUnacknowledged(at record.Offset) record.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.acked.Missing(at)
	for _, p := range s.pages.From(at) {
		if p.To > at {
			return min(next, max(p.From, at))
		}
	}
	return next
}

// isAcknowledged takes the lock.
func (s *subscription) isAcknowledged(e *pulsar.Entry) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range e.Records {
		if offset := e.Records[i].Offset; s.acked.Missing(offset) == offset {
			return false
		}
	}
	return !s.pages.At(e.ID).Holds(e.ID, dueOf(e))
}
