package jms

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

type deliveryState uint8

const (
	settled deliveryState = iota
	unsettled
	enlisted // in a transaction
)

// Delivery is a message that a consumer holds until it is settled, or until the connection ends.
type Delivery struct {
	// Message is nil once Handler.Deliver has returned.
	Message *Message
	// Count is 1 for the first delivery.
	Count int
	// Sequence is the message's position in its queue.
	Sequence int64
	// Stream says that the message is from a stream.
	Stream bool

	consumer *Consumer
	token    mq.Token
	size     int
	retained bool
	state    deliveryState // guarded by Conn.mu
}

// From returns the destination, or the part or match of it, that the message was consumed from.
func (d *Delivery) From() Destination { return d.consumer.Destination }

// Retain is for a Handler.Deliver that cannot write the message yet. The message counts as unwritten, which slows the
// consumer down, until written is called. The handler keeps its own encoding of the message meanwhile.
func (d *Delivery) Retain() (written func()) {
	k := d.consumer
	d.retained = true
	k.conn.locked(func() { k.retained += d.size })
	k.conn.socket.AwaitingClient(1)
	return sync.OnceFunc(func() {
		k.conn.socket.AwaitingClient(-1)
		k.conn.afterWrite(func() { k.release(d.size) })
	})
}

// setState needs Conn.mu.
func (d *Delivery) setState(state deliveryState) {
	d.state = state
	if u := d.consumer.parent; u != nil && state == settled && !u.consumer.Pull {
		u.settled.Add(1)
		u.consumer.schedule()
	}
}

// Settle ends deliveries. It does not block. It ignores those that are settled, browsed, or in a transaction.
func (c *Conn) Settle(verb mq.Verb, deliveries ...*Delivery) {
	open := make([]*Delivery, 0, len(deliveries))
	c.locked(func() {
		for _, d := range deliveries {
			if d.state == unsettled {
				d.setState(settled)
				open = append(open, d)
			}
		}
	})
	for _, run := range byConsumer(open) {
		run.Settler.Settle(verb, run.Tokens...)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range open {
		if c.epoch.settlers == nil {
			c.epoch.settlers = map[*Consumer]struct{}{}
		}
		c.epoch.settlers[d.consumer] = struct{}{}
	}
}

// byConsumer joins neighbours that have the same consumer.
func byConsumer(deliveries []*Delivery) (runs []mq.Acks) {
	for i, d := range deliveries {
		if i == 0 || d.consumer != deliveries[i-1].consumer {
			runs = append(runs, mq.Acks{Settler: d.consumer.source})
		}
		run := &runs[len(runs)-1]
		run.Tokens = append(run.Tokens, d.token)
	}
	return runs
}
