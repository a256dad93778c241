package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// Topologies and tasks in the forms of StreamsGroupHeartbeat and StreamsGroupDescribe.

// convert keeps nil and empty apart, because null means "unchanged" in these APIs.
func convert[From, To any](list []From, f func(From) To) []To {
	if list == nil {
		return nil
	}
	out := make([]To, len(list))
	for i, item := range list {
		out[i] = f(item)
	}
	return out
}

// kafkaInternalTopics may not be part of a topology.
var kafkaInternalTopics = []string{"__consumer_offsets", "__transaction_state", "__share_group_state"}

// fromTopology checks the names while they have no tenant's prefix. It returns nil for nil.
func fromTopology(in *kmsg.StreamsGroupHeartbeatRequestTopology) (*streamsgroup.Topology, error) {
	if in == nil {
		return nil, nil
	}
	t := &streamsgroup.Topology{Epoch: in.Epoch, Subtopologies: convert(in.Subtopologies, fromSubtopology)}
	for _, name := range t.Topics() {
		if unknownTopic(name, true) == errInvalidTopic || slices.Contains(kafkaInternalTopics, name) {
			return nil, streamsgroup.InvalidTopology("%.300q is not a valid topic name, or is reserved", name)
		}
	}
	for _, s := range in.Subtopologies {
		if len(s.SourceTopicRegex) > 0 {
			return nil, api.Errorf(api.CodeInvalidRequest,
				"the streams protocol has no regular expressions for source topics yet: use the classic protocol")
		}
	}
	return t, nil
}

func fromSubtopology(s kmsg.StreamsGroupHeartbeatRequestTopologySubtopology) streamsgroup.Subtopology {
	return streamsgroup.Subtopology{
		ID: s.SubtopologyID, Sources: s.SourceTopics, RepartitionSinks: s.RepartitionSinkTopics,
		RepartitionSources: convert(s.RepartitionSourceTopics, fromTopicInfo),
		Changelogs:         convert(s.StateChangelogTopics, fromTopicInfo),
		Copartitions: convert(s.CopartitionGroups,
			func(c kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup) streamsgroup.Copartition {
				return streamsgroup.Copartition{Sources: c.SourceTopics, RepartitionSources: c.RepartitionSourceTopics}
			}),
	}
}

func toSubtopology(s streamsgroup.Subtopology) kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology {
	return kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
		SubtopologyID: s.ID, SourceTopics: s.Sources, RepartitionSinkTopics: s.RepartitionSinks,
		RepartitionSourceTopics: convert(s.RepartitionSources, toTopicInfo),
		StateChangelogTopics:    convert(s.Changelogs, toTopicInfo),
	}
}

func fromTopicInfo(t kmsg.TopicInfo) streamsgroup.InternalTopic {
	return streamsgroup.InternalTopic{Name: t.Topic, Partitions: t.NumPartitions, ReplicationFactor: t.ReplicationFactor,
		Settings: convert(t.Configs, func(c kmsg.TopicInfoConfig) streamsgroup.Pair {
			return streamsgroup.Pair{Key: c.Key, Value: c.Value}
		})}
}

func toTopicInfo(t streamsgroup.InternalTopic) kmsg.TopicInfo {
	return kmsg.TopicInfo{Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: t.ReplicationFactor,
		Configs: convert(t.Settings, func(p streamsgroup.Pair) kmsg.TopicInfoConfig {
			return kmsg.TopicInfoConfig{Key: p.Key, Value: p.Value}
		})}
}

func fromTaskIDs(sets []kmsg.TaskIDs) (tasks []streamsgroup.Task) {
	for _, set := range sets {
		for _, p := range set.Partitions {
			tasks = append(tasks, streamsgroup.Task{Subtopology: set.SubtopologyID, Partition: p})
		}
	}
	return tasks
}

// toTaskIDs never returns nil.
func toTaskIDs(tasks []streamsgroup.Task) []kmsg.TaskIDs {
	out := []kmsg.TaskIDs{}
	for _, set := range streamsgroup.BySubtopology(tasks) {
		out = append(out, kmsg.TaskIDs{SubtopologyID: set.Subtopology, Partitions: set.Partitions})
	}
	return out
}

func fromTaskOffset(o kmsg.TaskOffset) streamsgroup.TaskOffset {
	return streamsgroup.TaskOffset{Task: streamsgroup.Task{Subtopology: o.SubtopologyID, Partition: o.Partition},
		Offset: o.Offset}
}

func toTaskOffset(o streamsgroup.TaskOffset) kmsg.TaskOffset {
	return kmsg.TaskOffset{SubtopologyID: o.Subtopology, Partition: o.Partition, Offset: o.Offset}
}
