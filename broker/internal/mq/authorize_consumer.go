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
	need := objectAccess(api.OpRead, c.Queue, own)
	return guardQueue(g, &c.Checks, need, guardReceiver(g, c, need).found)
}

func guardReceiver(g ops.Guard, c *Consume, need destination.Access) *guardedReceiver {
	r := &guardedReceiver{Receiver: c.Receiver, Permissions: g.Permissions, need: queueAccess{Access: need}}
	c.Receiver = r
	return r
}

// guardedReceiver cancels a consumer at the first delivery that it may no longer read.
type guardedReceiver struct {
	Receiver
	ops.Permissions

	mu                 sync.Mutex
	need               queueAccess
	granted            uint64 // the revision of the last rules that allowed a delivery, or 0
	revoked, cancelled bool
	withheld           []Token // returned after the cancellation, or they would be delivered here again
}

// found sets what the queue that the consumer is about to join needs.
func (r *guardedReceiver) found(need queueAccess) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.need, r.granted = need, 0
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
		lost, lacks := r.need.lacking(rules, r.Who)
		if !lacks {
			r.granted = rules.Revision()
			return false
		}
		r.revoked = true
		go r.cancel(from, lost)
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

func (r *guardedReceiver) cancel(c Consumer, lost resource) {
	ctx, stop := context.WithTimeout(context.Background(), cancelTimeout)
	defer stop()
	r.Refused(*r.Who, lost.op, lost.kind, lost.name)
	_ = c.Cancel(ctx) // after a failure, withhold returns what still arrives
	c.Settle(Return, r.release()...)
	_, action := ops.Wording(api.OpRead, lost.kind)
	r.Cancelled(fmt.Sprintf("%s may no longer %s %q", r.Who.Principal, action, lost.name))
}

func (r *guardedReceiver) release() []Token {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancelled = true
	return r.withheld
}
