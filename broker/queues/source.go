package queues

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// source is the topic and subscription on which a receive began. Leaders know them only by name, and a name can be
// reused while the receive waits. One goroutine uses a source.
type source struct {
	q            *Queues
	ref          api.QueueRef
	topic        *metadata.Topic
	subscribedTo string // the setting api.SubscriptionTopic, if the subscription has it
	waited       bool
	woken        bool // the last wait ended before its time
	deleted      bool
}

func (q *Queues) sourceOf(t *metadata.Topic, ref api.QueueRef) source {
	return source{q: q, ref: ref, topic: t,
		subscribedTo: settingsIn(q.route.Metadata.Latest(), ref.Queue, ref.Subscription)[api.SubscriptionTopic]}
}

// gone reports whether this or an earlier call has found the source deleted.
func (s *source) gone() bool {
	state := s.q.route.Metadata.Latest()
	if t := state.Topic(s.ref.Queue); t == nil || t.ID != s.topic.ID ||
		s.subscribedTo != "" && state.Group(s.ref.Subscription)[api.SubscriptionTopic] != s.subscribedTo {
		s.deleted = true
	}
	return s.deleted
}

// take takes messages, but after a wait none of the source's successor. The first take needs no check: the request may
// be meant for a successor that this broker does not know yet.
func (s *source) take(ctx context.Context, req api.ReceiveRequest) ([]api.Delivery, error) {
	if req.Subscribed && req.Wait >= idleAfter && !s.woken && s.q.lookouts.idle(s.ref) {
		return nil, nil // an idle stream costs the leaders nothing
	}
	if !s.waited {
		return s.q.takeAnywhere(ctx, req)
	}
	if s.gone() {
		return nil, nil
	}
	out, err := s.q.takeAnywhere(ctx, req)
	if slices.ContainsFunc(out, s.fromNewPartition) {
		s.q.route.Sync(ctx) // the topic has grown or was replaced, and the leader may have learned that first
	}
	if len(out) > 0 && s.gone() {
		s.q.giveBackLater(s.ref, out)
		return nil, nil
	}
	return out, err
}

// fromNewPartition goes by the partition ID at the end of the token.
func (s *source) fromNewPartition(d api.Delivery) bool {
	return int(d.Partition) >= len(s.topic.Partitions) ||
		binary.BigEndian.Uint16(d.Token[api.MessageTokenBytes-2:]) != uint16(s.topic.Partitions[d.Partition].Group)
}

// missing is the error for a deleted source. It is nil if the name is in use again, so that the client may ask anew.
func (s *source) missing(ctx context.Context) error {
	_, err := s.q.findQueue(ctx, s.ref)
	if err == nil && s.subscribedTo != "" {
		_, err = s.q.DescribeSubscription(ctx, s.ref.Subscription)
	}
	return err
}
