package kafka

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// longTimeout is a timeout in milliseconds that no scenario reaches.
const longTimeout = 300_000

// outcome is the result of a request that may wait for other members.
type outcome struct {
	resp kmsg.Response
	err  error
}

var busy = []string{"the member is still waiting"}

// stepMember returns the member that the first two arguments name, and the route to its coordinator.
func (s *session) stepMember() (*member, route) {
	group, to := s.group(s.step.Arg(0))
	m := s.member(group, s.step.Arg(1))
	if instance, ok := s.step.Lookup("instance"); ok {
		m.instance = nullable(cmp.Or(s.bound[instance], instance))
	}
	return m, to
}

// join GROUP MEMBER [TOPIC...] [instance=ID] [protocols=NAME,...]. A member without an ID first asks for one, and with
// once=true it stops there.
func (s *session) join() []string {
	m, to := s.stepMember()
	if m.pending != nil {
		return busy
	}
	m.protocol = "classic"
	req := &kmsg.JoinGroupRequest{Group: m.group, MemberID: m.id, InstanceID: m.instance, ProtocolType: "consumer",
		SessionTimeoutMillis: longTimeout, RebalanceTimeoutMillis: longTimeout}
	subscription := kmsg.ConsumerMemberMetadata{Topics: s.names(s.argsFrom(2))}
	for _, name := range list(cmp.Or(s.step.Option("protocols"), "range")) {
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: subscription.AppendTo(nil)})
	}
	s.prepare(req)
	s.probe(m.group) // waits until the coordinator is loaded
	var lines []string
	if m.id == "" && m.instance == nil && req.Version >= 4 {
		resp, failure := call[*kmsg.JoinGroupResponse](s, m.client, to, req)
		s.identify(m, resp.MemberID)
		lines = s.answer(resp, failure)
		if resp.ErrorCode != kerr.MemberIDRequired.Code || s.step.Bool("once") {
			return lines
		}
		req.MemberID = m.id
	}
	s.begin(m, to, req)
	return s.withResponses(lines)
}

// sync GROUP MEMBER [generation=N]. A leader assigns partition i of its topics to the member that is number i by name.
func (s *session) sync() []string {
	m, to := s.stepMember()
	if m.pending != nil {
		return busy
	}
	req := &kmsg.SyncGroupRequest{Group: m.group, MemberID: m.id, InstanceID: m.instance, Generation: s.generationOf(m),
		ProtocolType: cmp.Or(m.joined.ProtocolType, new("consumer")), Protocol: cmp.Or(m.joined.Protocol, new("range"))}
	slices.SortFunc(m.joined.Members, func(a, b kmsg.JoinGroupResponseMember) int {
		return cmp.Compare(s.aliases[a.MemberID], s.aliases[b.MemberID])
	})
	for i, peer := range m.joined.Members {
		var subscription kmsg.ConsumerMemberMetadata
		var assignment kmsg.ConsumerMemberAssignment
		_ = subscription.ReadFrom(peer.ProtocolMetadata) // without a subscription, the member gets nothing
		for _, topic := range subscription.Topics {
			assignment.Topics = append(assignment.Topics,
				kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: []int32{int32(i)}})
		}
		req.GroupAssignment = append(req.GroupAssignment,
			kmsg.SyncGroupRequestGroupAssignment{MemberID: peer.MemberID, MemberAssignment: assignment.AppendTo(nil)})
	}
	s.prepare(req)
	s.begin(m, to, req)
	return s.withResponses(nil)
}

// heartbeat GROUP MEMBER [generation=N]
func (s *session) heartbeat() []string {
	m, to := s.stepMember()
	return s.request(to,
		&kmsg.HeartbeatRequest{Group: m.group, MemberID: m.id, InstanceID: m.instance, Generation: s.generationOf(m)})
}

// leave GROUP MEMBER
func (s *session) leave() []string {
	m, to := s.stepMember()
	return s.withResponses(s.request(to, &kmsg.LeaveGroupRequest{Group: m.group, MemberID: m.id,
		Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance}}}))
}

// begin sends a request whose response may come in a later step. The goroutine ends with the connection at the latest.
func (s *session) begin(m *member, to route, req kmsg.Request) {
	pending := make(chan outcome, 1)
	m.pending = pending
	conn, err := s.connect(link{s.asUser(m.client), to()})
	if err != nil {
		pending <- outcome{err: err}
		return
	}
	go func() {
		resp, err := exchange(conn, req)
		pending <- outcome{resp, err}
	}()
}

// probe makes a round trip to a group's coordinator, so that a slow server gets more time.
func (s *session) probe(group string) {
	ask[kmsg.Response](s, s.coordinator(groupCoordinator, group), &kmsg.DescribeGroupsRequest{Groups: []string{group}})
}

// withResponses adds to a step's answer the responses that waiting members get, and names those who still wait.
func (s *session) withResponses(lines []string) []string {
	arrived := map[*member]outcome{}
	waiting := false
	observe := func() []string {
		waiting = false
		members := slices.Sorted(maps.Keys(s.members))
		for _, client := range members {
			if m := s.members[client]; m.pending != nil {
				s.probe(m.group)
				s.receive(m, arrived)
			}
		}
		all := slices.Clone(lines)
		for _, client := range members {
			m := s.members[client]
			if got, ok := arrived[m]; ok && got.err != nil {
				all = append(all, m.name+": "+got.err.Error())
			} else if ok {
				all = append(all, strings.Split(m.name+": "+strings.Join(s.render(got.resp), "\n"), "\n")...)
			} else if m.pending != nil {
				all, waiting = append(all, m.name+" waits"), true
			}
		}
		return all
	}
	if all := observe(); !waiting {
		return all
	}
	return s.step.Settle(observe)
}

func (s *session) receive(m *member, arrived map[*member]outcome) {
	select {
	case arrived[m] = <-m.pending:
		m.pending = nil
	case <-time.After(retryInterval):
		return
	}
	joined, ok := arrived[m].resp.(*kmsg.JoinGroupResponse)
	switch {
	case !ok:
	case joined.ErrorCode == 0:
		s.identify(m, joined.MemberID)
		m.generation, m.joined = joined.Generation, *joined
	case joined.ErrorCode == kerr.UnknownMemberID.Code:
		m.id, m.generation = "", -1
	case joined.MemberID != "":
		s.identify(m, joined.MemberID)
	}
}
