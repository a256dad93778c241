package grpcapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/explain"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type accessService struct{ pb.UnimplementedAccessServer }

func (accessService) ExplainAccess(
	ctx context.Context, req *pb.ExplainAccessRequest,
) (*pb.ExplainAccessResponse, error) {
	e, err := explain.Access(ctx, brokerOf(ctx), explain.Request{User: req.GetUser(), Host: req.GetHost(),
		Operation: req.GetOperation(), Resource: req.GetResource(), Name: req.GetName(), VHost: req.GetVhost(),
		RoutingKey: req.GetRoutingKey()})
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ExplainAccessResponse{Principal: e.Principal, Host: e.Host, Allowed: e.Allowed}
	for _, c := range e.Checks {
		out := &pb.AccessCheck{Operation: c.Operation.String(), Resource: c.Type.String(), Name: c.Name,
			Allowed: c.Allowed, Reason: string(c.Reason), Text: c.Text, Acls: fromACLs(c.ACLs)}
		if c.Suggestion != nil {
			out.Suggestion = fromACLs([]api.ACL{*c.Suggestion})[0]
		}
		resp.Checks = append(resp.Checks, out)
	}
	return resp, nil
}
