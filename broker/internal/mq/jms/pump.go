package jms

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// frameOverhead is about what a protocol adds to a message, in bytes.
const frameOverhead = 128

// receiver is a Consumer as the broker sees it.
type receiver struct{ *Consumer }

// Deliver implements mq.Receiver.
func (r receiver) Deliver(from mq.Consumer, deliveries []mq.Delivery) {
	if !r.enqueue(event{deliveries: slices.Clone(deliveries)}) {
		mq.GiveBack(from, deliveries)
	}
}

// Cancelled implements mq.Receiver.
func (r receiver) Cancelled(reason string) {
	if r.Shared && !r.Durable { // its queue was on another broker, and a client that reconnects creates a new one
		r.conn.Abort(Errorf(Unavailable, "the shared subscription %q has ended: %s", r.Name, reason))
		return
	}
	r.enqueue(event{call: func() {
		r.handler.Ended(Errorf(NotFound, "the consumer of %s was cancelled: %s", r.Destination, reason))
	}})
}

func (k *Consumer) enqueue(e event) (accepted bool) {
	k.conn.mu.Lock()
	defer k.conn.mu.Unlock()
	if k.stopped {
		return false
	}
	k.events = append(k.events, e)
	k.conn.events++
	k.schedule()
	return true
}

// schedule has the writer call pump. The caller holds conn.mu.
func (k *Consumer) schedule() {
	if k.started && !k.pumping {
		k.pumping = true
		k.conn.post(callback{run: k.pump})
	}
}

// pump passes about flushBytes of messages to the handler, and then gives other callbacks a turn.
func (k *Consumer) pump() {
	k.conn.locked(func() { k.pumping = false })
	size := k.handleEvents()
	k.conn.writeOut(k.conn.flushBytes())
	k.written(size)
}

func (k *Consumer) handleEvents() (size int) {
	c := k.conn
	c.calling.Lock()
	defer c.calling.Unlock()
	active := false
	c.locked(func() { active = k.started && !k.stopped })
	if !active || c.ctx.Err() != nil || c.socket.WritesFailed() {
		return 0
	}
	for _, e := range k.takeEvents() {
		if e.call != nil {
			e.call()
		} else {
			size += k.deliverAll(e.deliveries)
			clear(e.deliveries) // the rest of the event shares the array
		}
	}
	if k.browser != nil {
		k.browser.advance()
	} else if k.union != nil {
		k.union.advance()
	}
	return size
}

func (k *Consumer) takeEvents() (taken []event) {
	k.conn.mu.Lock()
	defer k.conn.mu.Unlock()
	flushBytes := k.conn.flushBytes()
	for size := 0; len(k.events) > 0 && size < flushBytes; {
		e, n := &k.events[0], 0
		for ; n < len(e.deliveries) && size < flushBytes; n++ {
			size += e.deliveries[n].Size + frameOverhead
		}
		taken = append(taken, event{deliveries: e.deliveries[:n], call: e.call})
		if e.deliveries = e.deliveries[n:]; len(e.deliveries) == 0 {
			*e, k.events = event{}, k.events[1:]
			k.conn.events--
		}
	}
	if len(k.events) > 0 {
		k.schedule()
	}
	return taken
}

func (k *Consumer) hasCredit() bool {
	if k.Pull && k.parent != nil {
		return !k.returning && k.parent.room() > 0
	}
	return !k.Pull || k.delivered < k.allowed.Load()
}

// deliverAll returns the size of the messages that the handler has written.
func (k *Consumer) deliverAll(deliveries []mq.Delivery) (size int) {
	var automatic []*Delivery
	for ; len(deliveries) > 0 && k.hasCredit(); deliveries = deliveries[1:] {
		d := k.deliver(deliveries[0], unsettled)
		if !d.retained {
			size += d.size
		}
		if k.AutoAck {
			automatic = append(automatic, d)
		}
	}
	k.returned += int64(len(deliveries))
	mq.GiveBack(k.source, deliveries)
	k.conn.Settle(mq.Ack, automatic...)
	if k.Pull && k.parent != nil {
		k.afterDeliveries(len(deliveries))
	}
	return size
}

func (k *Consumer) deliver(from mq.Delivery, state deliveryState) *Delivery {
	d := &Delivery{
		Message: fromStored(from.Message, k.Destination), Count: max(from.Count, 1), Sequence: from.Token.Position(),
		Stream: from.Stream, consumer: k, token: from.Token, size: from.Size, state: state,
	}
	if d.Message.ID == "" {
		d.Message.ID = messageID(k.idBase, uint64(d.Sequence)+1)
	}
	k.delivered++
	k.handler.Deliver(d)
	d.Message = nil
	return d
}
