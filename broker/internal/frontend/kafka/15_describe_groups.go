package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// DescribeGroups, versions 0 to 6. v3: authorized operations (KIP-430); v4: static members; v5: flexible; v6: an
// error for groups that are not there, which are "Dead" before. Any broker answers, not only the coordinator.
// Groups in the newer protocol are described, too, for tools that know no other request; Kafka calls them dead.

func (s *service) describeGroups(ctx context.Context, _ *request, req *kmsg.DescribeGroupsRequest) reply {
	resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
	names := once(req.Groups)
	resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(names))
	each(len(names), func(i int) {
		resp.Groups[i] = s.describeGroup(ctx, names[i], req.Version)
		if req.IncludeAuthorizedOperations && resp.Groups[i].ErrorCode == errNone {
			resp.Groups[i].AuthorizedOperations = int32(s.broker.AuthorizedOperations(api.ResourceGroup, storedGroup(names[i])))
		}
	})
	return resp
}

func (s *service) describeGroup(ctx context.Context, name string, version int16) kmsg.DescribeGroupsResponseGroup {
	out := kmsg.NewDescribeGroupsResponseGroup()
	out.Group = name
	d, err := s.broker.DescribeGroup(ctx, storedGroup(name))
	if err == nil && d.Type == streamsgroup.Type { // its members have no form in the classic protocol
		err = api.Errorf(api.CodeUnknownGroup, "group %q is a streams group", name)
	}
	if err != nil {
		out.ErrorCode, out.ErrorMessage = codeOf(err, group), messageOf(err)
		if out.ErrorCode == errGroupIDNotFound {
			out.State = "Dead"
			if version < 6 {
				out.ErrorCode, out.ErrorMessage = errNone, nil
			}
		}
		return out
	}
	// During a rebalance of a classic group, the protocol and the subscriptions are about to change.
	settled := d.State == "Stable" || d.Type == typeConsumer || d.Type == typeShare
	out.State, out.ProtocolType = d.State, d.ProtocolType
	if settled {
		out.Protocol = d.Protocol
	}
	for _, m := range d.Members {
		if !settled {
			m.Metadata = nil
		}
		out.Members = append(out.Members, toGroupMember(m))
	}
	return out
}

func toGroupMember(m api.GroupMember) kmsg.DescribeGroupsResponseGroupMember {
	out := kmsg.NewDescribeGroupsResponseGroupMember()
	out.MemberID, out.InstanceID, out.ClientID, out.ClientHost = m.MemberID, orNil(m.InstanceID), m.ClientID, m.ClientHost
	out.ProtocolMetadata, out.MemberAssignment = append([]byte{}, m.Metadata...), append([]byte{}, m.Assignment...)
	return out
}
