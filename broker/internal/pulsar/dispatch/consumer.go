package dispatch

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// chunkPause delays the redelivery of chunks that a consumer names. When Java's client has sent a chunked message to
// the dead-letter topic, it asks for the chunks again, and acknowledges the message up to 100 ms later. If the chunks
// were delivered before that acknowledgement took effect, the client would send the message there a second time.
// The chunks keep their place in their queue, so what follows them waits too.
const chunkPause = 300 * time.Millisecond

// consumer implements pulsar.Consumer. The subscription's lock guards it.
type consumer struct {
	sub    *subscription
	req    pulsar.SubscribeRequest
	number uint64
	since  time.Time
	news   chan struct{} // wakes Next

	permits  int64 // negative after a batch that was larger
	epoch    uint64
	served   uint64 // subscription.sequence at its last entry
	waiting  *items // entries that only this consumer may get
	outbox   outbox
	counters pulsar.Counters
	meter    rate.Meter

	sending     []*window // those of the last result of Next
	reservation reservation

	announce bool // Next must report whether the consumer is active
	idle     bool // Next waits
	starved  bool // the dispatcher waits for Next
	closed   bool
}

// outbox is what the next call of Next returns.
type outbox struct {
	entries  []pulsar.Entry
	messages int64
	bytes    int
	round    uint64 // subscription.rounds at the last entry
	// An entry keeps its whole window in memory. before is the memory without the last window.
	windows        []*window
	memory, before int64
}

func (c *consumer) ordered() bool { return c.req.Type == pulsar.KeyShared && !c.req.OutOfOrder }

func (c *consumer) blocked() bool { return c.sub.shared() && c.counters.Unacked >= unackedMax }

// available reports whether the consumer can take an entry. Beyond the broker's budget, only idle consumers can.
func (c *consumer) available() bool {
	if c.permits <= 0 || c.blocked() {
		return false
	}
	room := c.outbox.before < outboxBytes
	if c.sub.leader.service.tight() || c.reservation == reserving {
		room = c.mayExceedBudget()
	}
	c.starved = c.starved || !room
	return room
}

// send puts an entry into the outbox, and returns the permits that it has used.
func (c *consumer) send(w *window, e pulsar.Entry, redeliveries uint32) (messages int64) {
	s, o := c.sub, &c.outbox
	messages, e.AckSet = c.pending(&e)
	e.Redeliveries = redeliveries
	if len(o.windows) == 0 || o.windows[len(o.windows)-1] != w {
		o.windows, o.before, o.memory = append(o.windows, w), o.memory, o.memory+w.memory
		s.leader.service.hold(w)
		o.entries = slices.Grow(o.entries, int(min(max(c.permits, 0), int64(len(w.after(e.ID))/len(s.consumers)))))
		wake.Up(c.news)
	}
	o.entries, o.messages, o.bytes = append(o.entries, e), o.messages+messages, o.bytes+sizeOf(e.Records)
	o.round = s.rounds
	s.sequence++
	c.permits, c.served = c.permits-messages, s.sequence
	return messages
}

func (c *consumer) takeOutbox() (o outbox) {
	o, c.outbox = c.outbox, outbox{}
	return o
}

// recall empties the outbox. The client has not seen its entries, and so keeps the permits.
func (c *consumer) recall() {
	o := c.takeOutbox()
	c.permits += o.messages
	c.sub.leader.service.drop(o.windows...)
}

// setSending replaces the windows that the front end has.
func (c *consumer) setSending(windows []*window) {
	c.sub.leader.service.drop(c.sending...)
	c.sending = windows
}

func (c *consumer) Next(ctx context.Context) (pulsar.Delivery, error) {
	for {
		if d, err := c.poll(); err != nil || d.ActiveChanged || len(d.Entries) > 0 {
			return d, err
		}
		if err := c.followReservation(ctx); err != nil {
			return pulsar.Delivery{}, err
		}
		select {
		case <-c.news:
		case <-c.sub.leader.Done():
			return pulsar.Delivery{}, pulsar.ErrClosed
		case <-ctx.Done():
			return pulsar.Delivery{}, ctx.Err()
		}
	}
}

func (c *consumer) poll() (pulsar.Delivery, error) {
	s := c.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.closed {
		return pulsar.Delivery{}, pulsar.ErrClosed
	}
	o := c.takeOutbox()
	c.setSending(o.windows)
	if len(o.entries) > 0 || c.announce {
		c.reservation = unreserved
	}
	d := pulsar.Delivery{ActiveChanged: c.announce, Active: s.active == c, Entries: o.entries, Epoch: c.epoch,
		Bytes: o.bytes, Memory: int(o.memory)}
	if c.starved {
		wake.Up(s.news)
	}
	c.announce, c.starved, c.idle = false, false, len(o.entries) == 0
	if !c.idle {
		c.countDelivered(&o)
	}
	return d, nil
}

func (c *consumer) Flow(permits uint32) {
	c.sub.locked(func() {
		if c.permits <= 0 {
			wake.Up(c.sub.news)
		}
		c.permits = min(c.permits+int64(permits), math.MaxUint32)
	})
}

func (c *consumer) Spend(permits int) { c.sub.locked(func() { c.permits -= int64(permits) }) }

// Redeliver keeps the order of an Exclusive or Failover subscription by starting again, whatever is listed.
func (c *consumer) Redeliver(entries []record.Offset, epoch uint64) {
	s := c.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	defer wake.Up(s.news)
	c.epoch = max(c.epoch, epoch)
	if c == s.active {
		s.rewind()
	}
	if c.closed || !s.shared() {
		return
	}
	var returned []*item
	take := func(it *item) bool {
		if it != nil && it.owner == c {
			s.release(it)
			returned = append(returned, it)
		}
		return true
	}
	if len(entries) == 0 {
		c.recall()
		s.open.Ascend(take)
	}
	for _, id := range entries {
		it, _ := s.open.Get(pivot(id))
		take(it)
	}
	for _, it := range returned {
		it.redeliveries++
		c.count(rate.Redelivered, it.messages)
		if it.chunk != 0 && len(entries) > 0 {
			it.paused, s.resumeMs = true, time.Now().Add(chunkPause).UnixMilli()
		}
		s.enqueue(it)
	}
}

func (c *consumer) Seek(ctx context.Context, to pulsar.Position) error {
	return c.sub.leader.alter(ctx, pulsar.AlterRequest{Ref: c.req.Ref, Action: pulsar.Reset, To: to}, c)
}

func (c *consumer) Unsubscribe(ctx context.Context, force bool) error {
	return c.sub.leader.alter(ctx, pulsar.AlterRequest{Ref: c.req.Ref, Action: pulsar.Delete, Force: force}, c)
}

func (c *consumer) LastID(ctx context.Context) (pulsar.LastID, error) {
	s := c.sub
	if err := s.leader.confirm(ctx); err != nil {
		return pulsar.LastID{}, err
	}
	last, err := c.lastID(ctx)
	s.locked(func() { last.MarkDelete = s.markDelete(last) })
	return last, err
}

func (c *consumer) Close() {
	s := c.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	c.setSending(nil)
	if !c.closed {
		c.end()
		s.consumers = slices.DeleteFunc(s.consumers, func(other *consumer) bool { return other == c })
		s.rebalance()
	}
}

func (c *consumer) end() {
	c.closed = true
	c.recall()
	wake.Up(c.news)
}

func (c *consumer) isClosed() (closed bool) {
	c.sub.locked(func() { closed = c.closed })
	return closed
}
