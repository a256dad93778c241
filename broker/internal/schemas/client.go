package schemas

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Client returns the registry behind a caller's broker. Its calls pass the broker's interceptors.
func Client(b api.Broker) Registry { return client{b} }

type client struct{ broker api.Broker }

func (c client) RegisterSchema(ctx context.Context, req RegisterRequest) (Version, error) {
	return ops.Invoke(ctx, c.broker, OpRegisterSchema, Registry.RegisterSchema, req)
}

func (c client) LookupSchema(ctx context.Context, req LookupRequest) (Version, error) {
	return ops.Invoke(ctx, c.broker, OpLookupSchema, Registry.LookupSchema, req)
}

func (c client) CheckSchema(ctx context.Context, req CheckRequest) ([]string, error) {
	return ops.Invoke(ctx, c.broker, OpCheckSchema, Registry.CheckSchema, req)
}

func (c client) GetSchema(ctx context.Context, req IDRequest) (Found, error) {
	return ops.Invoke(ctx, c.broker, OpGetSchema, Registry.GetSchema, req)
}

func (c client) GetSchemaVersion(ctx context.Context, req VersionRequest) (Version, error) {
	return ops.Invoke(ctx, c.broker, OpGetSchemaVersion, Registry.GetSchemaVersion, req)
}

func (c client) SchemaReferrers(ctx context.Context, req VersionRequest) ([]Version, error) {
	return ops.Invoke(ctx, c.broker, OpSchemaReferrers, Registry.SchemaReferrers, req)
}

func (c client) ListSubjects(ctx context.Context, req ListRequest) ([]string, error) {
	return ops.Invoke(ctx, c.broker, OpListSubjects, Registry.ListSubjects, req)
}

func (c client) ListSchemas(ctx context.Context, req ListRequest) ([]Version, error) {
	return ops.Invoke(ctx, c.broker, OpListSchemas, Registry.ListSchemas, req)
}

func (c client) DeleteSchemas(ctx context.Context, req DeleteRequest) ([]int32, error) {
	return ops.Invoke(ctx, c.broker, OpDeleteSchemas, Registry.DeleteSchemas, req)
}

func (c client) SchemaConfig(ctx context.Context, req ConfigRequest) (Configs, error) {
	return ops.Invoke(ctx, c.broker, OpSchemaConfig, Registry.SchemaConfig, req)
}

func (c client) AlterSchemaConfig(ctx context.Context, req AlterConfigRequest) (Configs, error) {
	return ops.Invoke(ctx, c.broker, OpAlterSchemaConfig, Registry.AlterSchemaConfig, req)
}
