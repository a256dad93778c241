package topology

import (
	"context"
	"maps"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// A durable queue can be a subscription to a topic (api.SubscriptionQueue). The subscription then takes the place of
// the queue's own topic: it has that topic's name, and it is created and deleted before the queue's entry.

// Subscriptions creates and deletes the subscriptions that are queues. It checks no ACLs.
type Subscriptions interface {
	// Create succeeds if the queue exists with that topic.
	Create(ctx context.Context, ref api.QueueRef, latest bool) error
	// Drop succeeds if the queue with that ID is gone.
	Drop(ctx context.Context, name string, id mq.QueueID) error
}

func topicName(value any) string {
	if s, ok := value.(string); !ok || tenancy.Of(s) != tenancy.Default || metadata.ValidateTopicName(s) != nil {
		return "expected the name of a topic"
	}
	return ""
}

// checkSubscription refuses a definition that a subscription cannot have.
func checkSubscription(d mq.QueueDefinition) error {
	s := subject{"queue", d.Name}
	switch key := NeedsOnePartition(combine(&mq.Queue{QueueDefinition: d}, nil)); {
	case !d.Durable || d.Exclusive || d.Name.Name == "" || reserved(d.Name.Name): // a generated name is reserved
		return invalidArgument(s, mq.SourceArgument, "the queue must be durable, have a name, and not be exclusive")
	case isStream(d):
		return invalidArgument(s, "x-queue-type", "a subscription to a topic cannot be a stream")
	case key != "":
		return invalidArgument(s, key, "a subscription to a topic does not support it")
	}
	return nil
}

// sameSource refuses a declaration that names another topic than its queue reads. source is mq.Queue.Source.
func sameSource(d mq.QueueDefinition, source string) error {
	if declared := d.DeclaredSource(); declared != "" && declared != source {
		return mq.Refuse(mq.PreconditionFailed, "inequivalent arg '%s' for %s: it exists, and does not read topic '%s'",
			mq.SourceArgument, subject{"queue", d.Name}, declared)
	}
	return nil
}

// asSubscription removes what a policy may set, but what only a topic's own queue with one partition can have.
func asSubscription(s mq.QueueSettings) mq.QueueSettings {
	s.MaxLength, s.MaxBytes = mq.Unlimited, mq.Unlimited
	s.MaxPriority, s.TwoPriorities, s.SingleActive = 0, false, false
	s.RetentionMs, s.RetentionBytes = nil, nil
	return s
}

func (t *Topology) subscriptionOf(name mq.Name) (metadata.SubscriptionQueue, bool) {
	return t.route.Metadata.Latest().SubscriptionQueue(name.Topic())
}

// subscriptionEntry describes the queue of a subscription. Its arguments always name the topic, so that exported
// definitions do.
func subscriptionEntry(
	d mq.QueueDefinition, sub metadata.SubscriptionQueue, revision uint8, origin mq.Origin,
) registry.Entry {
	arguments := mq.Table{}
	maps.Copy(arguments, d.Arguments)
	arguments[mq.SourceArgument] = tenancy.Local(sub.Topic.Name)
	d.Arguments = arguments
	return withSource(withOrigin(queueEntry(d, sub.ID(), mq.Owner{}, revision), origin), sub.Topic.Name, sub.Topic.ID)
}

// adoptSubscription registers a subscription that was created through another protocol.
func (t *Topology) adoptSubscription(ctx context.Context, name mq.Name, sub metadata.SubscriptionQueue) (queue, error) {
	e := subscriptionEntry(mq.QueueDefinition{Name: name}, sub, adopted, mq.OriginAdopted)
	if err := t.submit(ctx, registry.Create, e); err != nil && err != errConflict {
		return queue{}, err
	}
	return t.lookup(ctx, name)
}

// declareSubscription registers the subscription with a queue's name, and first creates it if the declaration names a
// topic. A crash in between leaves the subscription, which the next declaration takes over.
func (t *Topology) declareSubscription(ctx context.Context, req mq.DeclareQueue) (none mq.QueueStatus, _ error) {
	if err := checkSubscription(req.QueueDefinition); err != nil {
		return none, err
	}
	if err := t.syncMetadata(ctx, req.Name.Topic()); err != nil {
		return none, err
	}
	sub, existed := t.subscriptionOf(req.Name)
	origin := mq.OriginAdopted
	if !existed {
		if err := t.subscribe(ctx, req.QueueDefinition, req.Checks); err != nil {
			return none, err
		}
		var ok bool
		if sub, ok = t.subscriptionOf(req.Name); !ok {
			return none, errConflict
		}
		origin = mq.OriginCreated
	}
	if err := sameSource(req.QueueDefinition, sub.Topic.Name); err != nil {
		return none, err
	}
	if err := req.Checks.CheckSource(sub.Topic.Name); err != nil {
		return none, err
	}
	q, err := t.store(ctx, subscriptionEntry(req.QueueDefinition, sub, declared, origin))
	if err != nil {
		return none, err
	}
	if q.Settings.Expires != mq.Unlimited && !existed { // it may have expired already, which is no conflict
		return mq.QueueStatus{Queue: *q, Leader: t.route.Leader(sub.Topic.Partitions[0])}, nil
	}
	return t.use(ctx, queue{Queue: q}, req.Owner)
}

// subscribe creates the subscription that a declaration asks for.
func (t *Topology) subscribe(ctx context.Context, d mq.QueueDefinition, checks mq.Checks) error {
	source := d.DeclaredSource()
	if source == "" { // the subscription was deleted meanwhile
		return errConflict
	}
	if err := t.requireTopicQueues(mq.SourceArgument); err != nil {
		return err
	}
	if err := checks.CheckSource(source); err != nil {
		return err
	}
	if stored := t.topicOf(source); isDemoted(stored) {
		return mirroredQueue(d.Name, stored)
	}
	ref := api.QueueRef{Queue: source, Subscription: d.Name.Topic()}
	err := t.cfg.Subscriptions.Create(ctx, ref, d.Arguments[mq.SourceStartArgument] == "latest")
	if err == nil {
		return t.syncMetadata(ctx, source)
	}
	switch api.CodeOf(err) {
	case api.CodeUnknownTopicOrPartition:
		return mq.Refuse(mq.NotFound, "no topic '%s' for %s", source, subject{"queue", d.Name})
	case api.CodeTopicAlreadyExists, api.CodeInvalidTopic, api.CodeInvalidConfig, api.CodePolicyViolation:
		return invalidArgument(subject{"queue", d.Name}, mq.SourceArgument, err.Error())
	}
	return err
}

// takesNoMessages refuses a publish or a binding. Every other reader of the topic would get the messages too. The text
// does not name the topic, because the caller may have a permission only on the queue's name.
func takesNoMessages(q *mq.Queue) error {
	return mq.Refuse(mq.AccessRefused, "%s is a subscription, and takes no messages of its own: publish to its topic",
		subject{"queue", q.Name})
}

// DeclaredSubscriptions lists the subscriptions to a topic that clients have declared as queues.
func (t *Topology) DeclaredSubscriptions(ctx context.Context, topic *metadata.Topic) (list []*mq.Queue, _ error) {
	if !t.registry.Exists() {
		return nil, nil
	}
	if err := t.current(ctx, topic.Name); err != nil {
		return nil, err
	}
	for sub := range t.route.Metadata.Latest().SubscriptionQueues(topic) {
		if q := get(t, t.byTopic, sub.Name); q != nil && q.ID == sub.ID() && !get(t, t.queues, q.Name).adopted {
			list = append(list, q)
		}
	}
	return list, nil
}
