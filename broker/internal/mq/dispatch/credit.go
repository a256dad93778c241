package dispatch

import (
	"math"
	"slices"
)

// Credit is a running total, so a grant that crosses deliveries on the link, or is repeated to a new home, is exact.

// flow is the credit and the drain of a consumer, as its proxy reports them to the home.
type flow struct {
	sent, limit uint64 // deliveries so far, and how many a Pull consumer may get
	drain       uint64 // the number of the drain in progress, or 0
}

// puller is a consumer's credit at its proxy.
type puller struct {
	flow
	drains   int      // the number of the last drain
	bounced  uint64   // deliveries that were returned for lack of memory, and use no credit
	deferred *int64   // an Allow that waits for the end of the drain
	drained  []func() // the callbacks of Drain
}

// Allow implements mq.Consumer.
func (c *consumer) Allow(total int64) {
	if m := c.unlessMerged(func() { c.allowNext(total) }); m != nil {
		m.allow(total)
	}
}

// allowNext is allow, but waits for the end of a drain.
func (c *consumer) allowNext(total int64) {
	if c.drain != 0 {
		c.deferred = new(total)
	} else {
		c.allow(total)
	}
}

func (c *consumer) allow(total int64) { c.setLimit(uint64(max(total, 0)) + c.bounced) }

func (c *consumer) setLimit(limit uint64) {
	if c.info.Pull {
		c.limit = limit
		c.p.send(frame{kind: kindAllow, consumer: c.id, number: limit})
	}
}

// bounce restores the credit of deliveries that did not reach the receiver.
func (c *consumer) bounce(n int) {
	c.bounced += uint64(n)
	c.setLimit(c.limit + uint64(n))
	if c.drain != 0 {
		c.sendDrain()
	}
}

// Drain implements mq.Consumer. A second call restarts the drain, with the credit that was granted in between.
func (c *consumer) Drain(done func()) {
	if m := c.unlessMerged(func() { c.beginDrain(done) }); m != nil {
		m.drain(done)
	}
}

func (c *consumer) beginDrain(done func()) {
	c.drained = append(c.drained, done)
	if c.phase == ended {
		c.p.d.spawn(func() { c.p.notifying(c.endDrain) })
		return
	}
	c.allowDeferred()
	c.sendDrain()
}

// sendDrain repeats the limit, because the home may just have ended the previous drain and dropped the credit.
func (c *consumer) sendDrain() {
	c.drains = c.drains%math.MaxInt32 + 1
	c.drain = uint64(c.drains)
	c.p.send(frame{kind: kindDrain, consumer: c.id, number: c.limit, window: c.drains})
}

func (c *consumer) endDrain() {
	c.p.calls = append(c.p.calls, c.drained...)
	c.drain, c.drained, c.limit = 0, nil, c.sent
	c.allowDeferred()
}

func (c *consumer) allowDeferred() {
	if c.deferred != nil {
		c.allow(*c.deferred)
		c.deferred = nil
	}
}

// drainer is a drain at the home. It ends when its member has no credit, or a Take that began after it finds nothing.
type drainer struct {
	*member
	number uint64
}

func (h *home) beginDrain(m *member, number uint64) {
	m.drain = number
	if number != 0 {
		h.drains = append(h.drains, drainer{m, number})
	}
}

func (h *home) endDrain(d drainer) {
	if d.drain == d.number && d.phase == consuming {
		d.drain, d.limit = 0, d.sent
		d.send(frame{kind: kindDrained, number: d.number})
		h.refresh(d.member)
	}
}

// checkDrains ends the drains that need no Take.
func (h *home) checkDrains() {
	h.drains = slices.DeleteFunc(h.drains, func(d drainer) bool {
		if d.credit() <= 0 || h.standsBy(d.member) {
			h.endDrain(d)
		}
		return d.drain != d.number || d.phase == ended
	})
}

// readyDrains lists the drains that an empty Take would end.
func (h *home) readyDrains() (list []drainer) {
	if len(h.unclaimed) > 0 || h.selective() && h.recovering() {
		return nil
	}
	for _, d := range h.drains {
		if d.index >= 0 && d.drain == d.number {
			list = append(list, d)
		}
	}
	return list
}
