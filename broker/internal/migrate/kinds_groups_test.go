package migrate_test

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/client"
)

func (s *session) commit(group, topic string, partition int32, offset int64) {
	s.Helper()
	ok(s, s.admin.CommitOffsets(s.ctx, group, map[client.TopicPartition]client.Commit{
		{Topic: topic, Partition: partition}: {Offset: offset, LeaderEpoch: 2, Metadata: "note"},
	}))
}

// committed has the offset -1 if the group has none.
func (s *session) committed(group, topic string, partition int32) client.Commit {
	s.Helper()
	tp := client.TopicPartition{Topic: topic, Partition: partition}
	if commit, found := try(s.admin.FetchOffsets(s.ctx, group, tp)).must(s)[tp]; found {
		return commit
	}
	return client.Commit{Offset: -1}
}

func writeOffsets(s *session, name string) {
	// An earlier topic of the same name had more partitions. The first release kept its offsets.
	s.createTopic(name, nil)
	try(s.admin.CreatePartitions(s.ctx, name, 3)).must(s)
	s.commit(name, name, 2, 9)
	ok(s, s.admin.DeleteTopic(s.ctx, name))

	s.createTopic(name, nil)
	try(s.admin.CreatePartitions(s.ctx, name, 2)).must(s)
	s.produceValues(name, "a", "b", "c")
	s.commit(name, name, 0, 1)
	s.commit(name, name, 0, 2)
	s.commit(name, name, 1, 5)
	del := kmsg.OffsetDeleteRequest{Group: name, Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 1}}},
	}}
	ok(s, kerr.ErrorForCode(try(del.RequestWith(s.ctx, s.kafka)).must(s).ErrorCode))

	s.commit(name+"-deleted", name, 0, 1)
	ok(s, s.admin.DeleteGroup(s.ctx, name+"-deleted"))

	equal(s, "first value", s.consumeOne(name+"-reset", name), "a")
	try(s.admin.ResetOffsets(s.ctx, client.ResetRequest{
		Group: name + "-reset", Topics: []string{name}, To: client.ToPosition(client.AtOffset(1)),
	})).must(s)
}

// consumeOne joins a group, and leaves it after the first record.
func (s *session) consumeOne(group, topic string) string {
	member := try(s.client.NewGroupConsumer(group, []string{topic}, client.WithStart(client.Earliest()))).must(s)
	defer func() { ok(s, member.Close(s.ctx)) }()
	return string(try(member.Poll(s.ctx)).must(s)[0].Value)
}

func checkOffsets(s *session, name string) {
	equal(s, "value at which the group resumes", s.consumeOne(name+"-reset", name), "b")
	got := s.committed(name, name, 0)
	equal(s, "commit", []any{got.Offset, got.LeaderEpoch, got.Metadata}, []any{int64(2), int32(2), "note"})
	equal(s, "deleted offset", s.committed(name, name, 1).Offset, -1)
	equal(s, "offset of the deleted group", s.committed(name+"-deleted", name, 0).Offset, -1)

	ok(s, s.admin.DeleteTopic(s.ctx, name))
	s.createTopic(name, nil)
	equal(s, "offset in a new topic of the same name", s.committed(name, name, 0).Offset, -1)
}

func assignmentOf(topic string) []byte {
	return (&kmsg.ConsumerMemberAssignment{
		Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{0}}},
	}).AppendTo(nil)
}

// writeClassicGroup leaves a static member in a stable group.
func writeClassicGroup(s *session, name string) {
	s.createTopic(name, nil)
	s.commit(name, name, 0, 4)
	subscription := (&kmsg.ConsumerMemberMetadata{Topics: []string{name}}).AppendTo(nil)
	join := kmsg.JoinGroupRequest{
		Group: name, InstanceID: &name, SessionTimeoutMillis: 1_800_000, RebalanceTimeoutMillis: 1_800_000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
	}
	joined := try(join.RequestWith(s.ctx, s.kafka)).must(s)
	ok(s, kerr.ErrorForCode(joined.ErrorCode))
	sync := kmsg.SyncGroupRequest{Group: name, Generation: joined.Generation, MemberID: joined.MemberID, InstanceID: &name,
		ProtocolType: &join.ProtocolType, Protocol: joined.Protocol,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: joined.MemberID, MemberAssignment: assignmentOf(name)},
		}}
	ok(s, kerr.ErrorForCode(try(sync.RequestWith(s.ctx, s.kafka)).must(s).ErrorCode))
}

func checkClassicGroup(s *session, name string) {
	g := try((&kmsg.DescribeGroupsRequest{Groups: []string{name}}).RequestWith(s.ctx, s.kafka)).must(s).Groups[0]
	equal(s, "group", []any{g.State, g.Protocol, len(g.Members)}, []any{"Stable", "range", 1})
	equal(s, "assignment", g.Members[0].MemberAssignment, assignmentOf(name))
	beat := kmsg.HeartbeatRequest{Group: name, Generation: 1, MemberID: g.Members[0].MemberID, InstanceID: &name}
	ok(s, kerr.ErrorForCode(try(beat.RequestWith(s.ctx, s.kafka)).must(s).ErrorCode))
	equal(s, "offset", s.committed(name, name, 0).Offset, 4)
}

// writeConsumerGroup leaves a member of the consumer protocol (KIP-848) with its assignment.
func writeConsumerGroup(s *session, name string) {
	s.createTopic(name, nil)
	s.commit(name, name, 0, 6)
	s.setConfig(kmsg.ConfigResourceTypeGroupConfig, name, "consumer.session.timeout.ms", "1800000")
	beat := kmsg.ConsumerGroupHeartbeatRequest{Group: name, MemberID: "member", RebalanceTimeoutMillis: 1_800_000,
		SubscribedTopicNames: []string{name}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	s.eventually("the member has its partition", func() bool {
		resp := try(beat.RequestWith(s.ctx, s.kafka)).must(s)
		ok(s, kerr.ErrorForCode(resp.ErrorCode))
		beat.MemberEpoch = resp.MemberEpoch
		return resp.Assignment != nil && len(resp.Assignment.Topics) > 0
	})
}

func checkConsumerGroup(s *session, name string) {
	g := try((&kmsg.ConsumerGroupDescribeRequest{Groups: []string{name}}).RequestWith(s.ctx, s.kafka)).must(s).Groups[0]
	equal(s, "group", []any{g.State, len(g.Members)}, []any{"Stable", 1})
	equal(s, "assignment", g.Members[0].Assignment.TopicPartitions[0].Partitions, []int32{0})
	beat := kmsg.ConsumerGroupHeartbeatRequest{Group: name, MemberID: "member", MemberEpoch: g.Epoch,
		RebalanceTimeoutMillis: -1}
	ok(s, kerr.ErrorForCode(try(beat.RequestWith(s.ctx, s.kafka)).must(s).ErrorCode))
	equal(s, "offset", s.committed(name, name, 0).Offset, 6)
	equal(s, "setting", s.config(kmsg.ConfigResourceTypeGroupConfig, name, "consumer.session.timeout.ms"), "1800000")
}

// pollShare receives records as a new member of a share group.
func (s *session) pollShare(name string, count int) (member *kgo.Client, records []*kgo.Record) {
	member = s.kafkaClient(kgo.ShareGroup(name), kgo.ConsumeTopics(name))
	for len(records) < count {
		fetches := member.PollFetches(s.ctx)
		ok(s, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return member, records
}

func writeShareGroup(s *session, name string) {
	s.createTopic(name, nil)
	s.setConfig(kmsg.ConfigResourceTypeGroupConfig, name, "share.auto.offset.reset", "earliest")
	s.produceValues(name, "accepted", "released", "rejected")
	member, records := s.pollShare(name, 3)
	records[0].Ack(kgo.AckAccept)
	records[1].Ack(kgo.AckRelease)
	records[2].Ack(kgo.AckReject)
	member.Close()
	s.produceValues(name, "new")
}

func checkShareGroup(s *session, name string) {
	_, records := s.pollShare(name, 2)
	redelivered := map[string]bool{}
	for _, r := range records {
		redelivered[string(r.Value)] = r.DeliveryCount() > 1
	}
	equal(s, "redelivered", redelivered, map[string]bool{"released": true, "new": false})
}

var shareSettings = settings{"share.auto.offset.reset": "by_duration:P36500D", "share.session.timeout.ms": "50000",
	"share.partition.max.record.locks": "200", "share.renew.acknowledge.enable": "false"}

// writeShareSettings leaves a share group that has not begun, and will begin a century before its first fetch.
func writeShareSettings(s *session, name string) {
	s.createTopic(name, nil)
	s.produceValues(name, "earlier")
	for key, value := range shareSettings {
		s.setConfig(kmsg.ConfigResourceTypeGroupConfig, name, key, value)
	}
}

func checkShareSettings(s *session, name string) {
	for key, value := range shareSettings {
		equal(s, key, s.config(kmsg.ConfigResourceTypeGroupConfig, name, key), value)
	}
	_, records := s.pollShare(name, 1)
	equal(s, "first record", string(records[0].Value), "earlier")
}
