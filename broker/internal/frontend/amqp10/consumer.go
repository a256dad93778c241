package amqp10

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// consumer is a link on which the client receives. It implements jms.Handler.
type consumer struct {
	*endpoint
	subscription jms.Subscription
	presettled   bool
	sizeMax      uint64  // the client's max-message-size; 0 for none
	defaultVerb  mq.Verb // for a delivery that is settled without an outcome

	// mu guards these. Only the reader changes source, stopped, transacted and requeued.
	source     *jms.Consumer // nil until a link without a source gets credit
	stopped    bool
	transacted bool  // an outcome has been part of a transaction
	requeued   bool  // the latest outcome has requeued a message as failed
	delivered  int64 // calls of Deliver
	unsent     int   // its part of session.waiting
	oversized  []*outgoing
	drain      bool // the client's drain mode
	draining   bool // the model has not answered Drain yet
	reflowed   bool // a flow has arrived since Drain
	echoing    bool // an echo waits for a delivery that may be under way
	flowDue    bool
}

func (e *endpoint) attachConsumer(a *attachment) (err error) {
	k := &consumer{endpoint: e, sizeMax: a.messageMax, defaultVerb: mq.Requeue}
	var source codec.Value
	if a.source.IsNull() { // usually to unsubscribe, which needs no consumer
		source, err = k.findSource(a)
	} else if source, err = k.setSource(a); err == nil {
		err = k.subscribe()
	}
	if err != nil {
		return err
	}
	e.handles[e.handle], k.presettled = k, a.senderMode == senderSettled
	e.locked(func() { e.sendAttach(a, source, a.target) })
	return nil
}

// subscribe registers the consumer. Nothing is delivered until the client grants credit.
func (k *consumer) subscribe() error {
	k.subscription.Pull = true
	source, err := k.model.Subscribe(k.subscription, k)
	if err == nil {
		k.locked(func() { k.source = source })
		source.Start()
	}
	return err
}

// unsubscribe deletes the durable subscription of a closed link.
func (k *consumer) unsubscribe() error {
	err := k.model.Unsubscribe(k.subscription.Name, k.subscription.Global)
	if err != nil && k.source != nil && jms.CodeOf(err) == jms.InUse {
		return nil // one of several consumers has left a shared subscription
	}
	return err
}

// stop ends the deliveries.
func (k *consumer) stop() {
	if k.source != nil && !k.stopped {
		if err := k.source.Close(); fatal(err) {
			k.model.Abort(err)
		}
	}
	k.locked(func() { k.stopped = true })
}

func (k *consumer) release(orderly bool) {
	k.stop()
	verb := mq.Requeue // whatever the default outcome is, a message that the client may not have seen stays
	// Before Qpid JMS closes a connection, it rolls back without stopping its consumers, which may get the messages
	// again. A transacted consumer has given an outcome to all that the application has seen.
	unseen := k.settlesConsumed && (orderly || k.clientClosed && k.transacted)
	if k.defaultVerb == mq.Return || unseen {
		verb = mq.Return
	}
	k.locked(func() { k.requeue(verb) })
	k.endpoint.release(orderly)
}

// requeue returns the link's messages to the queue, except those in a transaction. The caller holds mu.
func (k *consumer) requeue(verb mq.Verb) {
	var outcomes settlements
	for _, o := range k.between(k.nextDelivery, k.nextDelivery-1) {
		if o.consumer == k {
			if delete(k.unsettled, o.id); o.provisional == 0 {
				outcomes.add(k.finalVerb(verb, o), o)
			}
		}
	}
	k.waiting = slices.DeleteFunc(k.waiting, func(o *outgoing) bool {
		if o.consumer == k {
			outcomes.add(mq.Return, o)
			o.written()
		}
		return o.consumer == k
	})
	for _, o := range k.oversized {
		outcomes.add(mq.Return, o)
	}
	outcomes.apply(k.model)
}

// finalVerb does not count a redelivery that has crossed the close of Qpid JMS. Just before that close, a session with
// client acknowledgement requeues what the application has seen, while its consumers still have credit.
func (k *consumer) finalVerb(verb mq.Verb, o *outgoing) mq.Verb {
	requeuedAtClose := k.settlesConsumed && k.clientClosed && k.requeued
	if requeuedAtClose && o.delivery.Count > 1 {
		return mq.Return
	}
	return verb
}

func (k *consumer) flow(f linkFlow) {
	if f.hasCredit {
		k.credit, k.drain, k.reflowed = remaining(f.credit, f.count, k.count), f.drain, true
		k.applyCredit()
	}
	if f.echo && !k.echoing {
		k.echoing = true
		k.model.Post(func() {
			k.locked(func() {
				k.echoing, k.flowDue = false, true
				k.reportFlow()
			})
		})
	}
}

// applyCredit passes the client's credit to the model. The caller holds mu.
func (k *consumer) applyCredit() {
	k.source.Allow(k.delivered + int64(k.credit))
	if k.drain && !k.draining {
		k.draining, k.reflowed = true, false
		k.source.Drain(k.drained)
	}
}

func (k *consumer) drained() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.draining = false; k.reflowed { // the model may have dropped credit that the drain did not cover
		k.applyCredit()
		return
	}
	k.count, k.credit, k.flowDue = k.count+k.credit, 0, true
	k.reportFlow()
}

// reportFlow sends a flow that is due, after the deliveries that it counts. The caller holds mu.
func (k *consumer) reportFlow() {
	if k.flowDue && k.unsent == 0 && !k.stopped && k.oversized == nil {
		k.flowDue = false
		k.sendFlow(k.handle, k.count, k.credit, nil, k.drain)
	}
}

// Deliver implements jms.Handler.
func (k *consumer) Deliver(d *jms.Delivery) {
	o := &outgoing{consumer: k, delivery: d}
	if now := time.Now().UnixMilli(); d.Stream {
		o.rest = encodeStreamed(d.Message, now)
	} else {
		o.rest = encodeMessage(d.Message, d.Count, now)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.delivered, k.count, k.credit = k.delivered+1, k.count+1, max(k.credit, 1)-1
	switch {
	case k.oversized == nil && k.sizeMax > 0 && uint64(len(o.rest)) > k.sizeMax:
		k.failLater(k, messageSizeExceeded.errorf("a message of %d bytes exceeds the link's max-message-size", len(o.rest)))
		fallthrough
	case k.oversized != nil: // later messages must not overtake it
		o.rest, k.oversized = nil, append(k.oversized, o)
	case len(k.waiting) > 0 || !k.transmit(o):
		o.written, k.waiting = d.Retain(), append(k.waiting, o)
		k.unsent++
	}
}

// Ended implements jms.Handler. A browser's link stays attached at the end of the queue.
func (k *consumer) Ended(err error) {
	if err != nil {
		k.failLater(k, err)
	}
}
