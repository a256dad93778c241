package publish

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// buffer adds a routed message to a transaction, unless the schema of any queue refuses it.
func (s *Service) buffer(ctx context.Context, p mq.Publish, to []mq.Destination, r *receipt) (int, error) {
	m := fromClient(p.Message)
	to = s.validate(ctx, m, to, r)
	if failure := r.failure.Load(); failure != nil {
		return 0, *failure
	}
	if err := p.Transaction.Add(mq.Routed{Message: m, To: to, Published: p.Message}); err != nil {
		return 0, err
	}
	return len(to), nil
}

// Record returns a message as a durable queue stores it. now is in Unix ms.
func Record(m *mq.Message, to mq.Destination, now int64, level feature.Level) record.Record {
	return (&entry{Destination: to, message: m}).record(now, level)
}

// AwaitEarlier waits until the messages that were published to a durable queue before the call have an outcome.
func (s *Service) AwaitEarlier(ctx context.Context, q *mq.Queue) error {
	o, last := s.lastEntry(q)
	for freed := s.freed.Wait(); o != nil && o.passed.Load() < last; freed = s.freed.Wait() {
		select {
		case <-freed:
		case <-ctx.Done():
			return s.cfg.Route.Error(ctx.Err(), nil)
		}
	}
	return nil
}

func (s *Service) lastEntry(q *mq.Queue) (*outbox, int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.outboxes[addressOf(q)]; o != nil {
		return o, o.taken + int64(len(o.waiting))
	}
	return nil, 0
}

// notePassed tells AwaitEarlier that all entries before the batches in flight have an outcome.
func (p *producer) notePassed() {
	passed := p.o.taken
	for _, b := range p.batches {
		passed -= int64(len(b.entries))
	}
	p.o.passed.Store(passed)
	p.s.freed.Notify()
}

// SendCommitted gives volatile queues the messages of a committed transaction, and waits for that until ctx ends. A
// queue that is full or lost drops them.
func (s *Service) SendCommitted(ctx context.Context, messages []mq.Routed) {
	done := make(arrivals, len(messages))
	for _, m := range messages {
		_ = s.awaitRoom(ctx, m.To, nil, nil) // the message is sent in any case
		s.send(m.Message, m.To, &receipt{publisher: done})
	}
	for range messages {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

// arrivals is a publisher that only counts outcomes.
type arrivals chan struct{}

func (a arrivals) Stored(uint64, error) { a <- struct{}{} }
func (a arrivals) Blocked(string)       {}
