package queueadmin

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"maps"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Subscriber is the part of api.Broker that CreateSubscriptionQueue uses.
type Subscriber interface {
	DescribeTopic(ctx context.Context, name string) (api.TopicDescription, error)
	DescribeSubscription(ctx context.Context, name string) (api.SubscriptionDescription, error)
	SeekQueue(ctx context.Context, queue api.QueueRef, to api.QueuePosition) error
	DropSubscription(ctx context.Context, queue api.QueueRef) error
	AlterGroup(ctx context.Context, req api.AlterGroupRequest) error
}

// SubscriptionQueue describes a subscription that is a queue: see api.SubscriptionQueue.
type SubscriptionQueue struct {
	api.QueueRef
	Latest bool // a new subscription begins at the end of the topic, instead of with its oldest record
	Set    map[string]string
	Unset  []string
}

// CreateSubscriptionQueue creates the queue, or changes the settings of the one that exists. A subscription that has
// begun in the topic keeps its position. CodeTopicAlreadyExists: a topic, or a queue on another topic, has the name.
func CreateSubscriptionQueue(ctx context.Context, b Subscriber, q SubscriptionQueue) error {
	if q.Subscription == "" {
		return api.Errorf(api.CodeInvalidRequest, "a subscription name is required")
	}
	err := q.ensure(ctx, b)
	if err != nil && api.CodeOf(err) == api.CodeDuplicateResource { // another call may have created it meanwhile
		err = q.ensure(ctx, b)
	}
	if err != nil && api.CodeOf(err) == api.CodeDuplicateResource {
		return api.Errorf(api.CodePolicyViolation, "the subscription or group %q has settings already, which may apply to "+
			"other topics: remove them, or choose another name", q.Subscription)
	}
	return err
}

func (q SubscriptionQueue) ensure(ctx context.Context, b Subscriber) error {
	old, err := b.DescribeSubscription(ctx, q.Subscription)
	switch {
	case err != nil && api.CodeOf(err) != api.CodeUnknownGroup:
		return err
	case old.IsQueue() && old.Topic != q.Queue:
		return api.Errorf(api.CodeTopicAlreadyExists, "the queue %q exists, and reads another topic", q.Subscription)
	case old.IsQueue() && len(q.Set)+len(q.Unset) == 0:
		return nil
	case old.IsQueue():
		return b.AlterGroup(ctx, api.AlterGroupRequest{Group: old.Name, If: old.Settings, Set: q.Set, Unset: q.Unset})
	case old.Settings[api.SubscriptionQueue] != "":
		if err := finishDrop(ctx, b, old); err != nil {
			return err
		}
	}
	return q.create(ctx, b)
}

// finishDrop removes what is left of a queue whose deletion was interrupted, or whose topic was not restored.
func finishDrop(ctx context.Context, b Subscriber, old api.SubscriptionDescription) error {
	if old.Topic != "" {
		return b.DropSubscription(ctx, api.QueueRef{Queue: old.Topic, Subscription: old.Name})
	}
	return b.AlterGroup(ctx, api.AlterGroupRequest{Group: old.Name, If: old.Settings, Replace: true})
}

// create stores the position first and the settings last. A crash in between leaves an ordinary subscription, which the
// next call takes over.
func (q SubscriptionQueue) create(ctx context.Context, b Subscriber) error {
	t, err := b.DescribeTopic(ctx, q.Queue)
	if err != nil {
		return err
	}
	var id [16]byte
	_, _ = rand.Read(id[:]) // it never fails
	set := map[string]string{}
	maps.Copy(set, q.Set)
	set[api.SubscriptionTopic] = api.TopicAndID(t.Name, t.ID)
	set[api.SubscriptionQueue] = hex.EncodeToString(id[:])
	define := api.AlterGroupRequest{Group: q.Subscription, New: true, Set: set, ValidateOnly: true}
	if err := b.AlterGroup(ctx, define); err != nil {
		return err
	}
	start := api.QueuePosition{Kind: api.PositionEarliest, Begin: true}
	if q.Latest {
		start.Kind = api.PositionLatest
	}
	if err := b.SeekQueue(ctx, q.QueueRef, start); err != nil {
		return err
	}
	define.ValidateOnly = false
	return b.AlterGroup(ctx, define)
}
