package grpcapi

import (
	"context"
	"math"

	"github.com/flotilla-log/flotilla/broker/api"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type securityService struct {
	pb.UnimplementedSecurityServer
}

func (s *securityService) ListUsers(ctx context.Context, req *pb.ListUsersRequest) (*pb.ListUsersResponse, error) {
	users, err := brokerOf(ctx).DescribeUsers(ctx, req.GetNames())
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ListUsersResponse{}
	for _, u := range users {
		out := &pb.User{Name: u.Name, Iterations: map[string]int32{}, Salts: map[string][]byte{}}
		for m, n := range u.Iterations {
			out.Iterations[string(m)] = int32(n)
		}
		for m, salt := range u.Salts {
			out.Salts[string(m)] = salt
		}
		resp.Users = append(resp.Users, out)
	}
	return resp, nil
}

func (s *securityService) AlterUser(ctx context.Context, req *pb.AlterUserRequest) (*pb.AlterUserResponse, error) {
	r := api.AlterUserRequest{Name: req.GetName(), Set: fromCredentials(req.GetSet()), Delete: req.GetDelete(),
		SameSalt: fromCredentials(req.GetSameSalt())}
	for _, m := range req.GetRemove() {
		r.Remove = append(r.Remove, api.Mechanism(m))
	}
	if err := brokerOf(ctx).AlterUser(ctx, r); err != nil {
		return nil, toStatus(err)
	}
	return &pb.AlterUserResponse{}, nil
}

func fromCredentials(list []*pb.Credential) (out []api.NewCredential) {
	for _, c := range list {
		out = append(out, api.NewCredential{
			Mechanism: api.Mechanism(c.GetMechanism()), Iterations: int(c.GetIterations()), Salt: c.GetSalt(),
			SaltedPassword: c.GetSaltedPassword(),
		})
	}
	return out
}

func (s *securityService) ListAcls(ctx context.Context, req *pb.ListAclsRequest) (*pb.ListAclsResponse, error) {
	acls, err := brokerOf(ctx).DescribeACLs(ctx, toFilter(req.GetFilter()))
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.ListAclsResponse{Acls: fromACLs(acls)}, nil
}

func (s *securityService) CreateAcls(ctx context.Context, req *pb.CreateAclsRequest) (*pb.CreateAclsResponse, error) {
	acls := make([]api.ACL, len(req.GetAcls()))
	for i, a := range req.GetAcls() {
		acls[i] = api.ACL{
			Type: small[api.ResourceType](a.GetResourceType()), Name: a.GetResourceName(),
			Pattern:   small[api.PatternType](a.GetPattern()),
			Principal: a.GetPrincipal(), Host: a.GetHost(),
			Operation: small[api.Operation](a.GetOperation()), Permission: small[api.Permission](a.GetPermission()),
		}
	}
	for _, err := range brokerOf(ctx).CreateACLs(ctx, acls) {
		if err != nil {
			return nil, toStatus(err)
		}
	}
	return &pb.CreateAclsResponse{}, nil
}

func (s *securityService) DeleteAcls(ctx context.Context, req *pb.DeleteAclsRequest) (*pb.DeleteAclsResponse, error) {
	deleted, err := brokerOf(ctx).DeleteACLs(ctx, []api.ACLFilter{toFilter(req.GetFilter())})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.DeleteAclsResponse{Deleted: fromACLs(deleted[0])}, nil
}

func toFilter(a *pb.Acl) api.ACLFilter {
	orNil := func(s string) *string {
		if s == "" {
			return nil
		}
		return &s
	}
	return api.ACLFilter{
		Type: small[api.ResourceType](a.GetResourceType()), Name: orNil(a.GetResourceName()),
		Pattern:   small[api.PatternType](a.GetPattern()),
		Principal: orNil(a.GetPrincipal()), Host: orNil(a.GetHost()),
		Operation: small[api.Operation](a.GetOperation()), Permission: small[api.Permission](a.GetPermission()),
	}
}

// small is one of Kafka's numbers, or 0, which is none of them.
func small[T ~int8](n int32) T {
	if n < 0 || n > math.MaxInt8 {
		return 0
	}
	return T(n)
}

func fromACLs(acls []api.ACL) []*pb.Acl {
	out := make([]*pb.Acl, len(acls))
	for i, a := range acls {
		out[i] = &pb.Acl{
			ResourceType: int32(a.Type), ResourceName: a.Name, Pattern: int32(a.Pattern), Principal: a.Principal, Host: a.Host,
			Operation: int32(a.Operation), Permission: int32(a.Permission),
		}
	}
	return out
}

func (s *securityService) ListQuotas(ctx context.Context, _ *pb.ListQuotasRequest) (*pb.ListQuotasResponse, error) {
	quotas, err := brokerOf(ctx).DescribeQuotas(ctx, api.QuotaFilter{})
	if err != nil {
		return nil, toStatus(err)
	}
	part := func(n api.QuotaName) *string {
		if n == (api.QuotaName{}) {
			return nil
		}
		return &n.Name
	}
	resp := &pb.ListQuotasResponse{}
	for _, q := range quotas {
		e := &pb.QuotaEntity{User: part(q.Entity.User), ClientId: part(q.Entity.ClientID), Ip: part(q.Entity.IP)}
		resp.Quotas = append(resp.Quotas, &pb.Quota{Entity: e, Limits: q.Limits})
	}
	return resp, nil
}

func (s *securityService) AlterQuotas(
	ctx context.Context, req *pb.AlterQuotasRequest,
) (*pb.AlterQuotasResponse, error) {
	part := func(name *string) api.QuotaName {
		if name == nil {
			return api.QuotaName{}
		}
		return api.QuotaName{Name: *name, Default: *name == ""}
	}
	c := api.QuotaChange{Set: req.GetSet(), Unset: req.GetUnset()}
	if e := req.GetEntity(); e != nil {
		c.Entity = api.QuotaEntity{User: part(e.User), ClientID: part(e.ClientId), IP: part(e.Ip)}
	}
	for _, err := range brokerOf(ctx).AlterQuotas(ctx, []api.QuotaChange{c}, false) {
		if err != nil {
			return nil, toStatus(err)
		}
	}
	return &pb.AlterQuotasResponse{}, nil
}
