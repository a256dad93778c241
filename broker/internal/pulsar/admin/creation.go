package admin

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
)

// A client opens a topic in three steps, possibly at three brokers: it asks for the partitions, looks up the leader,
// and attaches a producer or consumer there. Applications also take the first step alone, and in Pulsar that creates no
// non-partitioned topic. The third step is too late, because only an existing topic has a leader to look up. So the
// lookup creates the topic, but only if the first step has marked it as expected. A consumer that reconnects to a
// deleted topic skips the first step, and must not bring the topic back.

func (ns *Namespace) autoCreation() AutoCreation {
	return valueOr(ns.Policies.AutoCreation, AutoCreation{Allow: ns.broker.AutoCreateTopics()})
}

// ResolvePartitions is Resolve for a request for the partitions. It returns only the Name of a non-partitioned topic
// whose creation it leaves to ResolveLookup.
func (s *Service) ResolvePartitions(ctx context.Context, b api.Broker, n Name, create bool) (Topic, error) {
	t, err := s.Resolve(ctx, b, n, false)
	if !create || !Missing(err) {
		return t, err
	}
	ns, tp, ok := s.createdAtLookup(ctx, b, n)
	if ok && ns.createTopic(ctx, n, 0, nil, true) == nil {
		expected, err := ops.Invoke(ctx, b, pulsar.OpExpectPulsarTopic, pulsar.Operations.ExpectPulsarTopic, tp)
		if expected || err != nil {
			return Topic{Name: n}, err
		}
	}
	return s.Resolve(ctx, b, n, true)
}

// ResolveLookup is Resolve for a lookup. It creates a topic that ResolvePartitions has left to it.
func (s *Service) ResolveLookup(ctx context.Context, b api.Broker, n Name) (Topic, error) {
	t, err := s.Resolve(ctx, b, n, false)
	if !Missing(err) {
		return t, err
	}
	_, tp, ok := s.createdAtLookup(ctx, b, n)
	if !ok {
		return t, err
	}
	expected, err := ops.Invoke(ctx, b, pulsar.OpFindExpectedPulsarTopic, pulsar.Operations.FindExpectedPulsarTopic, tp)
	if err != nil {
		return t, err
	}
	return s.Resolve(ctx, b, n, expected) // if it is not expected any more, another lookup may just have created it
}

// createdAtLookup reports whether a missing topic would be created automatically, and not be partitioned.
func (s *Service) createdAtLookup(ctx context.Context, b api.Broker, n Name) (*Namespace, api.TopicPartition, bool) {
	ns, err := s.Namespace(ctx, b, n.Tenant, n.Namespace)
	if err != nil || n.Partition >= 0 {
		return nil, api.TopicPartition{}, false
	}
	auto := ns.autoCreation()
	return ns, api.TopicPartition{Topic: ns.visited.Qualify(ns.topic(n))}, auto.Allow && auto.Partitions == 0
}
