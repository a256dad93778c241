package dispatch

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A window counts in Service.outboxes while a dispatcher, an outbox or a front end has it. When stalled clients have
// used up that budget, dispatchers read little and keep nothing large, and only consumers that wait in Next get
// entries. For a large window, such a consumer first enters the gate of its front end, and the window is read again.

const (
	// tightReadBytes is the size of a read while the budget is used up. A read returns at least one batch.
	tightReadBytes = 4 << 10
	// readsMax limits the reads whose windows are not counted yet. A read gives up its place after slowRead, because
	// it may be waiting for the object store.
	readsMax = 8
	slowRead = time.Second
)

var errNoMemory = api.Errorf(api.CodeThrottled, "the broker is temporarily short of memory for large messages")

// reservation is the state of a consumer at the gate of its front end.
type reservation uint8

const (
	unreserved reservation = iota
	reserving
	reserved
)

func (s *Service) tight() bool { return s.outboxes.Load() >= s.outboxesLimit() }

func (w *window) large() bool { return w != nil && w.memory > pulsar.SmallDelivery }

// hold adds a user of a window, which may be nil.
func (s *Service) hold(w *window) {
	if w == nil {
		return
	}
	if users := w.users.Add(1); users == 1 {
		s.outboxes.Add(w.memory)
	}
}

// drop undoes hold.
func (s *Service) drop(windows ...*window) {
	for _, w := range windows {
		if w == nil {
			continue
		}
		if users := w.users.Add(-1); users == 0 {
			s.outboxes.Add(-w.memory)
		}
	}
}

// readHeld is read for a dispatcher, which must drop the window. It first tries sparse, unless that is nil.
func (l *leader) readHeld(
	ctx context.Context, from record.Offset, maxBytes int, sparse func(maxBytes int) *window,
) (w *window, err error) {
	s := l.service
	if s.reads != nil && from < l.log.Offsets().Stable {
		select {
		case s.reads <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		leave := sync.OnceFunc(func() { <-s.reads })
		defer leave()
		defer time.AfterFunc(slowRead, leave).Stop()
	}
	if s.tight() {
		maxBytes = tightReadBytes
	}
	if sparse != nil {
		w = sparse(maxBytes)
	}
	if !w.covers(from) {
		w, err = l.read(ctx, from, maxBytes)
	}
	s.hold(w)
	return w, err
}

// mayExceedBudget reports whether the consumer can take an entry of this round although the budget is used up. It has
// Next reserve memory if only that is missing.
func (c *consumer) mayExceedBudget() bool {
	switch {
	case !c.idle || c.outbox.before > 0:
		return false
	case len(c.outbox.entries) > 0 && c.outbox.round != c.sub.rounds: // a reservation is for one window
		return false
	case c.reservation == unreserved && c.sub.largeRound:
		c.reservation = reserving
		wake.Up(c.news)
	}
	return c.reservation != reserving
}

// followReservation enters or leaves the gate, as the dispatcher has decided.
func (c *consumer) followReservation(ctx context.Context) error {
	var state reservation
	c.sub.locked(func() { state = c.reservation })
	switch gate := memlimit.GateOf(ctx); state {
	case unreserved:
		gate.Leave(0)
	case reserving:
		entered := gate.Enter(ctx, memlimit.WaitMax)
		if !entered {
			return errNoMemory
		}
		c.sub.locked(func() { c.reservation = reserved })
		wake.Up(c.sub.news)
	}
	return nil
}

// endReservations frees the memory of the consumers that the dispatcher has no entries for.
func (s *subscription) endReservations() {
	for _, c := range s.consumers {
		if c.reservation == reserved && len(c.outbox.entries) == 0 {
			c.reservation = unreserved
			wake.Up(c.news)
		}
	}
}
