package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DeleteAcls, versions 0 to 3. v1: prefixed patterns; v2: flexible; v3: users as resources.

func (s *service) deleteACLs(ctx context.Context, _ *request, req *kmsg.DeleteACLsRequest) reply {
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	filters := make([]api.ACLFilter, len(req.Filters))
	for i, f := range req.Filters {
		filters[i] = api.ACLFilter{
			Type: api.ResourceType(f.ResourceType), Name: f.ResourceName, Pattern: api.PatternType(f.ResourcePatternType),
			Principal: f.Principal, Host: f.Host, Operation: api.Operation(f.Operation),
			Permission: api.Permission(f.PermissionType),
		}
	}
	deleted, err := s.broker.DeleteACLs(ctx, filters)
	for i := range filters {
		out := kmsg.NewDeleteACLsResponseResult()
		if out.ErrorCode, out.ErrorMessage = codeOf(err, admin), messageOf(err); err == nil {
			for _, a := range deleted[i] {
				out.MatchingACLs = append(out.MatchingACLs, toMatch(a))
			}
		}
		resp.Results = append(resp.Results, out)
	}
	return resp
}

func toMatch(a api.ACL) kmsg.DeleteACLsResponseResultMatchingACL {
	m := kmsg.NewDeleteACLsResponseResultMatchingACL()
	m.ResourceType, m.ResourceName, m.ResourcePatternType = kmsg.ACLResourceType(a.Type), a.Name,
		kmsg.ACLResourcePatternType(a.Pattern)
	m.Principal, m.Host, m.Operation, m.PermissionType = a.Principal, a.Host, kmsg.ACLOperation(a.Operation),
		kmsg.ACLPermissionType(a.Permission)
	return m
}
