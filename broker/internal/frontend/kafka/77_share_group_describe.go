package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// ShareGroupDescribe, version 1 (KIP-932). Any broker answers, not only the coordinator.

// typeShare is the type of share groups.
const typeShare = "share"

func (s *service) shareGroupDescribe(ctx context.Context, _ *request, req *kmsg.ShareGroupDescribeRequest) reply {
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	names := once(req.GroupIDs)
	resp.Groups = make([]kmsg.ShareGroupDescribeResponseGroup, len(names))
	each(len(names), func(i int) {
		resp.Groups[i] = s.describeShareGroup(ctx, names[i])
		if req.IncludeAuthorizedOperations && resp.Groups[i].ErrorCode == errNone {
			resp.Groups[i].AuthorizedOperations = int32(s.broker.AuthorizedOperations(api.ResourceGroup, names[i]))
		}
	})
	return resp
}

func (s *service) describeShareGroup(ctx context.Context, name string) kmsg.ShareGroupDescribeResponseGroup {
	out := kmsg.NewShareGroupDescribeResponseGroup()
	out.GroupID = name
	if name == "" {
		out.ErrorCode = errInvalidGroupID
		return out
	}
	d, err := s.shareGroup(ctx, name)
	err = cmp.Or(err, d.AssignmentErr)
	if err != nil {
		out.ErrorCode, out.ErrorMessage = codeOf(err, group), messageOf(err)
		return out
	}
	out.GroupState, out.GroupEpoch, out.AssignmentEpoch = d.State, d.Generation, d.TargetEpoch
	out.Assignor = cmp.Or(d.Protocol, "simple") // the only one, also for a group without members
	for _, m := range d.Members {
		member := kmsg.NewShareGroupDescribeResponseGroupMember()
		member.MemberID, member.RackID, member.MemberEpoch = m.MemberID, orNil(m.Rack), m.Epoch
		member.ClientID, member.ClientHost, member.SubscribedTopicNames = m.ClientID, m.ClientHost, append([]string{},
			m.Topics...)
		s.eachTopic(m.Assigned, func(t api.TopicMetadata, partitions []int32) {
			member.Assignment.TopicPartitions = append(member.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: t.ID, Topic: t.Name,
					Partitions: partitions})
		})
		out.Members = append(out.Members, member)
	}
	return out
}

// shareGroup describes a group if it is a share group.
func (s *service) shareGroup(ctx context.Context, name string) (api.GroupDescription, error) {
	d, err := s.broker.DescribeGroup(ctx, name)
	if err == nil && d.Type != typeShare {
		err = api.Errorf(api.CodeUnknownGroup, "group %q is not a share group", name)
	}
	return d, err
}
