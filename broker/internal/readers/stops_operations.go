package readers

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Both operations leave out what the caller may not describe.
var (
	OpListStops = ops.Declare(Operations.ListStops, &ops.Op{Name: "ListStops",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Check: ops.Filter, Hide: hideStops,
		Tenant: ops.InArg | ops.InResult, CountAs: "ListQueues"})
	OpListConcerns = ops.Declare(Operations.ListConcerns, &ops.Op{Name: "ListConcerns",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Check: ops.Filter, Hide: hideConcerns,
		Tenant: ops.InResult, CountAs: "ListQueues"})
)

// StopsRequest names up to ListMax queues and subscriptions.
type StopsRequest struct{ Refs []api.QueueRef }

// ConcernsRequest asks about all topics.
type ConcernsRequest struct{}

// Concerns has the queues and subscriptions that may need an operator's attention.
type Concerns struct {
	// Paused has up to ListMax readers of each tenant.
	Paused Directory
	// DeadLetters has the targets of dead letters whose messages no worker takes. Those with failures come first.
	DeadLetters Directory
	// Stalled has the readers whose messages wait in vain. The urgent ones come first.
	Stalled Directory
}

// StopsOf returns the entries of queues and subscriptions for b's caller.
func StopsOf(ctx context.Context, b api.Broker, refs ...api.QueueRef) (Directory, error) {
	return ops.Invoke(ctx, b, OpListStops, Operations.ListStops, StopsRequest{refs})
}

// ConcernsOf returns the concerns in the tenant of b's caller.
func ConcernsOf(ctx context.Context, b api.Broker) (Concerns, error) {
	return ops.Invoke(ctx, b, OpListConcerns, Operations.ListConcerns, ConcernsRequest{})
}

// QueueRef names the queue or subscription of an entry.
func (e Entry) QueueRef() api.QueueRef {
	if e.Kind.Family() == Queue {
		return api.QueueRef{Queue: e.Topic}
	}
	return api.QueueRef{Queue: e.Topic, Subscription: e.Name}
}

// Translate implements tenancy.Translatable.
func (r *StopsRequest) Translate(t *tenancy.Translator) { (*QueueRefs)(r).Translate(t) }

// Translate implements tenancy.Translatable.
func (c *Concerns) Translate(t *tenancy.Translator) {
	c.Paused.Translate(t)
	c.DeadLetters.Translate(t)
	c.Stalled.Translate(t)
}

func hideStops(g ops.Guard) {
	d := g.Result.(*Directory)
	d.Entries = slices.DeleteFunc(d.Entries, func(e Entry) bool {
		if e.Kind.Family() == Queue {
			return !g.May(api.OpDescribe, api.ResourceTopic, e.Topic)
		}
		return !g.MayDescribeQueue(e.QueueRef())
	})
}

func hideConcerns(g ops.Guard) {
	c := g.Result.(*Concerns)
	for _, d := range []*Directory{&c.Paused, &c.DeadLetters, &c.Stalled} {
		d.Entries = slices.DeleteFunc(d.Entries, func(e Entry) bool { return tenancy.Of(e.Topic) != g.Tenant() })
		d.hide(g)
	}
}
