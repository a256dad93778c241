package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DeleteAcls, versions 0 to 3. v1: prefixed patterns; v2: flexible; v3: users as resources.

func (s *service) deleteACLs(ctx context.Context, _ *request, req *kmsg.DeleteACLsRequest) reply {
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	var filters []api.ACLFilter
	starts := []int{0} // where the filters for each one of the request begin
	for _, f := range req.Filters {
		filters = appendKafkaTypes(filters, api.ACLFilter{
			Type: api.ResourceType(f.ResourceType), Name: f.ResourceName, Pattern: api.PatternType(f.ResourcePatternType),
			Principal: f.Principal, Host: f.Host, Operation: api.Operation(f.Operation),
			Permission: api.Permission(f.PermissionType),
		})
		starts = append(starts, len(filters))
	}
	deleted, err := s.broker.DeleteACLs(ctx, filters)
	for i := range req.Filters {
		out := kmsg.NewDeleteACLsResponseResult()
		if out.ErrorCode, out.ErrorMessage = codeOf(err, admin), messageOf(err); err == nil {
			for _, a := range slices.Concat(deleted[starts[i]:starts[i+1]]...) {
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

// appendKafkaTypes spells out "any type", so that clients do not delete the ACLs on subjects, which they cannot list.
func appendKafkaTypes(filters []api.ACLFilter, f api.ACLFilter) []api.ACLFilter {
	if f.Type != api.ResourceAny {
		return append(filters, f)
	}
	for f.Type = api.ResourceTopic; f.Type <= api.ResourceUser; f.Type++ {
		filters = append(filters, f)
	}
	return filters
}
