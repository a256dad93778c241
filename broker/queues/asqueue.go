package queues

import (
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Subscriptions that are queues (api.SubscriptionQueue). Package queueadmin creates them.

func (q *Queues) describeSubscriptionQueue(s *metadata.State, name string) (api.QueueDescription, bool) {
	sub, ok := s.SubscriptionQueue(name)
	if !ok {
		return api.QueueDescription{}, false
	}
	c, own := s.TopicConfig(sub.Topic, q.route.ID), s.Group(name)
	rules := c.Queue
	if !rules.Enabled {
		rules = q.shareConfig(s, name)
		rules.DeadLetter = own[metadata.ShareDeadLetter]
	}
	rules = rules.For(own)
	return api.QueueDescription{
		Name: name, Topic: sub.Topic.Name, Lock: rules.Lock, Delay: rules.Delay, Order: rules.Order,
		Deliveries: rules.Deliveries, DeadLetter: rules.DeadLetter, Retention: c.RetentionAge,
		Notes: metadata.Notes(own), MaxBatchBytes: c.MaxMessageBytes,
	}, true
}

func (q *Queues) subscriptionQueueNames(topic string) (names []string) {
	s := q.route.Metadata.Latest()
	if t := s.Topic(topic); t != nil {
		for sub := range s.SubscriptionQueues(t) {
			names = append(names, sub.Name)
		}
	}
	return names
}

func (q *Queues) hasSubscriptionQueues(topic string) bool {
	s := q.route.Metadata.Latest()
	if t := s.Topic(topic); t != nil {
		for range s.SubscriptionQueues(t) {
			return true
		}
	}
	return false
}

// DropSubscriptionQueue removes a subscription that is a queue. It does nothing if the queue with that ID is gone.
func (q *Queues) DropSubscriptionQueue(ctx context.Context, name string, id [16]byte) error {
	s, err := q.route.UpToDate(ctx)
	if err != nil {
		return err
	}
	sub, ok := s.SubscriptionQueue(name)
	if !ok || sub.ID() != id {
		return nil
	}
	return q.dropQueue(ctx, api.QueueRef{Queue: sub.Topic.Name, Subscription: name}, s.Group(name)[api.SubscriptionQueue])
}

// dropQueue marks the subscription first, which stops its receivers and frees its name for a topic. Then the partitions
// drop it. Its settings go last, so that another call can finish after a crash.
func (q *Queues) dropQueue(ctx context.Context, ref api.QueueRef, nonce string) error {
	exists := false
	change := func(edit func(cmd *metadata.AlterGroup, set map[string]string)) error {
		return q.route.ChangeWith(ctx, func(s *metadata.State) (metadata.Command, error) {
			set := s.Group(ref.Subscription)
			exists = set[api.SubscriptionQueue] == nonce
			if !exists {
				return nil, nil
			}
			cmd := &metadata.AlterGroup{Group: ref.Subscription, If: s.GroupFingerprint(ref.Subscription)}
			edit(cmd, set)
			return cmd, nil
		})
	}
	err := change(func(cmd *metadata.AlterGroup, _ map[string]string) {
		cmd.Set = map[string]string{api.SubscriptionDetached: api.SubscriptionDeleting}
	})
	if err != nil || !exists {
		return err
	}
	if err := q.drop(ctx, ref); err != nil {
		return err
	}
	return change(func(cmd *metadata.AlterGroup, set map[string]string) { cmd.Unset = slices.Sorted(maps.Keys(set)) })
}
