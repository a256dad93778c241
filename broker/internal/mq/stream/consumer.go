package stream

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// prefetchMax limits the unsettled messages of a consumer.
	prefetchMax = 65535
	// pollWait is the longest wait of one fetch, and retryPause follows one that has not advanced.
	pollWait   = 10 * time.Second
	retryPause = 100 * time.Millisecond
)

// consumer implements mq.Consumer. Its goroutine makes all calls of the receiver, and holds no lock during them.
type consumer struct {
	service  *Service
	queue    *mq.Queue
	owner    mq.Owner
	receiver mq.Receiver
	reserved int     // bytes of the connection's account
	cursor   *cursor // belongs to the goroutine
	meter    *rate.Meter

	reserve    mq.Reserve         // may be nil
	unreserve  context.CancelFunc // belongs to the goroutine; nil without a reservation
	restricted bool               // belongs to the goroutine: tightUnsettled applies, and nothing reports the end of that
	extra      int                // belongs to the goroutine: what it may have beyond tightUnsettled

	ctx     context.Context
	stop    context.CancelCauseFunc // the receiver is told a cause that is a refusal
	done    chan struct{}           // closed when the goroutine has ended
	changed chan struct{}           // wakes the goroutine

	mu                 sync.Mutex
	info               mq.ConsumerInfo
	unsettled          int
	unwritten          mq.Unwritten
	delivered, allowed int64
	returned           []mq.Token
	sent               map[int32]offsetRange // by partition, for traces
	drains             []func()
	afterDrain         *int64             // the total of an Allow during a drain
	interrupt          context.CancelFunc // ends the current fetch
	partitions         int                // that the current fetch knows
	ended, released    bool
}

func newConsumer(s *Service, cursor *cursor, req mq.Consume) *consumer {
	reserved := consumerBytes + len(cursor.positions)*partitionBytes + 4*len(req.Selector) +
		len(cursor.options.Filter)*mq.MaxName
	req.Active = true
	return &consumer{service: s, queue: cursor.queue, owner: req.Owner, receiver: req.Receiver, reserved: reserved,
		cursor: cursor, info: req.ConsumerInfo, done: make(chan struct{}), changed: make(chan struct{}, 1),
		interrupt: func() {}, reserve: req.Reserve}
}

func (c *consumer) run() {
	err := c.service.route.Contain("stream consumers", func() {
		c.checkTopic()
		for c.ctx.Err() == nil {
			c.step()
		}
	})
	if err != nil {
		c.stop(mq.Refuse(mq.NotFound, "the broker has failed to read the stream"))
	}
	c.cursor.discard()
	c.update(func() {
		c.ended = true
		c.addUnsettled(-c.unsettled)
	})
	c.endDrain()
	close(c.done)
	if cause, ok := errors.AsType[*mq.Error](context.Cause(c.ctx)); ok {
		c.receiver.Cancelled(cause.Text)
	}
	c.Written(0)
}

// step delivers, fetches or waits once.
func (c *consumer) step() {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	list, credit, room, draining := c.plan(cancel)
	if len(list) == 0 && room > 0 {
		c.endReservation()
	}
	switch {
	case len(list) > 0:
		mq.CountDeliveries(c.meter, rate.Delivered, list)
		c.receiver.Deliver(c, list)
	case draining && credit == 0:
		c.endDrain()
	case credit == 0 || room <= 0:
		c.idle()
	default:
		c.fetch(ctx, credit, draining)
	}
}

// plan returns the messages to deliver now, and the credit and the room in bytes that there were before them.
func (c *consumer) plan(interrupt context.CancelFunc) (list []mq.Delivery, credit, room int, draining bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.interrupt = interrupt
	if len(c.returned) > 0 {
		c.cursor.repeat(c.returned)
		c.returned = nil
	}
	credit, room = c.credit(), c.service.memory.window()-c.unwritten.Memory
	if c.released {
		return nil, 0, 0, false
	}
	list, size := c.cursor.take(credit, room)
	c.noteSent(list)
	c.addUnsettled(len(list))
	c.delivered += int64(len(list))
	c.service.memory.used.Add(int64(c.unwritten.Add(len(list), size)))
	return list, credit, room, len(c.drains) > 0
}

func (c *consumer) addUnsettled(n int) {
	c.unsettled += n
	c.service.memory.unsettled.Add(int64(n))
}

// awaitReservation gets the memory for the message that the last fetch had to leave.
func (c *consumer) awaitReservation() {
	var ctx context.Context
	ctx, c.unreserve = context.WithCancel(c.ctx)
	reserved := c.reserve(ctx, c.cursor.lacked)
	if reserved {
		c.cursor.reserved = c.cursor.lacked
	} else {
		c.stop(nil) // the connection has ended
	}
}

// endReservation is called when the consumer's window is open. A message that has lost its credit is read again.
func (c *consumer) endReservation() {
	if c.unreserve != nil {
		c.cursor.discard()
		c.unreserve()
		c.unreserve, c.cursor.reserved = nil, 0
	}
}

func (c *consumer) credit() int {
	limit := prefetchMax
	if c.info.Prefetch > 0 {
		limit = min(c.info.Prefetch, prefetchMax)
	}
	c.restricted = c.reserve != nil && limit > tightUnsettled && c.service.memory.tooManyUnsettled()
	if c.restricted {
		limit = min(limit, tightUnsettled+c.extra)
	} else {
		c.extra = 0
	}
	credit := int64(limit - c.unsettled)
	if c.info.Pull {
		credit = min(credit, c.allowed-c.delivered)
	}
	return int(max(credit, 0))
}

// idle waits for credit or room.
func (c *consumer) idle() {
	var stale <-chan time.Time
	if len(c.cursor.ahead) > 0 || c.restricted {
		stale = time.After(aheadLifetime)
	}
	select {
	case <-c.changed:
	case <-c.ctx.Done():
	case <-stale:
		c.extend()
		c.cursor.discard()
	}
}

// extend lets a restricted consumer go on slowly, because its client may acknowledge only in larger batches.
func (c *consumer) extend() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.restricted && c.unwritten.Size == 0 {
		c.extra = max(c.extra, c.unsettled)
	}
}

func (c *consumer) fetch(ctx context.Context, credit int, draining bool) {
	t := c.service.topicOf(c.queue)
	if t == nil {
		c.stop(errNoStream(c.queue.Name))
		return
	}
	c.mu.Lock()
	c.partitions = len(t.Partitions)
	c.mu.Unlock()
	wait := pollWait
	if draining {
		wait = 0
	}
	if c.lacksMemory() {
		c.awaitReservation()
		ctx, wait = c.ctx, 0 // an interruption during the wait must not waste the reservation
	}
	switch result := c.cursor.fill(ctx, t, credit, wait); {
	case result == advanced || ctx.Err() != nil || c.lacksMemory():
	case draining && result != delayed:
		c.endDrain()
	default:
		wake.Pause(ctx, retryPause)
	}
}

func (c *consumer) lacksMemory() bool { return c.cursor.lacked > 0 && c.reserve != nil }

// checkTopic ends the consumer of a deleted topic, and a fetch that lacks partitions.
func (c *consumer) checkTopic() {
	t := c.service.topicOf(c.queue)
	if t == nil {
		c.stop(errNoStream(c.queue.Name))
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(t.Partitions) != c.partitions {
		c.interrupt()
	}
}

// update changes the consumer with its lock, and wakes its goroutine.
func (c *consumer) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	wake.Up(c.changed)
}

// Settle implements mq.Settler. As in RabbitMQ, a message that the client has seen is not delivered again.
func (c *consumer) Settle(verb mq.Verb, tokens ...mq.Token) {
	if verb == mq.Ack {
		c.meter.Add(rate.Acknowledged, len(tokens))
	}
	c.update(func() {
		c.addUnsettled(-min(len(tokens), c.unsettled))
		if verb == mq.Return && c.ctx.Err() == nil {
			c.returned = append(c.returned, tokens...)
			c.interrupt()
		}
	})
}

// Flush implements mq.Settler. Settlements are not stored.
func (*consumer) Flush(context.Context) error { return nil }

// BeginCommit lets a transaction acknowledge messages. The queue has no topic, so the commit stores nothing for them.
func (c *consumer) BeginCommit([]mq.Token) (q *mq.Queue, held bool) {
	return &mq.Queue{QueueDefinition: c.queue.QueueDefinition}, true
}

// EndCommit follows BeginCommit.
func (c *consumer) EndCommit(tokens []mq.Token, committed bool) {
	if committed {
		c.Settle(mq.Ack, tokens...)
	}
}

// Written implements mq.Consumer.
func (c *consumer) Written(bytes int) {
	finished := false
	c.update(func() {
		c.service.memory.used.Add(-int64(c.unwritten.Remove(bytes)))
		finished = c.ended && c.unwritten.Size == 0
	})
	if finished {
		c.service.forget(c)
	}
}

// SetPrefetch implements mq.Consumer.
func (c *consumer) SetPrefetch(n int) { c.update(func() { c.info.Prefetch = n }) }

// Allow implements mq.Consumer.
func (c *consumer) Allow(total int64) {
	c.update(func() {
		if len(c.drains) > 0 {
			c.afterDrain = &total
		} else {
			c.allowed = total
		}
	})
}

// Drain implements mq.Consumer.
func (c *consumer) Drain(done func()) {
	ended := false
	c.update(func() {
		c.drains, ended = append(c.drains, done), c.ended
		c.interrupt()
	})
	if ended {
		c.endDrain()
	}
}

func (c *consumer) endDrain() {
	var drains []func()
	c.update(func() {
		drains, c.drains = c.drains, nil
		c.allowed = c.delivered
		if c.afterDrain != nil {
			c.allowed, c.afterDrain = *c.afterDrain, nil
		}
	})
	for _, done := range drains {
		done()
	}
}

// Cancel implements mq.Consumer.
func (c *consumer) Cancel(ctx context.Context) error {
	c.stop(nil)
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return c.service.route.Error(ctx.Err(), nil)
	}
}

// CancelForClose implements mq.Consumer. A stream requeues nothing.
func (c *consumer) CancelForClose(ctx context.Context) error { return c.Cancel(ctx) }

// release ends the consumer of a connection that writes nothing more.
func (c *consumer) release() {
	c.stop(nil)
	c.update(func() { c.released = true })
	c.Written(math.MaxInt)
}

func (c *consumer) describe() (info mq.ConsumerInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.info
}
