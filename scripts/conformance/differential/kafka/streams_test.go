package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// missingInternalTopics is a status code of StreamsGroupHeartbeat.
const missingInternalTopics = 3

// streamsMember is what a member of a streams group remembers.
type streamsMember struct {
	active, standby []kmsg.TaskIDs
	endpointEpoch   int32
	internal        []string // the internal topics of its topology
	creating        bool     // the last response said that some of them were missing
}

// streams-beat GROUP MEMBER [SUBTOPOLOGY...] [process=NAME] [endpoint=true] [instance=ID] [generation=N] [keep=true]
// [await=true]. It works like beat. A member that names subtopologies sends them as its topology.
//
// A subtopology is a list of a source topic "NAME", a repartition sink ">NAME", a repartition source "<NAME", a
// changelog "+NAME", and "join", which copartitions all inputs. An internal topic may end with ":PARTITIONS".
//
// With await=true, Flotilla first gets the time to compute a new target (see the kept difference eager-assignment).
func (s *session) streamsHeartbeat() []string {
	m, to := s.stepMember()
	s.chooseID(m, "streams")
	if s.step.Bool("await") && !s.server.Real {
		s.await(func() bool {
			g := first(ask[*kmsg.StreamsGroupDescribeResponse](s, to,
				&kmsg.StreamsGroupDescribeRequest{Groups: []string{m.group}}).Groups)
			return g.AssignmentEpoch > m.generation && g.AssignmentEpoch == g.Epoch &&
				!(m.streams.creating && g.State == "NotReady")
		})
	}
	resp, failure := call[*kmsg.StreamsGroupHeartbeatResponse](s, m.client, to, s.streamsRequest(m))
	m.generation, m.streams.endpointEpoch = max(resp.MemberEpoch, 0), resp.EndpointInformationEpoch
	var notes []string
	if resp.ActiveTasks != nil {
		m.streams.active, m.streams.standby = resp.ActiveTasks, resp.StandbyTasks
		notes = append(notes, "has an assignment")
	}
	m.streams.creating = false
	for _, status := range resp.Status {
		notes = append(notes, fmt.Sprint("status ", status.StatusCode))
		if status.StatusCode == missingInternalTopics {
			m.streams.creating = true
			s.awaitTopics(m.streams.internal)
		}
	}
	resp.Status, resp.EndpointInformationEpoch = nil, 0
	if resp.ErrorCode == 0 && !s.step.Bool("exact") {
		resp.HeartbeatIntervalMillis, resp.TaskOffsetIntervalMillis, resp.AcceptableRecoveryLag = 0, 0, -1
	}
	return append(s.answer(resp, failure), notes...)
}

func (s *session) streamsRequest(m *member) *kmsg.StreamsGroupHeartbeatRequest {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = m.group, m.id, m.instance, s.generationOf(m)
	if m.generation == 0 {
		m.streams = streamsMember{}
		req.RebalanceTimeoutMillis, req.ProcessID = longTimeout, new(cmp.Or(s.step.Option("process"), m.name))
	}
	req.EndpointInformationEpoch = m.streams.endpointEpoch
	if !s.step.Bool("keep") {
		req.ActiveTasks = append([]kmsg.TaskIDs{}, m.streams.active...)
		req.StandbyTasks, req.WarmupTasks = append([]kmsg.TaskIDs{}, m.streams.standby...), []kmsg.TaskIDs{}
	}
	if s.step.Bool("endpoint") {
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: m.name, Port: 1}
	}
	for i, word := range s.argsFrom(2) {
		req.Topology = cmp.Or(req.Topology, &kmsg.StreamsGroupHeartbeatRequestTopology{})
		sub := s.subtopology(fmt.Sprint(i), word)
		req.Topology.Subtopologies = append(req.Topology.Subtopologies, sub)
		for _, t := range slices.Concat(sub.RepartitionSourceTopics, sub.StateChangelogTopics) {
			m.streams.internal = append(m.streams.internal, t.Topic)
		}
	}
	return req
}

func (s *session) subtopology(id, word string) kmsg.StreamsGroupHeartbeatRequestTopologySubtopology {
	sub := kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{SubtopologyID: id}
	var inputs kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
	for _, item := range list(word) {
		name, partitions, _ := strings.Cut(item[1:], ":")
		internal := kmsg.TopicInfo{Topic: s.name(name), NumPartitions: number[int32](partitions)}
		switch {
		case item == "join":
			sub.CopartitionGroups = append(sub.CopartitionGroups, inputs)
		case item[0] == '>':
			sub.RepartitionSinkTopics = append(sub.RepartitionSinkTopics, internal.Topic)
		case item[0] == '<':
			inputs.RepartitionSourceTopics = append(inputs.RepartitionSourceTopics, int16(len(sub.RepartitionSourceTopics)))
			sub.RepartitionSourceTopics = append(sub.RepartitionSourceTopics, internal)
		case item[0] == '+':
			internal.Configs = []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}
			sub.StateChangelogTopics = append(sub.StateChangelogTopics, internal)
		default:
			inputs.SourceTopics = append(inputs.SourceTopics, int16(len(sub.SourceTopics)))
			sub.SourceTopics = append(sub.SourceTopics, s.name(item))
		}
	}
	return sub
}

// awaitTopics waits for topics that the server creates by itself.
func (s *session) awaitTopics(topics []string) {
	for _, topic := range topics {
		s.await(func() bool { return len(s.describeTopic(s.anyBroker, topic).Partitions) > 0 })
	}
	s.changed(topics)
}

// describe-streams GROUP
func (s *session) describeStreams() []string {
	group, to := s.group(s.step.Arg(0))
	return s.request(to, &kmsg.StreamsGroupDescribeRequest{Groups: []string{group}})
}
