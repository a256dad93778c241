package topology

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Queue implements mq.Directory.
func (t *Topology) Queue(ctx context.Context, name mq.Name) (*mq.Queue, error) {
	q, err := t.find(ctx, name)
	if err == nil && q.local && !q.Exclusive && q.Home != t.route.ID {
		q, err = t.verify(ctx, q) // a generated name does not say in which virtual host or tenant the queue is
	}
	if err == nil && q.Queue == nil {
		err = notFound("queue", name)
	}
	if err != nil {
		return nil, err
	}
	return q.Queue, nil
}

// FindQueue implements mq.Finder.
func (t *Topology) FindQueue(ctx context.Context, req mq.FindQueue) (*mq.Queue, error) {
	q, err := t.lookup(ctx, req.Name)
	if err == nil && (q.Queue == nil || q.adopted) {
		return nil, notFound("queue", req.Name)
	}
	return q.Queue, err
}

// QueueOfTopic implements mq.Directory.
func (t *Topology) QueueOfTopic(ctx context.Context, topic string) (*mq.Queue, error) {
	if t.registry.Exists() {
		if err := t.current(ctx, topic); err != nil {
			return nil, err
		}
	}
	if q := get(t, t.byTopic, topic); q != nil && q.Subscription == "" {
		if deleted, err := t.topicDeleted(ctx, q); err != nil {
			return nil, err
		} else if !deleted {
			return q, nil
		}
	}
	return nil, mq.Refuse(mq.NotFound, "topic %q stores no AMQP queue", topic)
}

// find is lookup, and also finds the queues and plain topics of other protocols.
func (t *Topology) find(ctx context.Context, name mq.Name) (queue, error) {
	q, err := t.lookup(ctx, name)
	if err != nil || q.Queue != nil || !adoptable(name) {
		return q, err
	}
	return t.adopt(ctx, name)
}

// findDestination is find for each message of the default exchange. It does not ask the controller about a plain topic
// that this broker knows, because an append checks the topic's ID. It returns a stream that AMQP cannot write to
// together with the refusal.
func (t *Topology) findDestination(ctx context.Context, name mq.Name) (queue, error) {
	q, err := t.lookup(ctx, name)
	if err == nil && q.Queue == nil && isReplyTo(name.Name) {
		if left := parseName(name); left.Queue != nil && left.Home == t.route.ID {
			return left, nil // as in RabbitMQ, a reply to a requester that has left is dropped and not returned
		}
	}
	if err == nil && q.Queue == nil && adoptable(name) {
		if stored := t.topicOf(name.Topic()); t.isPlain(stored) {
			q, err = t.implicitStream(name, stored)
		} else {
			q, err = t.adopt(ctx, name)
		}
	}
	if err == nil && q.Queue != nil && q.Stream {
		err = t.checkPlacement(q.Queue)
	}
	return q, err
}

// adopt registers a queue that was created through another protocol. It returns a plain topic as an implicit stream.
func (t *Topology) adopt(ctx context.Context, name mq.Name) (queue, error) {
	if err := t.syncMetadata(ctx, name.Topic()); err != nil {
		return queue{}, err
	}
	if sub, ok := t.subscriptionOf(name); ok {
		return t.adoptSubscription(ctx, name, sub)
	}
	stored := t.topicOf(name.Topic())
	if t.isPlain(stored) {
		return t.implicitStream(name, stored)
	}
	if !t.isQueue(stored) {
		return queue{}, nil
	}
	if err := t.checkTopic(mq.QueueDefinition{Name: name}, stored); err != nil {
		return queue{}, err
	}
	origin, err := t.newOrigin(true)
	if err != nil {
		return queue{}, err
	}
	e := queueEntry(mq.QueueDefinition{Name: name}, stored.ID, mq.Owner{}, adopted)
	err = t.submit(ctx, registry.Create, withOrigin(e, origin))
	if err != nil && err != errConflict {
		return queue{}, err
	}
	return t.lookup(ctx, name)
}

func adoptable(n mq.Name) bool {
	k, vhost := tenancy.Split(n.VHost)
	return vhost == mq.DefaultVHost && n.Name != "" && !reserved(n.Name) && n.Topic() == k.Qualify(n.Name)
}

// lookup returns a queue, or the zero value if there is certainly none. It does not ask a volatile queue's home.
func (t *Topology) lookup(ctx context.Context, name mq.Name) (queue, error) {
	for {
		if err := t.current(ctx, name.VHost); err != nil {
			return queue{}, err
		}
		q := get(t, t.queues, name)
		if q.Queue == nil {
			if q = parseName(name); q.Queue == nil || q.Home == t.route.ID || !t.registry.Holds(q.holder) {
				return queue{}, nil
			}
		}
		deleted, err := t.topicDeleted(ctx, q.Queue)
		if err == nil && !deleted {
			return q, nil
		}
		if err == nil {
			err = t.unregister(ctx, q.Queue)
		}
		if err != nil {
			return queue{}, err
		}
	}
}

// findFor finds a queue that a connection may change, and verifies it.
func (t *Topology) findFor(ctx context.Context, name mq.Name, asker mq.Owner, checks mq.Checks) (queue, error) {
	q, err := t.find(ctx, name)
	if err == nil {
		q, err = t.verify(ctx, q)
	}
	switch {
	case err != nil:
		return q, err
	case q.Queue == nil:
		return q, notFound("queue", name)
	case q.Exclusive && q.Owner != asker:
		return q, locked(name)
	}
	return q, checks.CheckSource(q.Source())
}

func locked(name mq.Name) error {
	return mq.Refuse(mq.Locked, "cannot obtain exclusive access to locked %s: another connection declared it, or the "+
		"exclusive flag differs", subject{"queue", name})
}

// verify asks the home of a volatile queue whether the queue still exists. The error is retriable while the home is
// silent or about to delete the queue, so a client that reconnects waits until the name is free.
func (t *Topology) verify(ctx context.Context, q queue) (queue, error) {
	if q.Queue == nil || q.Durable {
		return q, nil
	}
	if q.Home == t.route.ID {
		err := t.checkStays(q.Name)
		if err == nil && get(t, t.queues, q.Name).Queue != q.Queue {
			err = errConflict
		}
		return q, err
	}
	found, err := ask(ctx, t, methodQueues, q.Home, q.Name)
	switch {
	case err != nil:
		return queue{}, err
	case !q.local && (len(found) == 0 || found[0].ID != q.ID):
		return queue{}, errConflict
	case len(found) == 0:
		return queue{}, nil
	case q.local:
		return t.fromPeer(found[0]), nil
	}
	return q, nil
}

func (t *Topology) checkStays(name mq.Name) error {
	if t.route.Stopping() || get(t, t.orphans, name) != nil {
		return api.Errorf(api.CodeLeaderNotAvailable, "%s is being deleted", subject{"queue", name})
	}
	return nil
}

// topicDeleted reports whether a durable queue has lost its topic or subscription. Those are created before the entry,
// so current metadata can tell.
func (t *Topology) topicDeleted(ctx context.Context, q *mq.Queue) (bool, error) {
	if !t.topicMissing(q) {
		return false, nil
	}
	err := t.syncMetadata(ctx, q.Topic)
	return err == nil && t.topicMissing(q), err
}

func (t *Topology) topicMissing(q *mq.Queue) bool {
	if q.Topic == "" {
		return false
	}
	if q.Subscription != "" {
		sub, ok := t.subscriptionOf(q.Name)
		return !ok || sub.ID() != q.ID
	}
	stored := t.route.Metadata.Latest().Topic(q.Topic)
	return stored == nil || stored.ID != q.ID
}

// syncMetadata outlasts an election or an overload of the controller, as a wait for the registry does. A publisher has
// no retriable error, and would lose its connection. The first attempt is shared with other callers.
func (t *Topology) syncMetadata(ctx context.Context, topic string) error {
	synced := t.route.Sync(ctx)
	if synced {
		return nil
	}
	if _, err := t.route.UpToDate(ctx); err != nil {
		return t.route.CannotTell(api.TopicPartition{Topic: topic})
	}
	return nil
}

func (t *Topology) isQueue(stored *metadata.Topic) bool {
	return stored != nil && !stored.Internal && t.route.Metadata.Latest().TopicConfig(stored, t.route.ID).Queue.Enabled
}

// checkTopic refuses an existing topic that cannot store a queue or a stream.
func (t *Topology) checkTopic(d mq.QueueDefinition, stored *metadata.Topic) error {
	switch s := (subject{"queue", d.Name}); {
	case isStream(d) && t.isPlain(stored):
		return nil
	case isStream(d):
		return mq.Refuse(mq.PreconditionFailed, "inequivalent arg 'x-queue-type' for %s: its topic is a queue", s)
	case !t.isQueue(stored):
		return mq.Refuse(mq.PreconditionFailed, "%s is a plain topic: declare it as a stream or, %s", s,
			mq.AsQueueHint(stored.Name))
	}
	return t.checkPartitions(d, stored)
}
