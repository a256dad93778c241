package queue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A message is discarded in three steps. It gets a pinned lock that names the reason, its dead letter is stored, and it
// is accepted. Callers wait for the first step only, so queues that dead-letter into each other cannot deadlock. After
// a crash the next leader repeats the second step, which may duplicate the dead letter. A planned change of leader
// waits for the third step: see package moves.

// The reasons of discarded messages, beside ReasonExpired and ReasonDeliveries.
const (
	ReasonRejected = "rejected"
	ReasonLength   = "length" // the queue was over its length limit
)

var discardReasons = map[int64]string{
	pinRejected: ReasonRejected, pinExpired: ReasonExpired, pinLength: ReasonLength, pinDeliveries: ReasonDeliveries,
}

// Discard is Subscription.Discard for the queue's own group.
func (s *Service) Discard(ctx context.Context, deliveries []Item) error {
	return s.Subscription("").Discard(ctx, deliveries)
}

// Discard rejects deliveries. It does not wait for their dead letters. It reads only the Offset and Turn of the items,
// and ignores those that hold no lock. It needs feature.Routing.
func (sub Subscription) Discard(ctx context.Context, deliveries []Item) error {
	g, err := sub.lead()
	if err != nil {
		return err
	}
	ev := &Settle{Group: g.name, Items: make([]Item, len(deliveries))}
	for i, d := range deliveries {
		ev.Items[i] = Item{Offset: d.Offset, Turn: d.Turn, Verb: Extend, Ms: pinRejected, Strict: true}
	}
	_, err = g.t.propose(ctx, ev)
	g.discarded(err)
	return err
}

// discardDead discards the messages that have expired or were delivered too often.
func (g *groupTerm) discardDead(settings *Settings) error {
	var dead []Give
	g.t.s.cfg.Machine.view(g.name, func(g *group, now int64) {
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
		_, err := g.t.propose(g.ctx, &Take{Group: g.name, Give: part})
		g.discarded(err)
		if err != nil {
			return err
		}
	}
	return nil
}

// discarded follows each command that discards messages. A command that has failed may still be applied later.
func (g *groupTerm) discarded(err error) {
	if err != nil {
		g.uncertain.Store(true)
	}
	g.discarding.Store(true)
	g.forwardSoon()
}

func (g *groupTerm) forwardSoon() {
	g.forwarding.Do(func() { _ = g.t.start(g.forward) }) // it fails only if the term is over
	wake.Up(g.discards)
}

// unfitLetters holds the messages whose dead letters have failed with ErrUnfit, for example for lack of a route. They
// are retried together, and do not delay other dead letters.
type unfitLetters struct {
	offsets set[record.Offset]
	pause   time.Duration
	retry   <-chan time.Time // nil unless a retry is scheduled
}

// schedule arranges the next retry, when all other dead letters are stored.
func (u *unfitLetters) schedule() {
	if len(u.offsets) == 0 {
		u.pause = 0
	} else if u.retry == nil {
		u.pause = nextForwardPause(u.pause)
		u.retry = time.After(u.pause)
	}
}

func nextForwardPause(pause time.Duration) time.Duration { return min(2*pause+tendEvery/4, buryAgain) }

// forward writes the dead letters of discarded messages.
func (g *groupTerm) forward() {
	t := g.t
	var unfit unfitLetters
	for pause := time.Duration(0); g.ctx.Err() == nil; {
		if withheld(t.s.cfg.Records()) {
			wake.Pause(g.ctx, withheldPoll)
			continue
		}
		hadUnfit := len(unfit.offsets) > 0
		n, err := g.forwardSome(&unfit.offsets)
		if errors.Is(err, moves.ErrInterrupted) {
			continue // the next round waits at the gate
		}
		t.stalls.explain(g.name, err)
		if err == nil && len(unfit.offsets) == 0 {
			t.stalls.end(g.name)
		}
		reported := hadUnfit && errors.Is(err, ErrUnfit)
		ended := g.ctx.Err() != nil || t.Over()
		if err != nil && !ended && !reported {
			t.s.cfg.Logger.Warn("could not write dead letters; will retry",
				"partition", t.s.cfg.Partition.Name(), "subscription", g.name, "deliveries_blocked", g.crowded(),
				"error", err)
		}
		if n == 0 && err != nil {
			pause = nextForwardPause(pause)
			g.pauseForwarding(pause)
			continue
		}
		pause = 0
		if n > 0 {
			wake.Up(g.discards)
		}
		if n < giveAtOnce {
			unfit.schedule()
		}
		var recheck <-chan time.Time
		if g.uncertain.Load() {
			recheck = time.After(tendEvery)
		}
		select {
		case <-g.discards:
		case <-recheck:
		case <-unfit.retry:
			unfit = unfitLetters{pause: unfit.pause}
		case <-g.ctx.Done():
		}
	}
}

// pauseForwarding waits after a failure. If the settings were unconfirmed, their confirmation ends the pause, because
// this broker is then in contact with the cluster again.
func (g *groupTerm) pauseForwarding(pause time.Duration) {
	if g.t.knowsRoute(g.name) {
		wake.Pause(g.ctx, pause)
		return
	}
	for ; pause > 0 && g.ctx.Err() == nil; pause -= tendEvery / 4 {
		wake.Pause(g.ctx, tendEvery/4)
		if g.t.knowsRoute(g.name) {
			return
		}
	}
}

// forwardSome returns how many messages have left the queue or were added to unfit, and why any could not leave.
func (g *groupTerm) forwardSome(unfit *set[record.Offset]) (int, error) {
	t := g.t
	var list []Settlement
	due := func(m *message) bool { return m.discarded() && !(*unfit)[m.offset] }
	for _, m := range t.pinnedMessages(g.name, due, giveAtOnce) {
		list = append(list, Settlement{
			Item: Item{Offset: m.offset, Turn: m.turn, Verb: Accept}, Reject: true, Reason: discardReasons[m.free],
		})
	}
	if len(list) == 0 {
		return 0, nil
	}
	t.stalls.begin(g.name)
	if err := t.confirmRoute(g.ctx, g.name); err != nil {
		return 0, err
	}
	end, err := t.s.gate.Begin(g.ctx)
	if err != nil {
		return 0, err
	}
	defer end()
	if t.Over() {
		return 0, t.Ended()
	}
	settings, unfitBefore := g.settings(), len(*unfit)
	done, errs := &Settle{Group: g.name}, t.bury(g.ctx, g.name, settings, list, 0, g.moveOf(list))
	for i, err := range errs {
		if err == nil {
			done.Items = append(done.Items, list[i].Item)
		} else if errors.Is(err, ErrUnfit) {
			unfit.add(list[i].Offset)
		}
	}
	if len(done.Items) > 0 {
		if _, err := t.propose(g.ctx, done); err != nil {
			return 0, err
		}
	}
	if !settings.buries() {
		g.reportDropped(list)
	}
	return len(done.Items) + len(*unfit) - unfitBefore, cmp.Or(failure(errs), cmp.Or(errs...))
}

// reportDropped logs that a delivery limit has dropped messages, which may happen by default. It logs once a minute.
func (g *groupTerm) reportDropped(list []Settlement) {
	i := slices.IndexFunc(list, func(s Settlement) bool { return s.Reason == ReasonDeliveries })
	if i < 0 || time.Since(g.dropReported) < time.Minute {
		return
	}
	g.dropReported = time.Now()
	g.t.s.cfg.Logger.Warn("dropped a message at its delivery limit; set a dead-letter exchange to keep such messages",
		"partition", g.t.s.cfg.Partition.Name(), "subscription", g.name, "offset", list[i].Offset)
}
