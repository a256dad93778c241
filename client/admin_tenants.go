package client

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Tenant is a set of users who see a cluster of their own. They log in as USER@TENANT.
type Tenant struct {
	Name string
	// Key is the name with a unique suffix. The common name in a user's certificate is USER@KEY.
	Key     string
	Created time.Time
	// Admins need no ACLs within the tenant.
	Admins []string
	// Usage is up to two seconds old.
	Limits, Usage TenantResources
}

// TenantResources are totals across the cluster. A limit of 0 means no limit.
type TenantResources struct {
	Partitions, StoredBytes, Connections       int64
	ProduceBytesPerSecond, FetchBytesPerSecond int64
}

// TenantSpec describes a new tenant.
type TenantSpec struct {
	Name   string
	Limits TenantResources
	// Admin is the first administrator, if any. Without a Password, that user needs a certificate or a token.
	Admin, Password string
}

// TenantChange alters a tenant. Fields that are nil or empty change nothing.
type TenantChange struct {
	Partitions, StoredBytes, Connections       *int64
	ProduceBytesPerSecond, FetchBytesPerSecond *int64
	// Admin becomes an administrator, and Password replaces that user's password.
	Admin, Password string
	// RemoveAdmin becomes an ordinary user.
	RemoveAdmin string
}

// CreateTenant creates a tenant. The cluster must require TLS. After ErrOutcomeUnknown, the tenant may exist.
func (a *Admin) CreateTenant(ctx context.Context, spec TenantSpec) (Tenant, error) {
	credentials, _, err := deriveCredentials(spec.Password)
	if err != nil {
		return Tenant{}, err
	}
	l := spec.Limits
	t, err := changeTenant(ctx, a, "CreateTenant", pb.TenantsClient.CreateTenant, &pb.CreateTenantRequest{
		Name: spec.Name, Admin: spec.Admin, Credentials: credentials,
		Limits: &pb.TenantResources{Partitions: &l.Partitions, StoredBytes: &l.StoredBytes, Connections: &l.Connections,
			ProduceBytesPerSecond: &l.ProduceBytesPerSecond, FetchBytesPerSecond: &l.FetchBytesPerSecond},
	})
	return tenantFrom(t), err
}

// ListTenants lists all tenants by name, with their usage.
func (a *Admin) ListTenants(ctx context.Context) (list []Tenant, _ error) {
	r, err := admin(ctx, a, "ListTenants", &pb.ListTenantsRequest{},
		func(cn *conn, ctx context.Context, q *pb.ListTenantsRequest) (*pb.ListTenantsResponse, error) {
			return pb.NewTenantsClient(cn.cc).ListTenants(ctx, q)
		})
	for _, t := range r.GetTenants() {
		list = append(list, tenantFrom(t))
	}
	return list, err
}

// AlterTenant changes limits and administrators. A limit below the present usage removes nothing.
func (a *Admin) AlterTenant(ctx context.Context, name string, c TenantChange) (Tenant, error) {
	credentials, _, err := deriveCredentials(c.Password)
	if err != nil {
		return Tenant{}, err
	}
	t, err := changeTenant(ctx, a, "AlterTenant", pb.TenantsClient.AlterTenant, &pb.AlterTenantRequest{
		Name: name, Admin: c.Admin, Credentials: credentials, RemoveAdmin: c.RemoveAdmin,
		Limits: &pb.TenantResources{Partitions: c.Partitions, StoredBytes: c.StoredBytes, Connections: c.Connections,
			ProduceBytesPerSecond: c.ProduceBytesPerSecond, FetchBytesPerSecond: c.FetchBytesPerSecond},
	})
	return tenantFrom(t), err
}

// DeleteTenant deletes a tenant with its users and ACLs. With force it also deletes the tenant's topics and queues.
// Otherwise there must be none: CodePolicyViolation.
func (a *Admin) DeleteTenant(ctx context.Context, name string, force bool) error {
	_, err := changeTenant(ctx, a, "DeleteTenant", pb.TenantsClient.DeleteTenant,
		&pb.DeleteTenantRequest{Name: name, Force: force})
	return err
}

// changeTenant adds ErrOutcomeUnknown to an error if one of the attempts may have taken effect.
func changeTenant[Q, R any](
	ctx context.Context, a *Admin, op string,
	method func(pb.TenantsClient, context.Context, Q, ...grpc.CallOption) (R, error), q Q,
) (R, error) {
	var unsure retryMemory
	r, err := admin(ctx, a, op, q, func(cn *conn, ctx context.Context, q Q) (R, error) {
		r, err := method(pb.NewTenantsClient(cn.cc), ctx, q)
		unsure.note(ctx, err)
		return r, err
	})
	if err != nil && (unsure.before || unsure.last) {
		err = fmt.Errorf("%w: %w", err, ErrOutcomeUnknown)
	}
	return r, err
}

func tenantFrom(t *pb.Tenant) Tenant {
	if t == nil {
		return Tenant{}
	}
	return Tenant{Name: t.Name, Key: t.Key, Created: time.UnixMilli(t.CreatedMs), Admins: t.Admins,
		Limits: tenantResourcesFrom(t.Limits), Usage: tenantResourcesFrom(t.Usage)}
}

func tenantResourcesFrom(r *pb.TenantResources) TenantResources {
	return TenantResources{
		Partitions: r.GetPartitions(), StoredBytes: r.GetStoredBytes(), Connections: r.GetConnections(),
		ProduceBytesPerSecond: r.GetProduceBytesPerSecond(), FetchBytesPerSecond: r.GetFetchBytesPerSecond(),
	}
}
