package topology

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Scheduler returns the mq.SchedulerQueue of a virtual host. It creates the queue if that is missing.
//
// The new queue takes over an existing topic, such as a restored one. A topic without an incarnation is older than
// feature.JMSScheduler, so ordinary users may have written messages in the names of others to it.
func (t *Topology) Scheduler(ctx context.Context, vhost string) (*mq.Queue, error) {
	definition := mq.Scheduler(mq.Name{VHost: vhost, Name: mq.SchedulerQueue})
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

// delayQueue returns the mq.DelayQueue of a virtual host, and creates it if it is missing. It returns nil if the queue
// cannot be used, as at the limit on queues or in a mirror. Delayed messages then wait in the queues that are bound.
func (t *Topology) delayQueue(ctx context.Context, vhost string) (*mq.Queue, error) {
	name := mq.Name{VHost: vhost, Name: mq.DelayQueue}
	_, guarded := destination.SchedulerOf(tenancy.Local(name.Topic())) // ACLs cannot tell a name that ends in a hash
	if !guarded || t.route.Metadata.Level() < feature.DelayedRouting {
		return nil, nil
	}
	if t.isReadOnly(name.Topic()) {
		return nil, nil
	}
	q, err := t.FindQueue(ctx, mq.FindQueue{Name: name})
	if mq.RefusalOf(err) == mq.NotFound {
		err = t.attempt(ctx, vhost, func(ctx context.Context) error {
			status, err := t.declare(ctx, mq.DeclareQueue{QueueDefinition: mq.Scheduler(name)})
			q = &status.Queue
			return err
		})
	}
	switch {
	case err == nil && q.IsScheduler():
		return q, nil
	case err == nil, mq.RefusalOf(err) != 0, !api.CodeOf(err).Retriable():
		return nil, ctx.Err()
	}
	return nil, err
}

func (t *Topology) isReadOnly(topic string) bool {
	stored := t.topicOf(topic)
	return stored != nil && stored.ReadOnly()
}

// RecoverScheduler registers an mq.Scheduler if a topic is a restored or mirrored copy of one that has no declared
// queue. It must precede each expiry in the topic, because only that queue's definition routes the due messages.
func (t *Topology) RecoverScheduler(ctx context.Context, topic string) error {
	k, local := tenancy.Split(topic)
	name, ok := destination.SchedulerOf(local)
	if !ok {
		return nil
	}
	stored := t.topicOf(topic)
	if !t.isQueue(stored) || stored.Incarnation == 0 || stored.Origin == nil && stored.Mirror == nil {
		return nil
	}
	definition := mq.Scheduler(mq.Name{VHost: k.Qualify(name.VHost), Name: name.Name})
	return t.attempt(ctx, topic, func(ctx context.Context) error {
		q, err := t.lookup(ctx, definition.Name)
		if err != nil || q.Queue != nil && !q.adopted {
			return err
		}
		v := get(t, t.vhosts, definition.Name.VHost)
		if v == nil && name.VHost != mq.DefaultVHost {
			return noVHost(definition.Name.VHost)
		}
		typed := withDefaultType(definition, v)
		e := queueEntry(typed, stored.ID, mq.Owner{}, declared)
		return t.execute(ctx, registry.Create, withOrigin(e, mq.OriginAdopted))
	})
}

func schedulerNameTaken(name mq.Name) error {
	return mq.Refuse(mq.PreconditionFailed, "scheduled messages need the name of %s: delete that queue or topic",
		subject{"queue", name})
}
