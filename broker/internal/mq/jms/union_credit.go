package jms

import "math"

// Each member of a union gets all the credit that the client has left, since any of them may have the next message. A
// member returns what arrives after the others have used that credit. It then returns all further deliveries until its
// queue has confirmed that none is in flight, so that no message overtakes a returned one. The writer does all this.

// limited reports whether the members share a limit on their deliveries.
func (u *union) limited() bool {
	k := u.consumer
	return k.Pull || k.Prefetch > 0 && !k.AutoAck && !k.Browse
}

// room is the number of messages that a limited union may still deliver.
func (u *union) room() int64 {
	k := u.consumer
	allowed := u.settled.Load() + u.prefetch.Load()
	if k.Pull {
		allowed = k.allowed.Load()
	}
	return min(max(allowed-k.delivered, 0), math.MaxInt32)
}

// advance passes the credit on, and begins the drains that can begin.
func (u *union) advance() {
	k := u.consumer
	var members []*Consumer
	k.conn.locked(func() { members = u.members })
	returning := false
	u.browsing = nil
	for _, m := range members {
		switch total := m.delivered + m.returned + u.room(); {
		case m.browser != nil:
			u.advanceBrowser(m)
		case m.returning:
			returning = true
		case m.Pull && total != m.allowed.Load():
			m.allowed.Store(total)
			m.source.Allow(total)
		}
	}
	if k.Browse && u.exhausted == len(members) {
		u.end(nil)
	}
	if !returning && len(u.drains) > 0 {
		u.drain(members, u.drains)
		u.drains = nil
	}
}

// advanceBrowser lets the members list their queues one after the other.
func (u *union) advanceBrowser(m *Consumer) {
	if u.browsing == nil && !m.browser.finished {
		u.browsing = m
	}
	if u.browsing == m || len(m.browser.drains) > 0 {
		m.conn.locked(m.schedule)
	}
}

func (u *union) drain(members []*Consumer, done []func()) {
	k, waiting := u.consumer, len(members)+1
	count := func() {
		waiting--
		if waiting > 0 {
			return
		}
		k.allowed.Store(k.delivered)
		for _, m := range members {
			m.allowed.Store(-1) // the drain has dropped its credit
		}
		for _, f := range done {
			f()
		}
		k.conn.locked(k.schedule)
	}
	for _, m := range members {
		if m.browser != nil {
			m.Drain(count)
		} else { // the member may be closed before its queue answers
			m.source.Drain(func() { m.afterEvents(count) })
		}
	}
	count()
}

// afterEvents calls done in order with the deliveries of a member, or at once if the member has been closed.
func (k *Consumer) afterEvents(done func()) {
	queued := k.enqueue(event{call: done, needed: true})
	if !queued {
		k.parent.consumer.enqueue(event{call: done})
	}
}

// afterDeliveries lets the union adjust the credit of all members.
func (k *Consumer) afterDeliveries(returned int) {
	parent := k.parent.consumer
	k.conn.locked(parent.schedule)
	if returned == 0 || k.returning {
		return
	}
	k.returning = true
	k.source.Allow(0)
	k.source.Drain(func() {
		k.afterEvents(func() {
			k.returning = false
			k.allowed.Store(-1)
			k.conn.locked(parent.schedule)
		})
	})
}
