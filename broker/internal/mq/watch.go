package mq

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Watching follows the creation and deletion of queues, in this broker's copy of the topology.
type Watching interface {
	WatchQueues(context.Context, QueueWatch) (QueueNames, error)
}

// QueueWatch asks for a notification, and with List also for queues.
type QueueWatch struct {
	VHost string
	List  bool
	// Prefix is empty, or ends in a dot. The queue whose name lacks only that dot is listed too.
	Prefix string
}

// QueueNames is the result of WatchQueues.
type QueueNames struct {
	// Names are in order. They leave out exclusive queues, streams, subscriptions and the broker's own queues.
	Names []string
	// Changed is closed when any queue has been created or deleted since the call.
	Changed <-chan struct{}
}

// OpWatchQueues lists queues for a wildcard consumer, which needs to read every name with the prefix. Consume checks
// each queue again.
var OpWatchQueues = ops.Declare(Watching.WatchQueues, &ops.Op{Name: "WatchQueues",
	Resource: api.ResourceTopic, Permission: api.OpRead, Authorize: authorizeWatch, Tenant: ops.InArg, Uncounted: true})

func authorizeWatch(g ops.Guard) error {
	w := g.Arg.(*QueueWatch)
	if g.Foreign(w.VHost) {
		return g.RefuseOutside()
	}
	if !w.List {
		return nil
	}
	return requireAccess(g.Permissions, destination.Access{Op: api.OpRead, Scope: destination.EveryQueue,
		Name: destination.Name{VHost: w.VHost, Name: w.Prefix}})
}

// Translate implements tenancy.Translatable.
func (w *QueueWatch) Translate(t *tenancy.Translator) { t.Name(&w.VHost) }
