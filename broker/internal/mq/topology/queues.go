package topology

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// DeclareQueue implements mq.Topology.
func (t *Topology) DeclareQueue(ctx context.Context, req mq.DeclareQueue) (status mq.QueueStatus, err error) {
	try := t.declare
	if req.Passive || isReplyTo(req.Name.Name) {
		try = t.inspect
	} else if err := checkDeclaration(req.QueueDefinition); err != nil {
		return status, err
	} else if req.Durable = req.Durable && !req.Exclusive; req.Durable && req.Name.Name == "" {
		req.Name.Name = generateName(mq.GeneratedPrefix, newID(), mq.Owner{})
	}
	err = t.attempt(ctx, req.Name.VHost, func(ctx context.Context) (err error) {
		status, err = t.checked(ctx, req, try)
		return err
	})
	return status, err
}

// inspect is a passive declaration.
func (t *Topology) inspect(ctx context.Context, req mq.DeclareQueue) (mq.QueueStatus, error) {
	q, err := t.findFor(ctx, req.Name, req.Owner, req.Checks)
	if err != nil && (mq.RefusalOf(err) != mq.Locked || !isReplyTo(req.Name.Name)) {
		return mq.QueueStatus{}, err
	}
	return t.use(ctx, q, req.Owner)
}

func (t *Topology) declare(ctx context.Context, req mq.DeclareQueue) (none mq.QueueStatus, _ error) {
	q, err := t.lookup(ctx, req.Name)
	if err == nil {
		q, err = t.verify(ctx, q)
	}
	switch {
	case err != nil:
		return none, err
	case q.Queue == nil || q.adopted && req.Durable:
		return t.create(ctx, req)
	case q.Exclusive != req.Exclusive || q.Exclusive && q.Owner != req.Owner:
		return none, locked(req.Name)
	}
	if err := sameSource(req.QueueDefinition, q.Source()); err != nil {
		return none, err
	}
	if q.Stream {
		err = sameStream(req.QueueDefinition, q.Queue)
	} else {
		err = sameQueue(req.QueueDefinition, q.Queue, get(t, t.vhosts, req.Name.VHost))
	}
	if err == nil {
		err = req.Checks.CheckSource(q.Source())
	}
	if err != nil {
		return none, err
	}
	return t.use(ctx, q, req.Owner)
}

// use returns the status of an existing queue, and restarts its idle time.
func (t *Topology) use(ctx context.Context, q queue, asker mq.Owner) (mq.QueueStatus, error) {
	if !q.local {
		if err := t.registry.Barrier(ctx); err != nil {
			return mq.QueueStatus{}, err
		}
	}
	status := t.cfg.Homes.Statuses(ctx, []*mq.Queue{q.Queue}, asker, true)[0]
	if status.Down {
		return status, down(q.Name)
	}
	if q.implicit {
		return status, nil
	}
	if now, err := t.lookup(ctx, q.Name); now.Queue == nil || now.ID != q.ID { // it was being deleted
		return status, cmp.Or[error](err, errConflict)
	}
	return status, nil
}

func down(name mq.Name) error {
	return api.Errorf(api.CodeLeaderNotAvailable, "%s is unavailable: try again shortly", subject{"queue", name})
}

func (t *Topology) create(ctx context.Context, req mq.DeclareQueue) (none mq.QueueStatus, _ error) {
	v := get(t, t.vhosts, req.Name.VHost)
	switch {
	case v == nil:
		return none, noVHost(req.Name.VHost)
	case req.Exclusive && get(t, t.connections, req.Owner) == nil:
		return none, mq.Refuse(mq.PreconditionFailed, "an exclusive queue needs an open connection")
	}
	req.QueueDefinition = withDefaultType(req.QueueDefinition, v)
	if req.Imported {
		req.QueueDefinition = withoutForeignArguments(req.QueueDefinition)
	}
	if err := cmp.Or(checkArguments(req.QueueDefinition), checkType(req.QueueDefinition)); err != nil {
		return none, err
	}
	if isStream(req.QueueDefinition) {
		if err := t.requireTopicQueues("a stream"); err != nil {
			return none, err
		}
	}
	if err := t.checkConfinement(req.Confined); err != nil {
		return none, err
	}
	if err := t.registry.Join(ctx); err != nil {
		return none, err
	}
	if err := t.admitQueue(ctx, req.Name); err != nil {
		return none, err
	}
	if req.Durable {
		return t.createDurable(ctx, req)
	}
	if err := req.Checks.CheckSource(""); err != nil {
		return none, err
	}
	q, err := t.createVolatile(ctx, req)
	if err != nil {
		return none, err
	}
	return mq.QueueStatus{Queue: *q, Leader: q.Home}, nil
}

// checkConfinement keeps the mark of a confined queue or policy from brokers that cannot read it. Permissions and tags
// need the same level, but the authorizer also sets the mark if the caller's ACLs change between two of its checks.
func (t *Topology) checkConfinement(confined bool) error {
	if !confined {
		return nil
	}
	return t.requireLevel(feature.HostPermissions, "a dead-letter route without an ACL")
}

func (t *Topology) holderFor(req mq.DeclareQueue) mq.Owner {
	if req.Exclusive {
		return req.Owner
	}
	return mq.Owner{Broker: t.route.ID, Epoch: t.registry.Epoch()}
}

func (t *Topology) createVolatile(ctx context.Context, req mq.DeclareQueue) (*mq.Queue, error) {
	if req.Name.Name == "" || req.Name.Name == mq.ReplyTo {
		return t.createLocal(req)
	}
	_, subscribed := t.subscriptionOf(req.Name)
	if adoptable(req.Name) && (subscribed || t.isQueue(t.route.Metadata.Latest().Topic(req.Name.Topic()))) {
		if q, err := t.find(ctx, req.Name); err != nil || q.Queue != nil {
			return nil, cmp.Or[error](err, errConflict)
		}
	}
	holder := t.holderFor(req)
	if !t.Alive(holder) {
		return nil, errConflict
	}
	return t.store(ctx, queueEntry(req.QueueDefinition, newID(), holder, declared))
}

// createDurable creates the topic, and then the entry while the topic elects its leader. A crash in between leaves an
// empty topic, which the next declaration takes over.
func (t *Topology) createDurable(ctx context.Context, req mq.DeclareQueue) (none mq.QueueStatus, _ error) {
	name, e := req.Name.Topic(), queueEntry(req.QueueDefinition, mq.QueueID{}, mq.Owner{}, declared)
	if !t.registry.HasRoom(e) {
		return none, errFull
	}
	if !t.registry.TenantHasRoom(e) {
		return none, errTenantFull
	}
	if _, subscribed := t.subscriptionOf(req.Name); subscribed || req.DeclaredSource() != "" {
		return t.declareSubscription(ctx, req)
	}
	if err := req.Checks.CheckSource(""); err != nil {
		return none, err
	}
	err := t.cfg.Topics.StartTopic(ctx, t.newTopic(req.QueueDefinition))
	existed := err != nil && api.CodeOf(err) == api.CodeTopicAlreadyExists
	if err != nil && !existed {
		return none, err
	}
	stored, err := t.route.FindTopic(ctx, name)
	if _, subscribed := t.subscriptionOf(req.Name); subscribed { // FindTopic has brought the metadata up to date
		return none, errConflict
	}
	takesOver := err == nil && existed && (!t.isPlain(stored) || t.streamOrigin(stored) == mq.OriginCreated)
	if takesOver && req.Checks.StreamTakeover != nil {
		err = req.Checks.StreamTakeover()
	}
	if err == nil && existed {
		err = req.Checks.CheckSource("") // the topic may be newer than the first check
	}
	if err == nil {
		err = t.checkTopic(req.QueueDefinition, stored)
	}
	if err != nil {
		return none, err
	}
	e.ID = stored.ID
	origin, err := t.newOrigin(existed)
	if err != nil {
		return none, err
	}
	if isStream(req.QueueDefinition) {
		origin = t.streamOrigin(stored)
	}
	q, err := t.store(ctx, withOrigin(e, origin))
	switch {
	case err != nil:
		return none, err
	case existed:
		return t.use(ctx, queue{Queue: q}, req.Owner)
	}
	t.cfg.Topics.AwaitElections(ctx, name)
	return mq.QueueStatus{Queue: *q, Leader: t.route.Leader(stored.Partitions[0])}, nil
}

func (t *Topology) newTopic(d mq.QueueDefinition) api.CreateTopicRequest {
	if isStream(d) {
		return t.streamTopic(d)
	}
	return api.CreateTopicRequest{Name: d.Name.Topic(), Partitions: 1, AllowCollision: true,
		Settings: maps.Clone(t.cfg.TopicSettings)}
}

// newOrigin returns the origin of a durable queue that is registered now.
func (t *Topology) newOrigin(topicExisted bool) (mq.Origin, error) {
	level, err := t.route.Level(feature.QueuePolicies, api.CodeCoordinatorNotAvailable)
	switch {
	case level < feature.QueuePolicies:
		return mq.OriginUnknown, err
	case topicExisted:
		return mq.OriginAdopted, nil
	}
	return mq.OriginCreated, nil
}

// store registers a queue and returns it, even if it has expired already.
func (t *Topology) store(ctx context.Context, e registry.Entry) (*mq.Queue, error) {
	if err := t.submit(ctx, registry.Create, e); err != nil {
		return nil, err
	}
	return t.withSettings(e).Queue, nil
}

func (t *Topology) withSettings(e registry.Entry) queue {
	q := readQueue(e, contents(e))
	t.setPolicy(&q, t.policiesOf(q.Name.VHost).choose(t.ctx, queueTarget(q.Queue)))
	return q
}

// MarkConsumed implements mq.Directory.
func (t *Topology) MarkConsumed(ctx context.Context, q *mq.Queue) error {
	return t.attempt(ctx, q.Name.VHost, func(ctx context.Context) error {
		now := get(t, t.byTopic, storedAs(q))
		if now == nil || now.ID != q.ID || now.Consumed {
			return nil
		}
		e := withOrigin(queueEntry(now.QueueDefinition, q.ID, mq.Owner{}, consumed), now.Origin)
		if now.Subscription != "" {
			e = withSource(e, now.Topic, now.TopicID)
		}
		return t.submit(ctx, registry.Create, e)
	})
}

// deadLetterWait is how long DeleteQueue waits for the queue's dead letters to be stored, before it refuses.
const deadLetterWait = 15 * time.Second

// awaitStatus asks the leader of a durable queue until it answers or the deadline has passed. A queue that is down is
// deleted without a check of its dead letters, so a leader that is only slow must not count as down.
func (t *Topology) awaitStatus(ctx context.Context, q *mq.Queue, asker mq.Owner, deadline time.Time) mq.QueueStatus {
	for pauses := wake.NewBackoff(time.Millisecond, 100*time.Millisecond); ; {
		status := t.cfg.Homes.Statuses(ctx, []*mq.Queue{q}, asker, false)[0]
		slow := status.Down && q.Topic != "" && !q.Stream && status.Leader != api.NoBroker
		if !slow || time.Now().After(deadline) || get(t, t.queues, q.Name).Queue == nil {
			return status
		}
		if !wake.Pause(ctx, pauses.NextBackOff()) {
			return status
		}
	}
}

// DeleteQueue implements mq.Topology.
func (t *Topology) DeleteQueue(ctx context.Context, req mq.DeleteQueue) (ready int64, err error) {
	began := time.Now()
	err = t.attempt(ctx, req.Name.VHost, func(ctx context.Context) error {
		q, err := t.findFor(ctx, req.Name, req.Owner, req.Checks)
		if mq.RefusalOf(err) == mq.NotFound || q.implicit {
			return t.registry.Barrier(ctx)
		} else if err != nil {
			return err
		}
		status := t.awaitStatus(ctx, q.Queue, req.Owner, began.Add(deadLetterWait))
		switch s := (subject{"queue", req.Name}); {
		case status.Down && (req.IfUnused || req.IfEmpty):
			return down(req.Name)
		case req.IfEmpty && status.Ready+status.Delayed > 0, req.IfEmpty && q.Settings.KeepDeadLetters && status.Dead > 0:
			return mq.Refuse(mq.PreconditionFailed, "%s not empty", s)
		case req.IfUnused && len(status.Consumers) > 0:
			return mq.RefuseInUse(s)
		case status.Dead > 0 && q.Settings.DeadLetterExchange != nil && time.Since(began) < deadLetterWait:
			return api.Errorf(api.CodeRequestTimedOut, "%s is still storing dead letters", s)
		case status.Dead > 0 && q.Settings.DeadLetterExchange != nil:
			return deadLettersWaiting(q.Queue, status.Dead)
		case q.local && q.Home != t.route.ID:
			if err := t.askToRegister(ctx, q); err != nil {
				return err
			}
		}
		if !q.Stream && (!status.Down || ready == 0) { // an earlier attempt may have closed the queue
			ready = status.Ready + status.Delayed
		}
		return t.Remove(ctx, q.Queue)
	})
	return ready, err
}

func deadLettersWaiting(q *mq.Queue, n int64) error {
	advice := "repair their route"
	if q.Subscription == "" { // the topic of a subscription has other readers
		advice += ", or delete the queue's topic, which drops them"
	}
	return mq.Refuse(mq.PreconditionFailed, "%s has %d dead letters that no queue has taken: %s",
		subject{"queue", q.Name}, n, advice)
}

// keepsTopic reports whether a queue's topic outlives it. Programs delete queues by name without knowing what they are.
func keepsTopic(q *mq.Queue) bool { return q.Stream && q.Origin != mq.OriginCreated }

// Remove implements mq.Directory. It deletes the topic or subscription, and then the entry. After a crash in between,
// the sweeper deletes the entry.
func (t *Topology) Remove(ctx context.Context, q *mq.Queue) error {
	if t.dropLocal(q.Name, false) {
		return nil
	}
	if err := t.checkRemoval(q); err != nil {
		return err
	}
	if keepsTopic(q) {
		return t.unregister(ctx, q)
	}
	if q.Subscription != "" {
		if err := t.cfg.Subscriptions.Drop(ctx, q.Subscription, q.ID); err != nil {
			return err
		}
	} else if q.Topic != "" {
		if err := t.cfg.Topics.DeleteTopic(ctx, api.DeleteTopicRequest{Name: q.Topic, ID: q.ID}); err != nil {
			if deleted, _ := t.topicDeleted(ctx, q); !deleted {
				return err
			}
		}
	} else if q.Home == t.route.ID && get(t, t.queues, q.Name).Queue == nil {
		return nil
	}
	return t.unregister(ctx, q)
}

func (t *Topology) unregister(ctx context.Context, q *mq.Queue) error {
	err := t.submit(ctx, registry.Delete, registry.Entry{Key: keyOf(registry.Queue, q.Name), ID: q.ID})
	if err == nil {
		t.dropLocal(q.Name, true)
	}
	return err
}
