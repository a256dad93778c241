package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// StreamsGroupDescribe, versions 0 to 1 (KIP-1071). v1: the assignor, and the description of the topology (KIP-1331),
// which is never stored. Only the coordinator answers.

// descriptionNotStored is a value of TopologyDescriptionStatus.
const descriptionNotStored = 1

func (s *service) streamsGroupDescribe(ctx context.Context, _ *request, req *kmsg.StreamsGroupDescribeRequest) reply {
	resp := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	names := once(req.Groups)
	resp.Groups = make([]kmsg.StreamsGroupDescribeResponseGroup, len(names))
	each(len(names), func(i int) {
		out := s.describeStreamsGroup(ctx, names[i])
		if req.IncludeAuthorizedOperations && out.ErrorCode == errNone {
			out.AuthorizedOperations = int32(s.broker.AuthorizedOperations(api.ResourceGroup, names[i]))
		}
		if req.IncludeTopologyDescription && out.ErrorCode == errNone {
			out.TopologyDescriptionStatus = descriptionNotStored
		}
		resp.Groups[i] = out
	})
	return resp
}

func (s *service) describeStreamsGroup(ctx context.Context, name string) kmsg.StreamsGroupDescribeResponseGroup {
	out := kmsg.NewStreamsGroupDescribeResponseGroup()
	out.Group = name
	if name == "" {
		out.ErrorCode = errInvalidGroupID
		return out
	}
	d, err := streamsgroup.Describe(ctx, s.broker, name)
	if err != nil {
		out.ErrorCode, out.ErrorMessage = codeOf(err, group), messageOf(err)
		return out
	}
	out.State, out.Epoch, out.AssignmentEpoch = d.State, d.Epoch, d.TargetEpoch
	out.AssignorName = text(streamsgroup.Sticky)
	out.Topology = &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: d.Topology.Epoch,
		Subtopologies: convert(append([]streamsgroup.Subtopology{}, d.Topology.Subtopologies...), toSubtopology)}
	out.Members = convert(d.Members, toStreamsMember)
	return out
}

func toStreamsMember(m streamsgroup.Member) kmsg.StreamsGroupDescribeResponseGroupMember {
	out, p := kmsg.NewStreamsGroupDescribeResponseGroupMember(), m.Profile
	out.MemberID, out.InstanceID, out.RackID, out.MemberEpoch = m.MemberID, orNil(m.InstanceID), orNil(m.Rack), m.Epoch
	out.ClientID, out.ClientHost, out.TopologyEpoch, out.ProcessID = m.ClientID, m.ClientHost, p.TopologyEpoch, p.Process
	if p.Endpoint != (streamsgroup.Endpoint{}) {
		out.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: p.Endpoint.Host,
			Port: p.Endpoint.Port}
	}
	out.ClientTags = convert(p.Tags, func(tag streamsgroup.Pair) kmsg.StreamsGroupDescribeResponseGroupMemberClientTag {
		return kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: tag.Key, Value: tag.Value}
	})
	out.TaskOffsets, out.TaskEndOffsets = convert(p.Offsets, toTaskOffset), convert(p.EndOffsets, toTaskOffset)
	out.Assignment, out.TargetAssignment = toStreamsAssignment(m.Assignment), toStreamsAssignment(m.Target)
	return out
}

func toStreamsAssignment(a streamsgroup.Assignment) kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{ActiveTasks: toTaskIDs(a.Active), StandbyTasks: toTaskIDs(a.Standby)}
}
