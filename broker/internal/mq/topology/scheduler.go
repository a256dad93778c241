package topology

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Scheduler returns the mq.SchedulerQueue of a virtual host. It creates the queue if that is missing.
//
// The new queue takes over an existing topic, such as a restored one. A topic without an incarnation is older than
// feature.JMSScheduler, so ordinary users may have written messages in the names of others to it.
func (t *Topology) Scheduler(ctx context.Context, vhost string) (*mq.Queue, error) {
	definition := mq.Scheduler(vhost)
	q, err := t.FindQueue(ctx, mq.FindQueue{Name: definition.Name})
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

// RecoverScheduler registers the mq.SchedulerQueue if a topic is a restored or mirrored copy of it that has no declared
// queue. It must precede each expiry in the topic, because only that queue's definition routes the due messages.
func (t *Topology) RecoverScheduler(ctx context.Context, topic string) error {
	k, name := tenancy.Split(topic)
	if name != mq.SchedulerQueue {
		return nil
	}
	stored := t.topicOf(topic)
	if !t.isQueue(stored) || stored.Incarnation == 0 || stored.Origin == nil && stored.Mirror == nil {
		return nil
	}
	definition := mq.Scheduler(k.Qualify(mq.DefaultVHost))
	return t.attempt(ctx, topic, func(ctx context.Context) error {
		q, err := t.lookup(ctx, definition.Name)
		if err != nil || q.Queue != nil && !q.adopted {
			return err
		}
		typed := withDefaultType(definition, get(t, t.vhosts, definition.Name.VHost))
		e := queueEntry(typed, stored.ID, mq.Owner{}, declared)
		return t.execute(ctx, registry.Create, withOrigin(e, mq.OriginAdopted))
	})
}

func schedulerNameTaken(name mq.Name) error {
	return mq.Refuse(mq.PreconditionFailed, "scheduled messages need the name of %s: delete that queue or topic",
		subject{"queue", name})
}
