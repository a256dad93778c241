package topology

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// WatchQueues implements mq.Watching.
func (t *Topology) WatchQueues(ctx context.Context, w mq.QueueWatch) (mq.QueueNames, error) {
	found := mq.QueueNames{Changed: t.queuesChanged.Wait()}
	if !w.List {
		return found, nil
	}
	if err := t.current(ctx, w.VHost); err != nil {
		return found, err
	}
	parent := strings.TrimSuffix(w.Prefix, ".")
	wanted := func(q queue) bool {
		name := q.Name.Name
		return q.Name.VHost == w.VHost && (strings.HasPrefix(name, w.Prefix) || name == parent) && isOrdinary(q.Queue)
	}
	for _, q := range t.selectQueues(wanted) {
		found.Names = append(found.Names, q.Name.Name)
	}
	slices.Sort(found.Names)
	return found, nil
}

// isOrdinary reports whether a queue is there for any consumer, and holds messages of its own.
func isOrdinary(q *mq.Queue) bool {
	name := q.Name.Name
	managed := reserved(name) || strings.HasPrefix(name, mq.SubscriptionPrefix) || name == mq.SchedulerQueue
	return !managed && !q.Exclusive && !q.Stream && q.Subscription == ""
}
