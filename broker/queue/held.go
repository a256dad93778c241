package queue

// AMQP and JMS consumers hold messages under pinned locks, and one without a prefetch limit holds all that it gets.
// While the MemoryPool can lend memory, the held messages beyond heldCounted are exempt from openMax. They stay exempt
// when they are requeued, until they are settled. So such a consumer leaves the usual room to new messages, also after
// it has gone. The exemption is no part of the state: each replica keeps its own, and only the leader's is used.

const (
	// heldCounted is the largest prefetch count.
	heldCounted = 65535
	// exemptMax bounds the size of a checkpoint.
	exemptMax = 1 << 20
	// lendingShare divides the MemoryPool's limit. Beyond the result it lends nothing, so lending causes no pressure.
	lendingShare = 4
)

func (a *Account) mayLend() bool {
	return a == nil || a.pool.used.Load() < a.pool.limit/lendingShare && a.Pressure() == WithinShare
}

// MayHoldMore reports whether a consumer without a prefetch limit may hold more than the largest prefetch count. With
// keys, priorities or a length limit it may not, because each delivery would look at all of its messages once they are
// requeued.
func (sub Subscription) MayHoldMore() bool {
	settings := sub.s.cfg.Settings(sub.name)
	looksAtAll := settings.Order || settings.Priorities || settings.policy.limited()
	return settings.HoldMore && !looksAtAll && sub.s.cfg.Account.mayLend()
}

// exemption is a number of open messages.
type exemption struct {
	messages int
	known    bool // false in a group that has applied no event since its checkpoint
}

// exempt brings the group's exemption up to date.
func (g *group) exempt(mayLend bool) exemption {
	messages, most := g.exemption.messages, min(max(g.openCount()-heldCounted, 0), exemptMax)
	if !g.exemption.known && g.openCount() > openMax {
		messages = most
	}
	if mayLend || !g.exemption.known {
		messages = max(messages, g.held-heldCounted)
	}
	return exemption{min(messages, most), true}
}

// heldBy is 1 if a consumer has a message under a pinned lock, and otherwise 0. group.held is its sum.
func heldBy(m *message) int {
	if m.locked && m.free == pinHeld {
		return 1
	}
	return 0
}

// held is heldBy for each message of the span.
func (s *span) held() int { return heldBy(&message{locked: true, free: s.free}) }

// counted is the number of open messages that count against openMax. In a queue with an order all do, because each
// receive there looks at all keys.
func (g *group) counted(settings *Settings) int {
	if !settings.HoldMore || settings.Order || settings.pressure > WithinShare {
		return g.openCount()
	}
	exempt := g.exempt(false).messages
	if settings.Fair { // its limit is above openMax, so only pinned locks show an exemption
		exempt = min(exempt, max(g.held-heldCounted, 0))
	}
	return g.openCount() - exempt
}
