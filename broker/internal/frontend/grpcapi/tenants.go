package grpcapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantapi"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type tenantsService struct {
	pb.UnimplementedTenantsServer
}

func (tenantsService) CreateTenant(ctx context.Context, req *pb.CreateTenantRequest) (*pb.Tenant, error) {
	t, err := ops.Invoke(ctx, brokerOf(ctx), tenantapi.OpCreateTenant, tenantapi.Admin.CreateTenant, tenancy.CreateRequest{
		Name: req.GetName(), Limits: tenancy.Limits{}.With(fromTenantResources(req.GetLimits())),
		Admin: req.GetAdmin(), Credentials: fromCredentials(req.GetCredentials()),
	})
	return toTenant(t), toStatus(err)
}

func (tenantsService) ListTenants(ctx context.Context, _ *pb.ListTenantsRequest) (*pb.ListTenantsResponse, error) {
	list, err := ops.Invoke(ctx, brokerOf(ctx), tenantapi.OpListTenants, tenantapi.Admin.ListTenants, struct{}{})
	resp := &pb.ListTenantsResponse{}
	for _, t := range list {
		resp.Tenants = append(resp.Tenants, toTenant(t))
	}
	return resp, toStatus(err)
}

func (tenantsService) AlterTenant(ctx context.Context, req *pb.AlterTenantRequest) (*pb.Tenant, error) {
	t, err := ops.Invoke(ctx, brokerOf(ctx), tenantapi.OpAlterTenant, tenantapi.Admin.AlterTenant, tenancy.AlterRequest{
		Name: req.GetName(), Limits: fromTenantResources(req.GetLimits()),
		Admin: req.GetAdmin(), Credentials: fromCredentials(req.GetCredentials()), RemoveAdmin: req.GetRemoveAdmin(),
	})
	return toTenant(t), toStatus(err)
}

func (tenantsService) DeleteTenant(ctx context.Context, req *pb.DeleteTenantRequest) (*pb.DeleteTenantResponse, error) {
	_, err := ops.Invoke(ctx, brokerOf(ctx), tenantapi.OpDeleteTenant, tenantapi.Admin.DeleteTenant,
		tenancy.DeleteRequest{Name: req.GetName(), Force: req.GetForce()})
	return &pb.DeleteTenantResponse{}, toStatus(err)
}

func toTenant(t tenantapi.Status) *pb.Tenant {
	return &pb.Tenant{Name: t.Name, Key: string(t.Key), CreatedMs: t.CreatedMs, Admins: t.Admins,
		Limits: toTenantResources(t.Limits), Usage: toTenantResources(tenancy.Limits(t.Usage))}
}

func toTenantResources(l tenancy.Limits) *pb.TenantResources {
	return &pb.TenantResources{Partitions: &l.Partitions, StoredBytes: &l.StoredBytes, Connections: &l.Connections,
		ProduceBytesPerSecond: &l.ProduceBytesPerSecond, FetchBytesPerSecond: &l.FetchBytesPerSecond}
}

func fromTenantResources(r *pb.TenantResources) tenancy.LimitChanges {
	if r == nil {
		return tenancy.LimitChanges{}
	}
	return tenancy.LimitChanges{Partitions: r.Partitions, StoredBytes: r.StoredBytes, Connections: r.Connections,
		ProduceBytesPerSecond: r.ProduceBytesPerSecond, FetchBytesPerSecond: r.FetchBytesPerSecond}
}
