package acl

import (
	"context"
	"fmt"
	"sync"
	"time"
	"weak"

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
	return g.guardReceiver(c, access{op: api.OpRead, name: c.Queue, implied: own})
}

func (g guard) guardReceiver(c *mq.Consume, need access) error {
	c.Receiver = &guardedReceiver{Receiver: c.Receiver, authorizer: g.authorizer, who: g.Caller(), need: need}
	return g.require(g.Caller(), need)
}

// guardedReceiver cancels a consumer at the first delivery that it may no longer read.
type guardedReceiver struct {
	mq.Receiver
	*authorizer
	who  *api.Caller
	need access

	mu                 sync.Mutex
	granted            weak.Pointer[Rules] // the last rules that allowed a delivery; an idle consumer must not keep them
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
		rules := r.rules()
		if rules == r.granted.Value() {
			return false
		}
		if rules.grants(r.who, r.need) {
			r.granted = weak.Make(rules)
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
	r.refused(*r.who, api.OpRead, api.ResourceTopic, r.need.resource())
	_ = c.Cancel(ctx) // after a failure, withhold returns what still arrives
	c.Settle(mq.Return, r.release()...)
	r.Cancelled(fmt.Sprintf("%s may no longer read topic %q", r.who.Principal, r.need.resource()))
}

func (r *guardedReceiver) release() []mq.Token {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancelled = true
	return r.withheld
}
