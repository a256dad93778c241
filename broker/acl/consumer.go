package acl

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// cancelTimeout bounds the wait for the home of a revoked consumer's queue.
const cancelTimeout = 10 * time.Second

// consumes checks a new consumer, and has each of its deliveries checked again.
func (g guard) consumes(c *mq.Consume) error {
	own, err := g.owns(c.Queue, c.Owner)
	if err != nil {
		return err
	}
	who, topic := g.Caller(), c.Queue.Topic()
	g.guardReceiver(c, topic, func(r *Rules) bool { return r.permits(who, api.OpRead, topic, own) })
	return g.named(api.OpRead, c.Queue, own)
}

func (g guard) guardReceiver(c *mq.Consume, topic string, permitted func(*Rules) bool) {
	c.Receiver = &guardedReceiver{Receiver: c.Receiver, authorizer: g.authorizer, who: g.Caller(), topic: topic,
		permitted: permitted}
}

// guardedReceiver cancels a consumer at the first delivery that it may no longer read.
type guardedReceiver struct {
	mq.Receiver
	*authorizer
	who       *api.Caller
	topic     string
	permitted func(*Rules) bool

	mu                 sync.Mutex
	revoked, cancelled bool
	withheld           []mq.Token // returned after the cancellation, or they would be delivered here again
}

func (r *guardedReceiver) Deliver(from mq.Consumer, deliveries []mq.Delivery) {
	if !r.withhold(from, deliveries) {
		r.Receiver.Deliver(from, deliveries)
	}
}

func (r *guardedReceiver) withhold(from mq.Consumer, deliveries []mq.Delivery) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.revoked {
		if r.permitted(r.rules()) {
			return false
		}
		r.revoked = true
		go r.cancel(from)
	}
	for _, d := range deliveries {
		from.Written(d.Size)
		if r.cancelled {
			from.Settle(mq.Return, d.Token)
		} else {
			r.withheld = append(r.withheld, d.Token)
		}
	}
	return true
}

func (r *guardedReceiver) cancel(c mq.Consumer) {
	ctx, stop := context.WithTimeout(context.Background(), cancelTimeout)
	defer stop()
	r.refused(*r.who, api.OpRead, api.ResourceTopic, r.topic)
	_ = c.Cancel(ctx) // after a failure, withhold returns what still arrives
	c.Settle(mq.Return, r.release()...)
	r.Cancelled(fmt.Sprintf("%s may no longer read topic %q", r.who.Principal, r.topic))
}

func (r *guardedReceiver) release() []mq.Token {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancelled = true
	return r.withheld
}
