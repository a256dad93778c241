package kafka

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// chooseID gives a member of the consumer protocol or of a share group its ID. The IDs sort like the members' names,
// which decides what the range assignor gives to whom.
func (s *session) chooseID(m *member, protocol string) {
	if m.protocol != protocol {
		id := make([]byte, 16)
		rand.Read(id)
		id[0] = first([]byte(m.name)) << 2
		m.protocol, m.generation = protocol, 0
		s.identify(m, base64.RawURLEncoding.EncodeToString(id))
	}
}

// beat GROUP MEMBER [TOPIC...] [regex=PATTERN] [instance=ID] [generation=N] [keep=true]. A member that is not in the
// group joins it. The member reports the assignment that it last got as its own, unless it has keep=true.
func (s *session) consumerHeartbeat() []string {
	m, to := s.stepMember()
	s.chooseID(m, "consumer")
	s.awaitTarget(m.group)
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = m.group, m.id, m.instance, s.generationOf(m)
	if m.generation == 0 {
		m.assigned = nil
		req.RebalanceTimeoutMillis, req.ServerAssignor = longTimeout, nullable(cmp.Or(s.step.Option("assignor"), "range"))
	}
	if !s.step.Bool("keep") {
		req.Topics = append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, m.assigned...)
	}
	if topics := s.argsFrom(2); len(topics) > 0 {
		req.SubscribedTopicNames = s.names(topics)
	}
	if pattern, ok := s.step.Lookup("regex"); ok {
		req.SubscribedTopicRegex = new(s.name(pattern))
	}
	resp, failure := call[*kmsg.ConsumerGroupHeartbeatResponse](s, m.client, to, req)
	if resp.MemberID != nil {
		s.identify(m, *resp.MemberID)
	}
	s.retargets = s.retargets || resp.MemberEpoch < 0
	before := m.generation
	m.generation = max(resp.MemberEpoch, 0) // after an error, the member joins again
	if resp.Assignment != nil {
		m.assigned = nil
		for _, t := range resp.Assignment.Topics {
			m.assigned = append(m.assigned,
				kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	lines := s.answer(resp, failure)
	if before > 0 && m.generation > before {
		lines = append(lines, "the epoch has risen")
	}
	return s.withResponses(lines)
}

// subscribe GROUP MEMBER [TOPIC...] regex=PATTERN joins a new group. The answer is the assignment once the expression
// is resolved (see the kept difference heartbeat-interval).
func (s *session) subscribe() []string {
	m, to := s.stepMember()
	s.chooseID(m, "consumer")
	req := &kmsg.ConsumerGroupHeartbeatRequest{Group: m.group, MemberID: m.id, RebalanceTimeoutMillis: longTimeout,
		SubscribedTopicNames: s.names(s.argsFrom(2)), SubscribedTopicRegex: s.regex(),
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	return s.step.Settle(func() []string {
		resp, failure := call[*kmsg.ConsumerGroupHeartbeatResponse](s, m.client, to, req)
		req.MemberEpoch = resp.MemberEpoch
		return s.answer(resp, failure)
	})
}

// awaitTarget gives Flotilla time to compute the assignment that follows from a leave or from a change to a topic (see
// the kept difference eager-assignment).
func (s *session) awaitTarget(group string) {
	if s.retargets && !s.server.Real {
		s.step.Pause(s.step.Quiet())
		s.await(func() bool {
			resp := ask[*kmsg.ConsumerGroupDescribeResponse](s, s.anyBroker,
				&kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}})
			return first(resp.Groups).State != "Assigning"
		})
	}
	s.retargets = false
}

// describe-consumers GROUP
func (s *session) describeConsumers() []string {
	group, to := s.group(s.step.Arg(0))
	return s.request(to, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}})
}
