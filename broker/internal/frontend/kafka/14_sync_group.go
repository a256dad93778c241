package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// SyncGroup, versions 0 to 5. v3: static members; v4: flexible; v5: protocol type and name.

func (s *service) syncGroup(ctx context.Context, _ *request, req *kmsg.SyncGroupRequest) reply {
	resp := req.ResponseKind().(*kmsg.SyncGroupResponse)
	resp.MemberAssignment = []byte{}
	switch {
	case req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil):
		resp.ErrorCode = errInconsistentProtocol
		return resp
	case req.Group == "":
		resp.ErrorCode = errInvalidGroupID
		return resp
	}
	in := api.SyncRequest{
		MemberRef: api.MemberRef{Group: req.Group, MemberID: req.MemberID, InstanceID: orEmpty(req.InstanceID),
			Generation: req.Generation},
		ProtocolType: orEmpty(req.ProtocolType), Protocol: orEmpty(req.Protocol), Assignments: map[string][]byte{},
	}
	for _, a := range req.GroupAssignment {
		in.Assignments[a.MemberID] = a.MemberAssignment
	}
	res, err := s.broker.SyncGroup(ctx, in)
	if err != nil {
		resp.ErrorCode = codeOf(err, group)
		return resp
	}
	resp.ProtocolType, resp.Protocol, resp.MemberAssignment = orNil(res.ProtocolType), orNil(res.Protocol), res.Assignment
	if resp.MemberAssignment == nil {
		resp.MemberAssignment = []byte{}
	}
	return resp
}
