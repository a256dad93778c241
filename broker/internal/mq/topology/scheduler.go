package topology

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Scheduler returns the mq.SchedulerQueue of a virtual host. It creates the queue if that is missing.
//
// The new queue takes over an existing topic, such as a restored one. A topic without an incarnation is older than
// feature.JMSScheduler, so ordinary users may have written messages in the names of others to it.
func (t *Topology) Scheduler(ctx context.Context, vhost string) (*mq.Queue, error) {
	definition := mq.Scheduler(vhost)
	q, err := t.FindQueue(ctx, definition.Name)
	if mq.RefusalOf(err) == mq.NotFound {
		if stored := t.topicOf(definition.Name.Topic()); stored != nil && stored.Incarnation == 0 {
			return nil, schedulerNameTaken(definition.Name)
		}
		var status mq.QueueStatus
		status, err = t.DeclareQueue(ctx, mq.DeclareQueue{QueueDefinition: definition})
		q = &status.Queue
	}
	if err == nil && !q.IsScheduler() {
		err = schedulerNameTaken(q.Name)
	}
	return q, err
}

func schedulerNameTaken(name mq.Name) error {
	return mq.Refuse(mq.PreconditionFailed, "scheduled messages need the name of %s: delete that queue or topic",
		subject{"queue", name})
}
