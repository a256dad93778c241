package topology

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// This file has the rules for queues with several partitions. Each partition has its own home, so nothing can order
// or count the messages and consumers of the whole queue.

// NeedsOnePartition returns the argument or policy key with which a queue cannot have several partitions, or "".
func NeedsOnePartition(s mq.QueueSettings) string {
	switch {
	case s.SingleActive:
		return "x-single-active-consumer"
	case s.MaxPriority > 0:
		return "x-max-priority"
	case s.MaxLength != mq.Unlimited:
		return "x-max-length"
	case s.MaxBytes != mq.Unlimited:
		return "x-max-length-bytes"
	}
	return ""
}

// isPartitioned reports whether a topic has several partitions, or can get them at any time.
func isPartitioned(stored *metadata.Topic) bool { return len(stored.Partitions) > 1 || stored.Grows() }

// checkPartitions refuses a definition that does not fit the partitions of its topic.
func (t *Topology) checkPartitions(d mq.QueueDefinition, stored *metadata.Topic) error {
	if !isPartitioned(stored) {
		return nil
	}
	if err := t.requireTopicQueues("a queue with several partitions"); err != nil {
		return err
	}
	if key := NeedsOnePartition(combine(&mq.Queue{QueueDefinition: d}, nil)); key != "" {
		return invalidArgument(subject{"queue", d.Name}, key,
			"it needs one partition, and the topic has several or "+metadata.AutoPartitionsMax)
	}
	return nil
}

func (t *Topology) requireTopicQueues(what string) error {
	return t.requireLevel(feature.TopicQueues, what)
}

func (t *Topology) requireLevel(needed feature.Level, what string) error {
	level, err := t.route.Level(needed, api.CodeCoordinatorNotAvailable)
	if err == nil && level < needed {
		return mq.Refuse(mq.PreconditionFailed,
			"%s needs feature level %d and the cluster has %d: upgrade all brokers first", what, needed, level)
	}
	return err
}

// ignoresLimits reports whether a queue must ignore length limits that its policies have.
func (t *Topology) ignoresLimits(q queue) bool {
	if !q.Durable || q.Stream {
		return false
	}
	if !limitsLength(q.Policies.Regular) && !limitsLength(q.Policies.Operator) {
		return false
	}
	if stored := t.topicOf(q.Topic); stored != nil && stored.ID == q.TopicID {
		return isPartitioned(stored)
	}
	return q.Origin == mq.OriginAdopted // the metadata is behind; followPartitions corrects the guess
}

func limitsLength(policy mq.Table) bool {
	return policy["max-length"] != nil || policy["max-length-bytes"] != nil
}

// followPartitions applies the policies of queues again whose topics have gained or lost the right to length limits.
func (t *Topology) followPartitions() {
	outdated := func(q queue) bool { return q.unlimited != t.ignoresLimits(q) }
	list := t.selectQueues(outdated)
	if len(list) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.announce()
	for _, found := range list {
		if q := t.queues[found.Name]; q.Queue != nil && outdated(q) {
			t.assignPolicy(queueTarget(q.Queue), q.policy)
		}
	}
}
