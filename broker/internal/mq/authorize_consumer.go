package mq

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
)

// cancelTimeout bounds the wait for the home of a revoked consumer's queue.
const cancelTimeout = 10 * time.Second

// authorizeConsume checks a new consumer, and has each of its deliveries checked again.
func authorizeConsume(g ops.Guard) error {
	c := g.Arg.(*Consume)
	own, err := ownsQueue(g, c.Queue, c.Owner)
	if err != nil {
		return err
	}
	return guardReceiver(g, c, objectAccess(api.OpRead, c.Queue, own))
}

func guardReceiver(g ops.Guard, c *Consume, need destination.Access) error {
	c.Receiver = &guardedReceiver{Receiver: c.Receiver, Permissions: g.Permissions, need: need}
	return requireAccess(g.Permissions, need)
}

// guardedReceiver cancels a consumer at the first delivery that it may no longer read.
type guardedReceiver struct {
	Receiver
	ops.Permissions
	need destination.Access

	mu                 sync.Mutex
	granted            uint64 // the revision of the last rules that allowed a delivery, or 0
	revoked, cancelled bool
	withheld           []Token // returned after the cancellation, or they would be delivered here again
}

func (r *guardedReceiver) Deliver(from Consumer, deliveries []Delivery) {
	withheld := r.withhold(from, deliveries)
	if !withheld {
		r.Receiver.Deliver(from, deliveries)
	}
}

func (r *guardedReceiver) withhold(from Consumer, deliveries []Delivery) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.revoked {
		rules := r.Rules()
		if rules.Revision() == r.granted {
			return false
		}
		if r.need.Granted(rules, r.Who.Principal, r.Who.Host) {
			r.granted = rules.Revision()
			return false
		}
		r.revoked = true
		go r.cancel(from)
	}
	for _, d := range deliveries {
		from.Written(d.Size)
		if r.cancelled {
			from.Settle(Return, d.Token)
		} else {
			r.withheld = append(r.withheld, d.Token)
		}
	}
	return true
}

func (r *guardedReceiver) cancel(c Consumer) {
	ctx, stop := context.WithTimeout(context.Background(), cancelTimeout)
	defer stop()
	r.Refused(*r.Who, api.OpRead, api.ResourceTopic, r.need.Resource())
	_ = c.Cancel(ctx) // after a failure, withhold returns what still arrives
	c.Settle(Return, r.release()...)
	r.Cancelled(fmt.Sprintf("%s may no longer read topic %q", r.Who.Principal, r.need.Resource()))
}

func (r *guardedReceiver) release() []Token {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancelled = true
	return r.withheld
}
