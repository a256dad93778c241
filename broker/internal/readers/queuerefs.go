package readers

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// OpListQueueRefs shows the same queues as ops.ListQueues.
var OpListQueueRefs = ops.Declare(Operations.ListQueueRefs, &ops.Op{Name: "ListQueueRefs",
	Resource: api.ResourceTopic, Permission: api.OpDescribe, Check: ops.Filter, Hide: hideQueueRefs,
	Tenant: ops.InResult, CountAs: "ListQueues"})

// QueuesRequest asks for all queues.
type QueuesRequest struct{}

// QueueRefs has queues, including the subscriptions that are queues, in the order of their names.
type QueueRefs struct{ Refs []api.QueueRef }

// Queues returns the queues that b's caller may describe.
func Queues(ctx context.Context, b api.Broker) ([]api.QueueRef, error) {
	list, err := ops.Invoke(ctx, b, OpListQueueRefs, Operations.ListQueueRefs, QueuesRequest{})
	return list.Refs, err
}

// Translate implements tenancy.Translatable.
func (l *QueueRefs) Translate(t *tenancy.Translator) {
	tenancy.TranslateEach(t, &l.Refs, func(r *api.QueueRef) {
		t.Name(&r.Queue)
		t.Name(&r.Subscription)
	})
}

func hideQueueRefs(g ops.Guard) {
	list := g.Result.(*QueueRefs)
	list.Refs = slices.DeleteFunc(list.Refs, func(r api.QueueRef) bool { return queueIsHidden(g, r) })
}

func queueIsHidden(g ops.Guard, r api.QueueRef) bool {
	switch {
	case tenancy.Of(r.Queue) != g.Tenant():
		return true
	case r.Subscription != "":
		return !g.MayDescribeQueue(r)
	}
	return !g.May(api.OpDescribe, api.ResourceTopic, r.Queue)
}
