package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// LeaveGroup, versions 0 to 5. v3: several members, also by instance ID (KIP-345); v4: flexible; v5: reason.

func (s *service) leaveGroup(ctx context.Context, _ *request, req *kmsg.LeaveGroupRequest) reply {
	resp := req.ResponseKind().(*kmsg.LeaveGroupResponse)
	if req.Group == "" {
		resp.ErrorCode = errInvalidGroupID
		return resp
	}
	if req.Version < 3 {
		resp.ErrorCode = codeOf(s.broker.LeaveGroup(ctx,
			api.MemberRef{Group: req.Group, MemberID: req.MemberID, Generation: -1}), group)
		return resp
	}
	resp.Members = make([]kmsg.LeaveGroupResponseMember, len(req.Members))
	each(len(req.Members), func(i int) { // together: the coordinator replicates what waits in one command
		m, out := &req.Members[i], kmsg.NewLeaveGroupResponseMember()
		err := s.broker.LeaveGroup(ctx,
			api.MemberRef{Group: req.Group, MemberID: m.MemberID, InstanceID: orEmpty(m.InstanceID), Generation: -1})
		out.MemberID, out.InstanceID, out.ErrorCode = m.MemberID, m.InstanceID, codeOf(err, group)
		resp.Members[i] = out
	})
	for _, m := range resp.Members {
		switch m.ErrorCode {
		case errCoordinatorNotAvailable, errNotCoordinator, errCoordinatorLoading, errGroupAuthorizationFailed:
			resp.ErrorCode, resp.Members = m.ErrorCode, nil
			return resp
		}
	}
	return resp
}
