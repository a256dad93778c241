package queues

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// HasSubscription reports whether a subscription belongs to a topic, is in its subscriptions.only, or has begun in one
// of its partitions.
func (q *Queues) HasSubscription(ctx context.Context, ref api.QueueRef) (bool, error) {
	if q.definesSubscription(ref) {
		return true, nil
	}
	replies, err := q.askAll(ctx, adminRequest{Op: opList, OnlyNamed: true, Browse: api.BrowseRequest{QueueRef: ref}})
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(replies, func(r adminReply) bool { return slices.Contains(r.Subscribers, ref.Subscription) }) {
		return true, nil
	}
	q.route.Sync(ctx) // another broker may just have defined it
	return q.definesSubscription(ref), nil
}

func (q *Queues) definesSubscription(ref api.QueueRef) bool {
	s, bound := q.subscription(q.route.Metadata.Latest(), ref.Subscription)
	return bound && s.Topic == ref.Queue || slices.Contains(q.named(ref.Queue), ref.Subscription)
}

// requireSubscription refuses a name that no subscription has. The partitions would treat it as one that is about to
// begin, with all messages of the log as its backlog. That is right for a name with settings, which was set up for it.
func (q *Queues) requireSubscription(ctx context.Context, ref api.QueueRef) error {
	if ref.Subscription == "" {
		return nil
	}
	exists, err := q.HasSubscription(ctx, ref)
	set := q.route.Metadata.Latest().Group(ref.Subscription)
	configured := len(set) > 0 && set[api.SubscriptionTopic] == ""
	if err == nil && !exists && !configured {
		return api.Errorf(api.CodeUnknownGroup,
			"topic %q has no subscription %q: 'flotilla topic readers' lists its readers", ref.Queue, ref.Subscription)
	}
	return err
}
