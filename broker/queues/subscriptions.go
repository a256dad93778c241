package queues

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Subscriptions to one topic (api.SubscriptionTopic). They exist in the metadata. What they have settled is with the
// partitions.

// DescribeSubscription implements api.Queues.
func (q *Queues) DescribeSubscription(ctx context.Context, name string) (api.SubscriptionDescription, error) {
	if s, ok := q.subscription(q.route.Metadata.Latest(), name); ok {
		return s, nil
	}
	synced := q.route.Sync(ctx)
	if s, ok := q.subscription(q.route.Metadata.Latest(), name); ok {
		return s, nil
	}
	if !synced {
		return api.SubscriptionDescription{}, api.Errorf(api.CodeLeaderNotAvailable,
			"broker %d cannot currently determine whether there is a subscription %q: try again shortly", q.route.ID, name)
	}
	return api.SubscriptionDescription{}, api.Errorf(api.CodeUnknownGroup, "there is no subscription %q", name)
}

// ListSubscriptions implements api.Queues.
func (q *Queues) ListSubscriptions(ctx context.Context) (out []api.SubscriptionDescription, err error) {
	q.route.Sync(ctx)
	state := q.route.Metadata.Latest()
	for _, name := range state.GroupNames() {
		if s, ok := q.subscription(state, name); ok {
			out = append(out, s)
		}
	}
	return out, nil
}

func (q *Queues) subscription(state *metadata.State, name string) (api.SubscriptionDescription, bool) {
	set := state.Group(name)
	id := set[api.SubscriptionTopic]
	if id == "" {
		return api.SubscriptionDescription{}, false
	}
	out := api.SubscriptionDescription{Name: name, Topic: state.SubscribedTopic(id), Settings: set}
	if t := state.Topic(out.Topic); t != nil {
		if c := state.LogConfig(t, q.route.ID); c.Deletes && !c.Queue.Enabled && c.RetentionAge >= 0 {
			out.Kept = max(c.RetentionAge, time.Millisecond)
		}
	}
	return out, true
}

// begin has a subscription begin in a partition that was added to its topic later. CodeUnknownGroup: there is no such
// subscription, or not any more. CodePolicyViolation: it is detached.
func (q *Queues) begin(ctx context.Context, p partition, ref api.QueueRef) error {
	state := q.route.Metadata.Latest()
	if state.Group(ref.Subscription)[api.SubscriptionTopic] == "" { // this broker may not know a new one yet
		if _, err := q.DescribeSubscription(ctx, ref.Subscription); err != nil {
			return err
		}
		state = q.route.Metadata.Latest()
	}
	traits := state.Catalog.Traits(catalog.Group(ref.Subscription))
	if s, _ := q.subscription(state, ref.Subscription); s.Topic != ref.Queue || traits.Deleting {
		return q.retryIfRetained(ref,
			api.Errorf(api.CodeUnknownGroup, "there is no subscription %q to topic %q", ref.Subscription, ref.Queue))
	}
	if traits.Detached {
		return api.Errorf(api.CodePolicyViolation, "subscription %q is detached from its topic", ref.Subscription)
	}
	if p.Begun(ref.Subscription) {
		return nil
	}
	return p.Seek(ctx, queue.Attempt{}, ref.Subscription, 0, true)
}

// SeekQueue implements api.Queues.
func (q *Queues) SeekQueue(ctx context.Context, ref api.QueueRef, to api.QueuePosition) error {
	if level, err := q.route.Level(feature.Subscriptions, api.CodeLeaderNotAvailable); err != nil {
		return err
	} else if level < feature.Subscriptions {
		return api.Errorf(api.CodePolicyViolation, "queue %q can seek once all brokers are upgraded", ref.Queue)
	}
	switch to.Kind {
	case 0, api.PositionEarliest, api.PositionLatest, api.PositionTimestamp:
	default:
		return api.Errorf(api.CodeInvalidRequest, "a queue cannot seek to a position of kind %d", to.Kind)
	}
	if q.nameTooLong(to.Like) || to.Kind == 0 && (to.Like == "" || to.Like == ref.Subscription) {
		return api.Errorf(api.CodeInvalidRequest, "seeking to another subscription's position requires its name")
	}
	q.touch(ref.Subscription)
	q.touch(to.Like)
	return q.changeAll(ctx, adminRequest{Op: opGoTo, Browse: api.BrowseRequest{QueueRef: ref}, To: to})
}

// goTo has a subscription go on at a position in a partition that this broker leads.
func (q *Queues) goTo(ctx context.Context, a queue.Attempt, p partition, ref api.QueueRef, to api.QueuePosition) error {
	if err := q.admitSubscription(p, ref); err != nil {
		return err
	}
	if to.Kind == 0 {
		return p.Like(ctx, a, ref.Subscription, to.Like)
	}
	tp := api.TopicPartition{Topic: ref.Queue, Partition: p.number}
	h, err := q.route.LedHereNow(tp)
	if err != nil {
		return err
	}
	log := h.Open()
	if log == nil {
		return q.route.LeaderElsewhere(tp, api.NoBroker)
	}
	offsets := log.Offsets()
	at := offsets.End(record.ReadCommitted)
	switch to.Kind {
	case api.PositionEarliest:
		at = offsets.LogStart
	case api.PositionTimestamp:
		found, _, ok, err := log.OffsetForTimestamp(to.Timestamp, record.ReadCommitted)
		if err != nil {
			return err
		}
		if ok {
			at = found
		}
	}
	return p.Seek(ctx, a, ref.Subscription, at, to.Begin)
}

// named are the subscriptions for which a queue keeps all messages, whether they have begun or not.
func (q *Queues) named(topic string) []string {
	if s := q.parseSettings(q.route.Metadata.Latest(), topic, ""); s.Queue {
		return s.Only
	}
	return nil
}

// subscribes says whether a group is a subscription to this one topic.
func (q *Queues) subscribes(group, topic string) bool {
	state := q.route.Metadata.Latest()
	s, ok := q.subscription(state, group)
	return ok && s.Topic == topic && !state.Catalog.Traits(catalog.Group(group)).Detached
}
