package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DescribeAcls, versions 0 to 3. v1: prefixed patterns (KIP-290); v2: flexible; v3: users as resources (KIP-373).

func (s *service) describeACLs(ctx context.Context, _ *request, req *kmsg.DescribeACLsRequest) reply {
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	acls, err := s.broker.DescribeACLs(ctx, api.ACLFilter{
		Type: api.ResourceType(req.ResourceType), Name: req.ResourceName, Pattern: api.PatternType(req.ResourcePatternType),
		Principal: req.Principal, Host: req.Host, Operation: api.Operation(req.Operation),
		Permission: api.Permission(req.PermissionType),
	})
	resp.ErrorCode, resp.ErrorMessage = codeOf(err, admin), messageOf(err)
	type pattern struct {
		kind api.ResourceType
		name string
		as   api.PatternType
	}
	places := map[pattern]int{}
	for _, a := range acls {
		if a.Type > api.ResourceUser { // Kafka clients fail on a type that they do not know
			continue
		}
		p := pattern{a.Type, a.Name, a.Pattern}
		i, ok := places[p]
		if !ok {
			i = len(resp.Resources)
			places[p] = i
			r := kmsg.NewDescribeACLsResponseResource()
			r.ResourceType, r.ResourceName, r.ResourcePatternType = kmsg.ACLResourceType(a.Type), a.Name,
				kmsg.ACLResourcePatternType(a.Pattern)
			resp.Resources = append(resp.Resources, r)
		}
		e := kmsg.NewDescribeACLsResponseResourceACL()
		e.Principal, e.Host, e.Operation, e.PermissionType = a.Principal, a.Host, kmsg.ACLOperation(a.Operation),
			kmsg.ACLPermissionType(a.Permission)
		resp.Resources[i].ACLs = append(resp.Resources[i].ACLs, e)
	}
	return resp
}
