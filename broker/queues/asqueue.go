package queues

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
)

// Subscriptions that are queues (api.SubscriptionQueue). Package queueadmin creates them.

func (q *Queues) describeSubscriptionQueue(s *metadata.State, name string) (api.QueueDescription, bool) {
	sub, ok := s.SubscriptionQueue(name)
	if !ok {
		return api.QueueDescription{}, false
	}
	c := s.TopicConfig(sub.Topic, q.route.ID)
	return q.describeAsQueue(s, sub, &c), true
}

// describeAsQueue takes the configuration of the subscription's topic, which a list parses once for all subscriptions.
func (q *Queues) describeAsQueue(
	s *metadata.State, sub metadata.SubscriptionQueue, c *metadata.TopicConfig,
) api.QueueDescription {
	name := sub.Name
	rules, own := c.Queue, s.Group(name)
	if !rules.Enabled {
		rules = q.shareConfig(s, name)
		rules.DeadLetter = own[metadata.ShareDeadLetter]
	}
	rules = rules.For(own)
	return api.QueueDescription{
		Name: name, Topic: sub.Topic.Name, Lock: rules.Lock, Delay: rules.Delay, Order: rules.Order,
		Deliveries: rules.Deliveries, DeadLetter: rules.DeadLetter, Retention: c.RetentionAge,
		Notes: metadata.Notes(own), MaxBatchBytes: c.MaxMessageBytes,
	}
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
// drop it. Its settings go last, so that the controller or another call can finish after a failure.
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
	req := adminRequest{Op: opDrop, Browse: api.BrowseRequest{QueueRef: ref}, Nonce: nonce}
	if err := q.changeAll(ctx, req); err != nil {
		return err
	}
	return change(func(cmd *metadata.AlterGroup, set map[string]string) { cmd.Unset = slices.Sorted(maps.Keys(set)) })
}

// dropIn carries out opDrop in a partition. It does nothing if the request is for an earlier subscription of the name.
func (q *Queues) dropIn(ctx context.Context, attempt queue.Attempt, p partition, req adminRequest) error {
	ref := req.Browse.QueueRef
	return p.ForgetIf(ctx, attempt, ref.Subscription, func() (bool, error) {
		synced := q.route.Sync(ctx) // also, a subscription that is gone must not begin anew here (begin)
		if !synced && req.Nonce != "" {
			return false, q.route.CannotTell(api.TopicPartition{Topic: ref.Queue, Partition: p.number})
		}
		return settingsIn(q.route.Metadata.Latest(), ref.Queue, ref.Subscription)[api.SubscriptionQueue] == req.Nonce, nil
	})
}

// finishDropPause is how long the controller leaves a deletion to its caller, and how long it waits between attempts.
const finishDropPause = 2 * time.Second

// isDeletingQueue reports whether a subscription is a queue that dropQueue has marked.
func isDeletingQueue(s *metadata.State, name string) bool {
	set := s.Group(name)
	return set[api.SubscriptionQueue] != "" && set[api.SubscriptionDetached] == api.SubscriptionDeleting
}

// finishDrop makes one attempt to finish the deletion of a queue that is marked in s.
func (q *Queues) finishDrop(ctx context.Context, s *metadata.State, name string) {
	set := s.Group(name)
	ref := api.QueueRef{Queue: s.SubscribedTopic(set[api.SubscriptionTopic]), Subscription: name}
	if ref.Queue == "" { // the topic was not restored
		q.alterIfSame(ctx, s, &metadata.AlterGroup{Group: name, Unset: slices.Sorted(maps.Keys(set))})
		return
	}
	ctx, cancel := context.WithTimeout(ctx, q.route.CallTimeout)
	defer cancel()
	if err := q.dropQueue(ctx, ref, set[api.SubscriptionQueue]); err != nil {
		q.route.Logger.Debug("deleting a subscription's queue; will retry", "subscription", name, "error", err)
	}
}
