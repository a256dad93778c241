package queue

// AMQP and JMS consumers hold messages under pinned locks, and one without a prefetch limit holds all that it gets.
// Settings.HeldMax of those messages do not count against openMax. So such a consumer leaves the other consumers and
// the delayed messages their usual room. The locks are still charged to the MemoryPool, and under pressure all count.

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
	if settings.Order || settings.pressure > WithinShare {
		return g.openCount()
	}
	return g.openCount() - min(g.held, settings.HeldMax)
}
