package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
)

// DescribeTopicPartitions, version 0 (KIP-966), is Metadata in pages. A request without topics means all.

// describedMax is the most partitions in one response.
const describedMax = 2000

func (s *service) describeTopicPartitions(
	ctx context.Context, r *request, req *kmsg.DescribeTopicPartitionsRequest,
) reply {
	resp := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	var names []string
	for _, t := range req.Topics {
		names = append(names, t.Topic)
	}
	if c := req.Cursor; c != nil && (c.Partition < 0 || names != nil && !slices.Contains(names, c.Topic)) {
		for _, name := range once(names) {
			out := kmsg.NewDescribeTopicPartitionsResponseTopic()
			out.Topic, out.ErrorCode = text(name), errInvalidRequest
			resp.Topics = append(resp.Topics, out)
		}
		return resp
	}
	left, all := min(max(int(req.ResponsePartitionLimit), 1), describedMax), names == nil
	var following string
	if all {
		names, following = s.topicsOfPage(ctx, req.Cursor, left)
	}
	m, synced := s.current(ctx, names)
	if all { // a listed topic may just have been deleted
		m.Topics = slices.DeleteFunc(m.Topics, func(t api.TopicMetadata) bool { return t.Unknown || t.Denied })
	}
	if following != "" {
		resp.NextCursor = cursor(following, 0)
	}
	slices.SortFunc(m.Topics, func(a, b api.TopicMetadata) int { return strings.Compare(a.Name, b.Name) })
	alive := aliveBrokers(m)
	away := unreachable(m, r.conn.listener)
	for _, t := range m.Topics {
		first := 0
		if c := req.Cursor; c != nil {
			if t.Name < c.Topic {
				continue
			}
			if t.Name == c.Topic {
				first = min(max(int(c.Partition), 0), len(t.Partitions))
			}
		}
		if left == 0 {
			resp.NextCursor = cursor(t.Name, first)
			return resp
		}
		last := min(len(t.Partitions), first+left)
		out := describedTopic(t, t.Partitions[first:last], alive, away, synced)
		if !t.Denied {
			out.AuthorizedOperations = int32(s.broker.AuthorizedOperations(api.ResourceTopic, t.Name))
		}
		resp.Topics = append(resp.Topics, out)
		if left -= last - first; last < len(t.Partitions) {
			resp.NextCursor = cursor(t.Name, last)
			return resp
		}
	}
	return resp
}

// topicsOfPage returns the topics that have the next partitions from a cursor on, and the topic after them, if any.
// It returns nil, which means all, if none are listed: a program's own broker may report its topics only in Metadata.
func (s *service) topicsOfPage(
	ctx context.Context, from *kmsg.DescribeTopicPartitionsRequestCursor, partitions int,
) (names []string, following string) {
	if from == nil {
		from = &kmsg.DescribeTopicPartitionsRequestCursor{}
	}
	for t, err := range listing.Topics(ctx, s.broker, listing.Range{From: from.Topic}) {
		if err != nil {
			return nil, "" // the response has no error code, so use the metadata of all topics
		}
		if partitions <= 0 {
			return s.withOffsetsTopic(ctx, names, from.Topic, t.Name), t.Name
		}
		names, partitions = append(names, t.Name), partitions-int(t.Partitions)
		if t.Name == from.Topic {
			partitions += int(min(max(from.Partition, 0), t.Partitions))
		}
	}
	if names == nil {
		return nil, ""
	}
	return s.withOffsetsTopic(ctx, names, from.Topic, ""), ""
}

func cursor(topic string, partition int) *kmsg.DescribeTopicPartitionsResponseNextCursor {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic, c.Partition = topic, int32(partition)
	return &c
}

func describedTopic(
	t api.TopicMetadata, partitions []api.PartitionMetadata, alive map[api.BrokerID]bool, away map[int32]bool, synced bool,
) kmsg.DescribeTopicPartitionsResponseTopic {
	out := kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.Topic, out.TopicID, out.IsInternal = text(t.Name), t.ID, t.Internal
	if t.Unknown || t.Denied {
		out.ErrorCode = missingTopic(t, synced)
	}
	for _, p := range partitions {
		m := toPartition(p, alive)
		withoutListener(&m, away, listenerErrorSince)
		e := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		e.ErrorCode, e.Partition, e.LeaderID, e.LeaderEpoch = m.ErrorCode, m.Partition, m.Leader, m.LeaderEpoch
		e.Replicas, e.ISR, e.OfflineReplicas = m.Replicas, m.ISR, m.OfflineReplicas
		// Null is allowed here by the protocol, but the Java client fails on it.
		e.EligibleLeaderReplicas, e.LastKnownELR = []int32{}, []int32{}
		out.Partitions = append(out.Partitions, e)
	}
	return out
}
