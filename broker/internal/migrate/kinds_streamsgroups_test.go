package migrate_test

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// askCoordinator sends a request to the coordinator of a group.
func (s *session) askCoordinator(group string, req kmsg.Request) kmsg.Response {
	found := try(s.client.Admin().DescribeGroup(s.ctx, group)).must(s)
	return try(s.kafka.Broker(int(found.Coordinator.ID)).Request(s.ctx, req)).must(s)
}

// writeStreamsGroup leaves a member of a streams group (KIP-1071) with its task.
func writeStreamsGroup(s *session, name string) {
	s.createTopic(name, nil)
	s.createTopic(name+"-changelog", nil)
	s.commit(name, name, 0, 7)
	s.setConfig(kmsg.ConfigResourceTypeGroupConfig, name, "streams.session.timeout.ms", "1800000")
	s.setConfig(kmsg.ConfigResourceTypeGroupConfig, name, "streams.initial.rebalance.delay.ms", "0")
	none := []kmsg.TaskIDs{}
	join := &kmsg.StreamsGroupHeartbeatRequest{Group: name, MemberID: "member", RebalanceTimeoutMillis: 1_800_000,
		ActiveTasks: none, StandbyTasks: none, WarmupTasks: none, ProcessID: new("process"),
		UserEndpoint: &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "host", Port: 8080},
		TaskOffsets:  []kmsg.TaskOffset{{SubtopologyID: "0", Offset: 3}},
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Epoch: 2,
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0",
				SourceTopics: []string{name}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: name + "-changelog"}}}}}}
	s.eventually("the member has its task", func() bool {
		resp := s.askCoordinator(name, join).(*kmsg.StreamsGroupHeartbeatResponse)
		return resp.ErrorCode == 0 && len(resp.ActiveTasks) > 0
	})
}

func checkStreamsGroup(s *session, name string) {
	describe := &kmsg.StreamsGroupDescribeRequest{Groups: []string{name}}
	g := s.askCoordinator(name, describe).(*kmsg.StreamsGroupDescribeResponse).Groups[0]
	ok(s, kerr.ErrorForCode(g.ErrorCode))
	equal(s, "group", []any{g.State, g.Topology.Epoch, len(g.Members)}, []any{"Stable", int32(2), 1})
	equal(s, "partitions of the changelog", g.Topology.Subtopologies[0].StateChangelogTopics[0].NumPartitions, 1)
	m := g.Members[0]
	equal(s, "member", []any{m.ProcessID, m.UserEndpoint.Port, m.TaskOffsets[0].Offset},
		[]any{"process", uint16(8080), int64(3)})
	equal(s, "tasks", m.Assignment.ActiveTasks[0].Partitions, []int32{0})
	beat := &kmsg.StreamsGroupHeartbeatRequest{Group: name, MemberID: "member", MemberEpoch: m.MemberEpoch,
		RebalanceTimeoutMillis: -1}
	ok(s, kerr.ErrorForCode(s.askCoordinator(name, beat).(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode))
	equal(s, "offset", s.committed(name, name, 0).Offset, 7)
	equal(s, "setting", s.config(kmsg.ConfigResourceTypeGroupConfig, name, "streams.session.timeout.ms"), "1800000")
}
