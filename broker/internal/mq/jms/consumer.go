package jms

import (
	"math"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Handler is the protocol's side of a consumer. The writer calls it.
type Handler interface {
	// Deliver writes a message to the client.
	Deliver(*Delivery)
	// Ended says why no more messages follow. It is nil if a browser has delivered all.
	Ended(error)
}

// Consumer receives the messages of one destination.
type Consumer struct {
	Subscription
	conn    *Conn
	handler Handler
	queue   string
	idBase  string      // for messages without an ID
	source  mq.Consumer // nil for a browser and a union
	browser *browser
	union   *union // set if the consumer has members
	parent  *union // set in a member
	matched bool   // a wildcard has led to this member
	allowed atomic.Int64
	// moreTopics are bound to the queue of a member, besides its Destination.
	moreTopics []Destination

	// These belong to the writer.
	delivered int64
	returned  int64 // messages that arrived after their credit was withdrawn
	returning bool  // see afterDeliveries

	// These are guarded by conn.mu. Clearing started also takes conn.calling.
	events           []event
	started, stopped bool
	pumping          bool // the writer will call pump
	retained         int  // bytes
}

// event is messages to deliver, or a function to call in order with them.
type event struct {
	deliveries []mq.Delivery
	call       func()
	needed     bool // the parent runs call if the member is closed before
}

// Start lets deliveries begin.
func (k *Consumer) Start() {
	k.conn.locked(func() {
		k.started = true
		k.schedule()
		if k.union == nil {
			return
		}
		for _, m := range k.union.members {
			m.started = true
			m.schedule()
		}
	})
}

// SetPrefetch changes the limit on unsettled deliveries. It does not block.
func (k *Consumer) SetPrefetch(n int) {
	if k.source != nil {
		k.source.SetPrefetch(n)
	} else if k.union != nil {
		k.union.prefetch.Store(int64(n))
		k.conn.locked(k.schedule)
	}
}

// Allow sets the total number of deliveries that a Pull consumer may get. It does not block.
func (k *Consumer) Allow(total int64) {
	k.allowed.Store(total)
	k.enqueue(event{call: func() {
		if k.source != nil {
			k.source.Allow(max(total, total+k.returned)) // the sum may overflow
		}
	}})
}

// Drain delivers the ready messages for which there is credit, drops the remaining credit, and calls done.
func (k *Consumer) Drain(done func()) {
	k.enqueue(event{call: func() {
		if k.browser != nil {
			k.browser.drain(done)
		} else if k.union != nil {
			k.union.drains = append(k.union.drains, done)
		} else {
			k.source.Drain(func() { k.enqueue(event{call: done}) })
		}
	}})
}

// Close ends the consumer, but not a durable subscription. No callback follows. Its deliveries can still be settled.
func (k *Consumer) Close() error {
	c := k.conn
	if _, open := c.consumers[k]; !open {
		return nil
	}
	delete(c.consumers, k)
	c.selectorBytes -= k.selectorBytes()
	c.moreTopics -= len(k.moreTopics)
	defer k.releaseRetained()
	defer k.stop() // after the cancellation, or the messages would come back
	k.pause()
	if k.union != nil {
		return k.union.close()
	}
	if k.source == nil {
		return nil
	}
	return complete(c.ctx, k.source.Cancel)
}

// pause returns when the handler gets no more calls, also from the members of a union.
func (k *Consumer) pause() {
	k.conn.calling.Lock()
	defer k.conn.calling.Unlock()
	k.conn.locked(func() {
		k.started = false
		if k.union == nil {
			return
		}
		for _, m := range k.union.members {
			m.started = false
		}
	})
}

// stop returns the messages that the handler has not seen.
func (k *Consumer) stop() {
	k.pause()
	if k.browser != nil && k.browser.stop != nil {
		k.browser.stop()
	}
	var events []event
	k.conn.locked(func() {
		events, k.events, k.stopped = k.events, nil, true
		k.conn.events -= len(events)
	})
	for _, e := range events {
		mq.GiveBack(k.source, e.deliveries)
		if e.needed {
			k.parent.consumer.enqueue(event{call: e.call})
		}
	}
}

func (k *Consumer) releaseRetained() { k.release(math.MaxInt) }

func (k *Consumer) release(size int) {
	k.conn.locked(func() {
		size = min(size, k.retained)
		if k.retained -= size; k.browser != nil {
			k.schedule()
		}
	})
	k.written(size)
}

// written lets the broker deliver more, once the client is within its quota.
func (k *Consumer) written(size int) {
	if size == 0 || k.source == nil {
		return
	}
	mq.WrittenAfter(k.source, size, k.conn.broker.Throttled(api.UsesFetch))
}
