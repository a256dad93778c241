package queue

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// ticket allows a producer's Prepare. The leader takes it before it registers with the coordinator, and a marker voids
// it. So a Prepare is either in the log before its Resolve, or not at all.
type ticket struct{ void atomic.Bool }

// Prepare is Subscription.Prepare for the queue's own group.
func (s *Service) Prepare(
	ctx context.Context, producer int64, deliveries []Item, register func() (uint64, error),
) (bool, error) {
	return s.Subscription("").Prepare(ctx, producer, deliveries, register)
}

// Prepare acknowledges deliveries in a producer's transaction, or at once if producer is 0. register adds the partition
// to the transaction, and returns its number. Prepare returns false, and changes nothing, if a lock is gone. It may be
// retried.
func (sub Subscription) Prepare(
	ctx context.Context, producer int64, deliveries []Item, register func() (uint64, error),
) (bool, error) {
	s := sub.s
	t, err := s.lead()
	if err != nil {
		return false, err
	}
	found, _ := t.tickets.LoadOrStore(producer, new(ticket))
	number, err := register()
	if err != nil {
		return false, err
	}
	prepare := Prepare{Transaction{producer, number}, deliveries}
	var ev Event = &prepare
	if sub.name != "" {
		ev = &namedPrepare{sub.name, prepare}
	}
	q := t.queueFor(ev)
	if q == nil {
		return false, t.Ended()
	}
	if err := s.checkWritable(ev); err != nil {
		return false, err
	}
	res, err := q.ProposeIf(ctx, encodeEvent(ev), func() error {
		if found.(*ticket).void.Load() {
			return s.errConcurrent()
		}
		return nil
	})
	if err == nil {
		err = s.checkWritable(ev)
	}
	if err == nil && res.Outcomes[0] == Early {
		err = s.errConcurrent()
	}
	return err == nil && res.Outcomes[0] == Done, err
}

func (s *Service) errConcurrent() error {
	return api.Errorf(api.CodeConcurrentTransactions, "%s: an earlier transaction is being ended", s.cfg.Partition.Name())
}

// Resolve applies a marker to the producer's acknowledgements. If there are none it writes nothing, so the caller must
// confirm afterwards that this broker has been the leader throughout.
func (s *Service) Resolve(ctx context.Context, producer int64, number uint64, commit bool) error {
	if producer <= 0 {
		return nil
	}
	var found any
	if t := s.cfg.Machine.leader.Load(); t != nil {
		if found, _ = t.tickets.Load(producer); found != nil {
			found.(*ticket).void.Store(true)
		}
	}
	if found == nil && s.cfg.Machine.err() == nil && !s.cfg.Machine.hasPrepared(producer) {
		return nil
	}
	t, err := s.lead()
	if err != nil {
		return err
	}
	ev := &Resolve{Transaction: Transaction{producer, number}, Commit: commit}
	q := t.queueFor(ev)
	if q == nil {
		return t.Ended()
	}
	done := make(chan *api.Error, 1)
	// The callback also runs if ctx ends first.
	if err := q.Add(encodeEvent(ev), func(_ Result, err *api.Error) {
		if err == nil { // until now, a repeated marker could not tell from the state whether a Prepare is on its way
			t.tickets.CompareAndDelete(producer, found)
		}
		if !commit {
			t.own.forwardSoon() // a postponed rejection may have taken effect; the tender finds those of other groups
		}
		done <- err
	}); err != nil {
		return err
	}
	select {
	case err := <-done:
		if err != nil {
			return err
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// PreparedBefore returns the numbers of the transactions that have been open since before a time, by producer.
func (s *Service) PreparedBefore(before time.Time) map[int64]uint64 {
	numbers := map[int64]uint64{}
	for _, p := range s.cfg.Machine.openTransactions() {
		if _, earlier := numbers[p.Producer]; !earlier && p.since < before.UnixMilli() {
			numbers[p.Producer] = p.Number
		}
	}
	return numbers
}
