package dispatch

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

var errTooSlow = &mq.Error{
	Refusal: mq.Full, Text: "the subscriber is too slow, and its backlog has reached the memory limit",
}

// add stores a message in a volatile queue. One subscriber's backlog does not fail a message to a topic: the other
// subscribers get that message, and its publisher could do nothing about the backlog.
func (h *home) add(a mq.Arrival, wanted bool) (mq.Delivery, error) {
	subscription := h.queue.AutoDelete && h.queue.Arguments[mq.SubscriptionArgument] == true
	if subscription && h.removing {
		return mq.Delivery{}, nil
	}
	h.overBudget = false
	d, err := h.volatile.Add(a, wanted)
	if !h.overBudget {
		return d, err
	}
	counts, _ := h.volatile.Counts(h.ctx) // never fails
	backlog := counts.Ready+counts.Locked > 0
	if backlog && subscription {
		h.endSubscription()
		return d, nil
	}
	h.d.warnOverBudget(h.queue.Name)
	if backlog && sentToTopic(a.Message) {
		return d, nil
	}
	return d, err
}

// sentToTopic reports whether a JMS client has sent a message to a topic or exchange. A dead letter does not count,
// because its queue may keep it until a target has room.
func sentToTopic(m *mq.Message) bool {
	return m.JMS != nil && m.Exchange != "" && m.Headers["x-death"] == nil
}

// endSubscription cancels the consumers and deletes the queue, so that no subscriber misses a message unawares.
func (h *home) endSubscription() {
	q := h.queue
	h.d.route.Logger.Warn("ended a non-durable subscription whose backlog is out of memory",
		"vhost", q.Name.VHost, "queue", q.Name.Name)
	var told []<-chan struct{}
	for _, m := range h.consuming() {
		h.end(m)
		m.send(frame{kind: kindEnded, refusal: errTooSlow})
		told = append(told, m.from.link.flush())
	}
	_, _ = h.volatile.Purge(h.ctx) // never fails
	h.removing = true
	h.d.spawn(func() {
		h.awaitTold(told)
		h.remove(q)
	})
}

// awaitTold waits until consumers have the reason for their end, which the news of the queue's deletion could overtake.
func (h *home) awaitTold(told []<-chan struct{}) {
	ctx, cancel := context.WithTimeout(h.d.ctx, h.d.route.CallTimeout)
	defer cancel()
	for _, done := range told {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// warnOverBudget logs what publishers without confirms cannot be told.
func (d *Dispatcher) warnOverBudget(queue mq.Name) {
	d.overBudget.Do(func() {
		d.route.Logger.Warn("a volatile queue is out of memory and drops new messages; consume it or make it durable",
			"vhost", queue.VHost, "queue", queue.Name)
	})
}

// Pools describes the memory of this broker's volatile queues and consumers.
func (d *Dispatcher) Pools() []pool.Usage {
	return []pool.Usage{
		{Name: "amqp_volatile_messages", Used: d.budget.Used(), Limit: d.limits.volatile},
		{Name: "amqp_unwritten_deliveries", Used: d.unwritten.common.Load(), Limit: d.limits.unwritten},
		{Name: "amqp_fast_unwritten_deliveries", Used: d.unwritten.fast.Load(), Limit: d.limits.unwritten},
	}
}
