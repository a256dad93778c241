package queue

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
)

// A message is discarded in three steps. It gets a pinned lock that names the reason, its dead letter is stored, and it
// is accepted. Callers wait for the first step only, so queues that dead-letter into each other cannot deadlock. After
// a crash the next leader repeats the second step, which may duplicate the dead letter.

// The reasons of discarded messages, beside ReasonExpired and ReasonDeliveries.
const (
	ReasonRejected = "rejected"
	ReasonLength   = "length" // the queue was over its length limit
)

var discardReasons = map[int64]string{
	pinRejected: ReasonRejected, pinExpired: ReasonExpired, pinLength: ReasonLength, pinDeliveries: ReasonDeliveries,
}

// Discard rejects deliveries of the queue's own group. It does not wait for their dead letters. It reads only the
// Offset and Turn of the items, and ignores those that hold no lock. It needs feature.Routing.
func (s *Service) Discard(ctx context.Context, deliveries []Item) error {
	t, err := s.lead()
	if err != nil {
		return err
	}
	ev := &Settle{Items: make([]Item, len(deliveries))}
	for i, d := range deliveries {
		ev.Items[i] = Item{Offset: d.Offset, Turn: d.Turn, Verb: Extend, Ms: pinRejected, Strict: true}
	}
	_, err = t.propose(ctx, ev)
	t.discarded(err)
	return err
}

// discardDead discards the messages that have expired or were delivered too often.
func (t *term) discardDead(settings *Settings) error {
	var dead []Give
	t.s.cfg.Machine.view("", func(g *group, now int64) {
		g.free(now, func(m *message) bool {
			if settings.exhausted(m) {
				dead = append(dead, Give{Offset: m.offset, LockMs: pinDeliveries})
			} else if settings.expired(m, now) {
				dead = append(dead, Give{Offset: m.offset, LockMs: pinExpired})
			}
			return true
		})
	})
	slices.SortFunc(dead, func(a, b Give) int { return cmp.Compare(a.Offset, b.Offset) })
	for part := range slices.Chunk(dead, giveAtOnce) {
		_, err := t.propose(t.Context(), &Take{Give: part})
		if t.discarded(err); err != nil {
			return err
		}
	}
	return nil
}

// discarded follows each command that discards messages. A command that has failed may still be applied later.
func (t *term) discarded(err error) {
	if err != nil {
		t.uncertain.Store(true)
	}
	t.forwardSoon()
}

func (t *term) forwardSoon() {
	t.forwarding.Do(func() { _ = t.start(t.forward) }) // it fails only if the term is over
	wake.Up(t.discards)
}

// forward writes the dead letters of discarded messages until the term ends.
func (t *term) forward() {
	for pause := time.Duration(0); t.Context().Err() == nil; {
		n, err := t.forwardSome()
		if err != nil && !t.Over() {
			t.s.cfg.Logger.Warn("could not write dead letters; will retry",
				"partition", t.s.cfg.Partition.Name(), "error", err)
		}
		var retry <-chan time.Time
		switch {
		case n > 0:
			pause = 0
			continue
		case err != nil:
			pause = min(2*pause+tendEvery/4, buryAgain)
			wake.Pause(t.Context(), pause)
			continue
		case t.uncertain.Load():
			retry = time.After(tendEvery)
		}
		select {
		case <-t.discards:
		case <-retry:
		case <-t.Context().Done():
		}
	}
}

// forwardSome returns how many messages have left the queue, and why others could not.
func (t *term) forwardSome() (int, error) {
	var list []Settlement
	for _, m := range t.pinnedMessages(true, giveAtOnce) {
		list = append(list, Settlement{
			Item: Item{Offset: m.offset, Turn: m.turn, Verb: Accept}, Reject: true, Reason: discardReasons[m.free],
		})
	}
	if len(list) == 0 {
		return 0, nil
	}
	if err := t.confirm(t.Context()); err != nil {
		return 0, err
	}
	done, errs := new(Settle), t.bury(t.Context(), "", t.s.cfg.Settings(""), list, 0)
	for i, err := range errs {
		if err == nil {
			done.Items = append(done.Items, list[i].Item)
		}
	}
	if len(done.Items) > 0 {
		if _, err := t.propose(t.Context(), done); err != nil {
			return 0, err
		}
	}
	return len(done.Items), cmp.Or(errs...)
}
