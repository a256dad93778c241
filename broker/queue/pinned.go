package queue

import (
	"context"
	"slices"
	"time"
)

// A pinned lock never expires. Its length is one of the values below, and the state stores that value as the lock's
// end, in the year 2255. A new leader can therefore tell why a message is locked. Pinned locks need feature.Routing.
//
// The values, as stored: never renumber.
const (
	pinHeld int64 = 9_000_000_000_000 + iota // a consumer has the message

	// The message is discarded: it is never delivered again, and waits only for its dead letter. See discard.go.
	pinRejected
	pinExpired
	pinLength
	pinDeliveries
)

// UntilSettled is the TakeRequest.Lock for a lock that does not expire. A message that is released from such a lock
// keeps its place in the queue. The caller must settle the locks of earlier leaders too: see Adopt.
const UntilSettled = time.Duration(pinHeld) * time.Millisecond

func pinned(ms int64) bool { return ms >= pinHeld && ms <= pinDeliveries }

// lockEnd is when a lock that begins at a time expires, in Unix ms.
func lockEnd(at, ms int64) int64 {
	if pinned(ms) {
		return ms
	}
	return later(at, ms)
}

func (m *message) pinned() bool    { return m.locked && pinned(m.free) }
func (m *message) discarded() bool { return m.pinned() && m.free != pinHeld }

// Adopt is Subscription.Adopt for the queue's own group.
func (s *Service) Adopt(ctx context.Context) (term context.Context, held []Item, err error) {
	return s.Subscription("").Adopt(ctx)
}

// Adopt lists the messages that are locked UntilSettled, by offset. The caller becomes responsible for them. The
// context that it returns ends with this leader's term, or when the group is removed.
func (sub Subscription) Adopt(ctx context.Context) (term context.Context, held []Item, err error) {
	g, err := sub.lead()
	if err != nil {
		return nil, nil, err
	}
	if g.adopted.Load() { // an earlier caller may have left stock, or a Take that is not applied yet
		if err := g.t.desk(g.name).expectNobody(ctx); err != nil {
			return nil, nil, err
		}
		if _, err := g.t.propose(ctx, &Take{Group: g.name}); err != nil {
			return nil, nil, err
		}
	}
	for _, m := range g.t.pinnedMessages(g.name, func(m *message) bool { return !m.discarded() }, unlimited) {
		held = append(held, Item{Offset: m.offset, Turn: m.turn})
	}
	g.adopted.Store(true)
	return g.ctx, held, nil
}

// pinnedMessages returns the first messages with a pinned lock that a function selects.
func (t *term) pinnedMessages(name string, selected func(*message) bool, most int) (out []message) {
	t.s.cfg.Machine.view(name, func(g *group, _ int64) {
		var found []*message
		for _, m := range g.due {
			if m.pinned() && selected(m) {
				found = append(found, m)
			}
		}
		slices.SortFunc(found, inLog)
		for _, m := range found[:min(len(found), most)] {
			out = append(out, *m)
		}
	})
	return out
}
