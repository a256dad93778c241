package matrix

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaStreamsGroup commits an offset as a member of a streams group. A later member must get the task, and find the
// offset.
func kafkaStreamsGroup() *state {
	const id = "kafka-streams"
	note := unique()
	declare := func(s *session) error {
		if err := createKafkaTopic(s, id, nil); err != nil {
			return err
		}
		noDelay := map[string]string{"group.streams.initial.rebalance.delay.ms": "0"}
		if err := s.cluster.admin.AlterBrokerSettings(s.ctx, -1, noDelay, nil); err != nil {
			return err
		}
		epoch, err := joinStreamsGroup(s, id)
		if err != nil {
			return err
		}
		return commitAsMember(s, id, epoch, note)
	}
	check := func(s *session) error {
		k, err := s.kafka()
		if err != nil {
			return err
		}
		offsets, err := kadm.NewClient(k).FetchOffsets(s.ctx, id)
		err = cmp.Or(err, offsets.Error())
		if err != nil {
			return err
		}
		if err := expect("metadata of the offset", offsets[id][0].Metadata, note); err != nil {
			return err
		}
		_, err = joinStreamsGroup(s, id)
		return err
	}
	return &state{name: "streams group", id: id, declare: declare, check: check, newest: true}
}

// askCoordinator sends a request to the coordinator of a group.
func askCoordinator(s *session, k *kgo.Client, group string, req kmsg.Request) (kmsg.Response, error) {
	found := kadm.NewClient(k).FindGroupCoordinators(s.ctx, group)[group]
	if found.Err != nil {
		return nil, found.Err
	}
	return k.Broker(int(found.NodeID)).Request(s.ctx, req)
}

// joinStreamsGroup returns the member epoch, once the member has its task.
func joinStreamsGroup(s *session, id string) (epoch int32, _ error) {
	k, err := s.kafka()
	if err != nil {
		return 0, err
	}
	err = eventually(s.ctx, func(context.Context) (err error) {
		epoch, err = askForTask(s, k, id)
		return err
	})
	return epoch, err
}

func askForTask(s *session, k *kgo.Client, id string) (int32, error) {
	none := []kmsg.TaskIDs{}
	answer, err := askCoordinator(s, k, id, &kmsg.StreamsGroupHeartbeatRequest{Group: id, MemberID: id,
		RebalanceTimeoutMillis: 60_000, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0",
				SourceTopics: []string{id}}}}})
	if err != nil {
		return 0, err
	}
	resp := answer.(*kmsg.StreamsGroupHeartbeatResponse)
	return resp.MemberEpoch,
		cmp.Or(kerr.ErrorForCode(resp.ErrorCode), polled(expect("subtopologies with tasks", len(resp.ActiveTasks), 1)))
}

// commitAsMember commits the start of partition 0, and leaves the group.
func commitAsMember(s *session, id string, epoch int32, note string) error {
	k, err := s.kafka()
	if err != nil {
		return err
	}
	topics, err := kadm.NewClient(k).ListTopics(s.ctx, id)
	err = cmp.Or(err, topics[id].Err)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = id, id, epoch
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: id, TopicID: topics[id].ID,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1, Metadata: &note}}}}
	committed, err := req.RequestWith(s.ctx, k)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode); err != nil {
		return err
	}
	left, err := askCoordinator(s, k, id, &kmsg.StreamsGroupHeartbeatRequest{Group: id, MemberID: id, MemberEpoch: -1})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(left.(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode)
}
