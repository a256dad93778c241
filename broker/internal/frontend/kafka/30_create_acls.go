package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// CreateAcls, versions 0 to 3. v1: prefixed patterns; v2: flexible; v3: users as resources.

func (s *service) createACLs(ctx context.Context, _ *request, req *kmsg.CreateACLsRequest) reply {
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	acls := make([]api.ACL, len(req.Creations))
	for i, c := range req.Creations {
		acls[i] = api.ACL{
			Type: api.ResourceType(c.ResourceType), Name: c.ResourceName, Pattern: api.PatternType(c.ResourcePatternType),
			Principal: c.Principal, Host: c.Host,
			Operation: api.Operation(c.Operation), Permission: api.Permission(c.PermissionType),
		}
	}
	for _, err := range s.broker.CreateACLs(ctx, acls) {
		out := kmsg.NewCreateACLsResponseResult()
		out.ErrorCode, out.ErrorMessage = codeOf(err, admin), messageOf(err)
		resp.Results = append(resp.Results, out)
	}
	return resp
}
