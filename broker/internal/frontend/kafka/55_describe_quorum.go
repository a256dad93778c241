package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DescribeQuorum, versions 0 to 2 (KIP-595). v1: times (KIP-836), which are not known here; v2: directories and
// listeners (KIP-853). The metadata group goes by the name of Kafka's.

const metadataTopic = "__cluster_metadata"

func (s *service) describeQuorum(ctx context.Context, r *request, req *kmsg.DescribeQuorumRequest) reply {
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	q, err := s.broker.Quorum(ctx)
	if resp.ErrorCode = codeOf(err, admin); err != nil {
		resp.ErrorMessage = messageOf(err)
		return resp
	}
	for _, t := range req.Topics {
		out := kmsg.NewDescribeQuorumResponseTopic()
		out.Topic = t.Topic
		for _, p := range t.Partitions {
			if t.Topic == metadataTopic && p.Partition == 0 {
				out.Partitions = append(out.Partitions, toQuorum(q))
				continue
			}
			e := kmsg.NewDescribeQuorumResponseTopicPartition()
			e.Partition, e.ErrorCode, e.LeaderID = p.Partition, errUnknownTopicOrPartition, -1
			out.Partitions = append(out.Partitions, e)
		}
		resp.Topics = append(resp.Topics, out)
	}
	for _, b := range toBrokers(s.broker.Metadata([]string{}), r.conn.listener) {
		n := kmsg.NewDescribeQuorumResponseNode()
		n.NodeID = b.id
		n.Listeners = []kmsg.DescribeQuorumResponseNodeListener{{Name: r.conn.listener, Host: b.host, Port: uint16(b.port)}}
		resp.Nodes = append(resp.Nodes, n)
	}
	return resp
}

func toQuorum(q api.Quorum) kmsg.DescribeQuorumResponseTopicPartition {
	out := kmsg.NewDescribeQuorumResponseTopicPartition()
	out.LeaderID, out.LeaderEpoch, out.HighWatermark = int32(q.Leader), int32(q.Term), int64(q.Committed)
	if q.Leader == api.NoBroker {
		out.ErrorCode = errLeaderNotAvailable
	}
	for _, m := range q.Members {
		state := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		state.ReplicaID, state.LogEndOffset = int32(m.Broker), m.LastIndex
		if m.Voter {
			out.CurrentVoters = append(out.CurrentVoters, state)
		} else {
			out.Observers = append(out.Observers, state)
		}
	}
	return out
}
