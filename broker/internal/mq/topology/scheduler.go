package topology

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Scheduler returns the mq.SchedulerQueue of a virtual host. It creates the queue if that is missing.
func (t *Topology) Scheduler(ctx context.Context, vhost string) (*mq.Queue, error) {
	definition := mq.Scheduler(vhost)
	q, err := t.FindQueue(ctx, definition.Name)
	if mq.RefusalOf(err) == mq.NotFound {
		var status mq.QueueStatus
		status, err = t.DeclareQueue(ctx, mq.DeclareQueue{QueueDefinition: definition})
		q = &status.Queue
	}
	if err == nil && !q.IsScheduler() {
		err = mq.Refuse(mq.PreconditionFailed, "scheduled messages need the name of %s: delete that queue",
			subject{"queue", q.Name})
	}
	return q, err
}
