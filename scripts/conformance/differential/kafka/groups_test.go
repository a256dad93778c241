package kafka

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// member is what a client knows about its membership in a group.
type member struct {
	client, name, group string
	id                  string
	instance            *string
	generation          int32  // or the member epoch
	protocol            string // "classic", "consumer", "share" or "streams", once it has tried to join

	// In the classic protocol:
	joined  kmsg.JoinGroupResponse // the last successful one
	pending chan outcome           // the response to a JoinGroup or SyncGroup that is waiting

	// In the consumer protocol and in share groups:
	assigned      []kmsg.ConsumerGroupHeartbeatRequestTopic
	sessionEpochs map[string]int32 // of the share session for each partition

	streams streamsMember
}

// group returns the group that an argument names, and the route to its coordinator.
func (s *session) group(word string) (string, route) {
	group := s.name(word)
	s.groups[group] = true
	return group, s.coordinator(groupCoordinator, group)
}

// member returns a member of a group. Without a name it is a client that is not a member.
func (s *session) member(group, name string) *member {
	client := group + " " + name
	if s.members[client] == nil {
		s.members[client] = &member{client: client, name: name, group: group, generation: -1,
			sessionEpochs: map[string]int32{}}
	}
	return s.members[client]
}

// generationOf returns the member's generation plus the option generation.
func (s *session) generationOf(m *member) int32 {
	return m.generation + int32(s.step.Int("generation", 0))
}

// identify notes a member's ID.
func (s *session) identify(m *member, id string) {
	if id != "" && s.aliases[id] == "" {
		s.aliases[id] = m.name
	}
	m.id = id
}

// remove takes a member out of its group at the end of a scenario.
func (s *session) remove(m *member) {
	to := s.coordinator(groupCoordinator, m.group)
	s.disconnect(m.client)
	switch m.protocol {
	case "classic":
		ask[kmsg.Response](s, to, &kmsg.LeaveGroupRequest{Group: m.group,
			Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance}}})
	case "consumer":
		ask[kmsg.Response](s, to, &kmsg.ConsumerGroupHeartbeatRequest{Group: m.group, MemberID: m.id, MemberEpoch: -1})
	case "share":
		ask[kmsg.Response](s, to, &kmsg.ShareGroupHeartbeatRequest{GroupID: m.group, MemberID: m.id, MemberEpoch: -1})
	case "streams":
		ask[kmsg.Response](s, to, &kmsg.StreamsGroupHeartbeatRequest{Group: m.group, MemberID: m.id, MemberEpoch: -1})
	}
}

// position parses TOPIC/PARTITION@OFFSET.
func (s *session) position(word string) (string, int32, int64) {
	word, offset, _ := strings.Cut(word, "@")
	topic, partition := s.partition(word)
	return topic, partition, number[int64](offset)
}

// commitMetadata returns the option metadata, in the notation of payload.
func (s *session) commitMetadata() *string {
	return nullable(string(payload(s.step.Option("metadata"))))
}

// commit GROUP TOPIC/PARTITION@OFFSET... [as=MEMBER [generation=N]] [metadata=TEXT]
func (s *session) commit() []string {
	group, to := s.group(s.step.Arg(0))
	m, req := s.member(group, s.step.Option("as")), kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.InstanceID, req.Generation = group, m.id, m.instance, s.generationOf(m)
	for _, word := range s.argsFrom(1) {
		topic, partition, offset := s.position(word)
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = partition, offset, s.commitMetadata()
		req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: s.topicID(topic),
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}})
	}
	return s.request(to, req)
}

// committed GROUP [TOPIC/PARTITION...] [as=MEMBER [generation=N]]
func (s *session) committed() []string {
	group, to := s.group(s.step.Arg(0))
	req, g := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
	req.Group, g.Group = group, group
	if name := s.step.Option("as"); name != "" {
		m := s.member(group, name)
		g.MemberID, g.MemberEpoch = &m.id, s.generationOf(m)
	}
	for _, word := range s.argsFrom(1) {
		topic, partition := s.partition(word)
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: []int32{partition}})
		g.Topics = append(g.Topics,
			kmsg.OffsetFetchRequestGroupTopic{Topic: topic, TopicID: s.topicID(topic), Partitions: []int32{partition}})
	}
	req.Groups = []kmsg.OffsetFetchRequestGroup{g}
	return s.request(to, req)
}

// uncommit GROUP TOPIC/PARTITION...
func (s *session) deleteOffsets() []string {
	group, to := s.group(s.step.Arg(0))
	req := &kmsg.OffsetDeleteRequest{Group: group}
	for _, word := range s.argsFrom(1) {
		topic, partition := s.partition(word)
		req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: topic,
			Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}})
	}
	return s.request(to, req)
}

// coordinator KEY...
func (s *session) findCoordinator() []string {
	keys := s.names(s.step.Args())
	return s.request(s.anyBroker, &kmsg.FindCoordinatorRequest{CoordinatorKey: first(keys), CoordinatorKeys: keys})
}

// groups. The answer has the scenario's groups from all brokers.
func (s *session) listGroups() []string {
	all := kmsg.NewPtrListGroupsResponse()
	for _, addr := range s.brokers {
		resp, failure := call[*kmsg.ListGroupsResponse](s, "", at(addr), kmsg.NewPtrListGroupsRequest())
		if failure != nil || resp.ErrorCode != 0 {
			return s.answer(resp, failure)
		}
		all.Groups = append(all.Groups, resp.Groups...)
	}
	all.Groups = slices.DeleteFunc(all.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
		return !strings.HasPrefix(g.Group, s.prefix)
	})
	return s.render(all)
}

// describe GROUP
func (s *session) describeGroup() []string {
	group, to := s.group(s.step.Arg(0))
	return s.request(to, &kmsg.DescribeGroupsRequest{Groups: []string{group}})
}

// delete-group GROUP
func (s *session) deleteGroups() []string {
	group, to := s.group(s.step.Arg(0))
	return s.request(to, &kmsg.DeleteGroupsRequest{Groups: []string{group}})
}
