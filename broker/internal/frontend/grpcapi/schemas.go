package grpcapi

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type schemasService struct {
	pb.UnimplementedSchemasServer
}

func registryOf(ctx context.Context) schemas.Registry { return schemas.Resolving(brokerOf(ctx)) }

func (schemasService) RegisterSchema(ctx context.Context, q *pb.RegisterSchemaRequest) (*pb.SchemaVersion, error) {
	guid, err := fromGUID(q.Guid)
	if err != nil {
		return nil, err
	}
	v, err := registryOf(ctx).RegisterSchema(ctx, schemas.RegisterRequest{Subject: q.Subject,
		Schema: fromSchema(q.Schema), Normalize: q.Normalize, ID: q.Id, Version: q.Version, GUID: guid})
	return toSchemaVersion(v), toSchemaStatus(err)
}

func (schemasService) CheckSchema(ctx context.Context, q *pb.CheckSchemaRequest) (*pb.CheckSchemaResponse, error) {
	reasons, err := registryOf(ctx).CheckSchema(ctx,
		schemas.CheckRequest{Subject: q.Subject, Schema: fromSchema(q.Schema), Version: q.Version})
	return &pb.CheckSchemaResponse{Incompatibilities: reasons}, toSchemaStatus(err)
}

func (schemasService) GetSchema(ctx context.Context, q *pb.GetSchemaRequest) (*pb.GetSchemaResponse, error) {
	guid, err := fromGUID(q.Guid)
	if err != nil {
		return nil, err
	}
	found, err := registryOf(ctx).GetSchema(ctx,
		schemas.IDRequest{ID: q.Id, GUID: guid, Scope: q.Scope, WithDependencies: true})
	resp := &pb.GetSchemaResponse{Id: found.ID, Schema: toSchema(found.Schema)}
	for _, d := range found.Dependencies {
		resp.Dependencies = append(resp.Dependencies, &pb.SchemaDependency{Name: d.Name, Text: d.Text})
	}
	return resp, toSchemaStatus(err)
}

func (schemasService) GetSchemaVersion(ctx context.Context, q *pb.GetSchemaVersionRequest) (*pb.SchemaVersion, error) {
	v, err := registryOf(ctx).GetSchemaVersion(ctx,
		schemas.VersionRequest{Subject: q.Subject, Version: q.Version, Deleted: q.Deleted})
	return toSchemaVersion(v), toSchemaStatus(err)
}

func (schemasService) ListSchemas(ctx context.Context, q *pb.ListSchemasRequest) (*pb.ListSchemasResponse, error) {
	list, err := registryOf(ctx).ListSchemas(ctx,
		schemas.ListRequest{Subject: q.Subject, Deleted: q.Deleted, LatestOnly: q.LatestOnly})
	resp := &pb.ListSchemasResponse{}
	for _, v := range list {
		resp.Versions = append(resp.Versions, toSchemaVersion(v))
	}
	return resp, toSchemaStatus(err)
}

func (schemasService) DeleteSchemas(
	ctx context.Context, q *pb.DeleteSchemasRequest,
) (*pb.DeleteSchemasResponse, error) {
	versions, err := registryOf(ctx).DeleteSchemas(ctx,
		schemas.DeleteRequest{Subject: q.Subject, Version: q.Version, Permanent: q.Permanent})
	return &pb.DeleteSchemasResponse{Versions: versions}, toSchemaStatus(err)
}

func (schemasService) GetSchemaConfig(
	ctx context.Context, q *pb.GetSchemaConfigRequest,
) (*pb.GetSchemaConfigResponse, error) {
	c, err := registryOf(ctx).SchemaConfig(ctx, schemas.ConfigRequest{Subject: q.Subject})
	return &pb.GetSchemaConfigResponse{Own: toSchemaConfig(c.Own), Effective: toSchemaConfig(c.Effective)},
		toSchemaStatus(err)
}

func (schemasService) AlterSchemaConfig(
	ctx context.Context, q *pb.AlterSchemaConfigRequest,
) (*pb.AlterSchemaConfigResponse, error) {
	req := schemas.AlterConfigRequest{
		Subject: q.Subject, UnsetConfig: q.UnsetConfig, UnsetMode: q.UnsetMode, Force: q.Force}
	if c := q.Set; c != nil {
		req.Set = schemas.Config{Level: schemas.Level(c.Compatibility), Normalize: c.Normalize, Mode: schemas.Mode(c.Mode),
			Alias: c.Alias, ValidateFields: c.ValidateFields, Policy: schemas.Policy(c.CompatibilityPolicy)}
	}
	_, err := registryOf(ctx).AlterSchemaConfig(ctx, req)
	return &pb.AlterSchemaConfigResponse{}, toSchemaStatus(err)
}

// toSchemaStatus tells apart the registry's refusals, which share one api.Code.
func toSchemaStatus(err error) error {
	var code codes.Code
	switch schemas.CodeOf(err) {
	case schemas.SubjectNotFound, schemas.VersionNotFound, schemas.SchemaNotFound, schemas.SubjectSoftDeleted,
		schemas.VersionSoftDeleted:
		code = codes.NotFound
	case schemas.Incompatible, schemas.NotPermitted, schemas.ReferenceExists, schemas.IDMismatch,
		schemas.SubjectNotSoftDeleted, schemas.VersionNotSoftDeleted:
		code = codes.FailedPrecondition
	default:
		return toStatus(err)
	}
	st := status.Convert(toStatus(err)).Proto()
	st.Code = int32(code)
	return status.ErrorProto(st)
}

func fromGUID(b []byte) (guid schemas.GUID, err error) {
	if len(b) != 0 && len(b) != len(guid) {
		return guid, toStatus(invalid("the GUID has %d bytes instead of 16", len(b)))
	}
	copy(guid[:], b)
	return guid, nil
}

func fromSchema(s *pb.Schema) schemas.Schema {
	out := schemas.Schema{
		Type: schemas.Type(s.GetType()), Text: s.GetText(), Metadata: s.GetMetadata(), RuleSet: s.GetRuleSet()}
	for _, r := range s.GetReferences() {
		out.References = append(out.References, schemas.Reference{Name: r.Name, Subject: r.Subject, Version: r.Version})
	}
	return out
}

func toSchema(s schemas.Schema) *pb.Schema {
	out := &pb.Schema{Type: string(s.Type), Text: s.Text, Metadata: s.Metadata, RuleSet: s.RuleSet}
	for _, r := range s.References {
		out.References = append(out.References, &pb.SchemaReference{Name: r.Name, Subject: r.Subject, Version: r.Version})
	}
	return out
}

func toSchemaVersion(v schemas.Version) *pb.SchemaVersion {
	return &pb.SchemaVersion{
		Subject: v.Subject, Version: v.Version, Id: v.ID, Guid: v.GUID[:], Schema: toSchema(v.Schema), Deleted: v.Deleted}
}

func toSchemaConfig(c schemas.Config) *pb.SchemaConfig {
	return &pb.SchemaConfig{Compatibility: string(c.Level), Normalize: c.Normalize, Mode: string(c.Mode),
		Alias: c.Alias, ValidateFields: c.ValidateFields, CompatibilityPolicy: string(c.Policy)}
}
