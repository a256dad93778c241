package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// ConsumerGroupDescribe, versions 0 to 1 (KIP-848). v1: which protocol a member uses. Any broker answers, not only the
// coordinator.

func (s *service) consumerGroupDescribe(ctx context.Context, _ *request, req *kmsg.ConsumerGroupDescribeRequest) reply {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	names := once(req.Groups)
	resp.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(names))
	each(len(names), func(i int) {
		resp.Groups[i] = s.describeConsumerGroup(ctx, names[i])
		if req.IncludeAuthorizedOperations && resp.Groups[i].ErrorCode == errNone {
			resp.Groups[i].AuthorizedOperations = int32(s.broker.AuthorizedOperations(api.ResourceGroup, names[i]))
		}
	})
	return resp
}

func (s *service) describeConsumerGroup(ctx context.Context, name string) kmsg.ConsumerGroupDescribeResponseGroup {
	out := kmsg.NewConsumerGroupDescribeResponseGroup()
	out.Group = name
	if name == "" {
		out.ErrorCode = errInvalidGroupID
		return out
	}
	d, err := s.broker.DescribeGroup(ctx, name)
	if err == nil && d.Type != typeConsumer {
		// On this error clients ask DescribeGroups.
		err = api.Errorf(api.CodeUnknownGroup, "group %q is a %s group", name, d.Type)
	}
	err = cmp.Or(err, d.AssignmentErr)
	if err != nil {
		out.ErrorCode, out.ErrorMessage = codeOf(err, group), messageOf(err)
		return out
	}
	out.State, out.Epoch, out.AssignmentEpoch = d.State, d.Generation, d.TargetEpoch
	out.AssignorName = cmp.Or(d.Protocol, "uniform") // the default, for a group without members
	for _, m := range d.Members {
		out.Members = append(out.Members, s.toConsumerMember(m))
	}
	return out
}

func (s *service) toConsumerMember(m api.GroupMember) kmsg.ConsumerGroupDescribeResponseGroupMember {
	out := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	out.MemberID, out.InstanceID, out.RackID, out.MemberEpoch = m.MemberID, orNil(m.InstanceID), orNil(m.Rack), m.Epoch
	out.ClientID, out.ClientHost, out.SubscribedTopics, out.SubscribedTopicRegex = m.ClientID, m.ClientHost,
		append([]string{}, m.Topics...), text(m.Regex)
	out.Assignment, out.TargetAssignment = s.toAssignment(m.Assigned), s.toAssignment(m.Target)
	if out.MemberType = 1; m.Classic {
		out.MemberType = 0
	}
	return out
}

func (s *service) toAssignment(tps []api.TopicPartition) kmsg.Assignment {
	out := kmsg.NewAssignment()
	s.eachTopic(tps, func(t api.TopicMetadata, partitions []int32) {
		out.TopicPartitions = append(out.TopicPartitions,
			kmsg.AssignmentTopicPartition{TopicID: t.ID, Topic: t.Name, Partitions: partitions})
	})
	return out
}
