package pubsub

import (
	"context"
	"slices"
	"strings"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/payloads"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	"github.com/flotilla-log/flotilla/proto/schema"
)

// definitionMax is Google's limit on a schema definition, in bytes.
const definitionMax = 300 << 10

// schemaService presents the registry's Avro and Protobuf subjects as schemas, and their versions as revisions.
// Deletions are soft, so a revision ID is not used again.
type schemaService struct {
	pb.UnimplementedSchemaServiceServer
}

var schemaTypes = map[schemas.Type]pb.Schema_Type{
	schemas.Avro: pb.Schema_AVRO, schemas.Protobuf: pb.Schema_PROTOCOL_BUFFER,
}

func otherType(v schemas.Version) bool { return schemaTypes[v.Type] == pb.Schema_TYPE_UNSPECIFIED }

func registryOf(ctx context.Context) schemas.Registry { return schemas.Client(grpcdoor.BrokerOf(ctx)) }

func schemaError(r resource, err error) error {
	switch schemas.CodeOf(err) {
	case schemas.SubjectNotFound, schemas.VersionNotFound, schemas.SchemaNotFound, schemas.SubjectSoftDeleted,
		schemas.VersionSoftDeleted:
		return notFound(r)
	case schemas.SubjectExists:
		return alreadyExists(r)
	case schemas.NotPermitted, schemas.ReferenceExists:
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return err
}

// findRevision returns the revision NAME@ID, or the latest one of NAME. The resource has no revision ID.
func findRevision(ctx context.Context, name string) (r resource, v schemas.Version, err error) {
	if r, err = parseName(name, kindSchema); err != nil {
		return r, v, err
	}
	subject, id, ok := strings.Cut(r.name, "@")
	req := schemas.VersionRequest{Subject: subject, Version: schemas.Latest}
	if ok {
		if req.Version, ok = payloads.Version(id); !ok {
			return r, v, notFound(r)
		}
	}
	if v, err = registryOf(ctx).GetSchemaVersion(ctx, req); err == nil && otherType(v) {
		err = notFound(r)
	}
	return resource{r.project, kindSchema, subject}, v, schemaError(r, err)
}

func toSchema(r resource, v schemas.Version) *pb.Schema {
	return &pb.Schema{Name: r.other(kindSchema, v.Subject), Type: schemaTypes[v.Type], Definition: v.Text,
		RevisionId: payloads.RevisionID(v.Version), RevisionCreateTime: timestamppb.New(time.UnixMilli(v.CreatedMs))}
}

func parseDefinition(s *pb.Schema) (*schema.Schema, error) {
	kind := schema.Avro
	switch {
	case s.GetCompiledProtoSchema() != nil:
		return nil, notServed("compiled_proto_schema")
	case len(s.GetDefinition()) > definitionMax:
		return nil, invalid("The schema definition has %d bytes: the limit is %d.", len(s.GetDefinition()), definitionMax)
	case s.GetType() == pb.Schema_PROTOCOL_BUFFER:
		kind = schema.Protobuf
	case s.GetType() != pb.Schema_AVRO:
		return nil, invalid("The schema type must be AVRO or PROTOCOL_BUFFER.")
	}
	parsed, err := schema.Parse(kind, s.GetDefinition(), nil)
	if err == nil {
		err = parsed.Conforms()
	}
	if err != nil {
		return nil, invalid("Invalid schema definition: %s", clip(err.Error()))
	}
	if kind == schema.Protobuf && len(parsed.Messages()) != 1 {
		return nil, invalid("Invalid schema definition: it must have exactly one top-level message.")
	}
	return parsed, nil
}

func addDefinition(ctx context.Context, r resource, s *pb.Schema, first bool) (*pb.Schema, error) {
	parsed, err := parseDefinition(s)
	if err != nil {
		return nil, err
	}
	return addRevision(ctx, r, schemas.Schema{Type: schemas.Type(parsed.Type()), Text: s.GetDefinition()}, first)
}

func addRevision(ctx context.Context, r resource, s schemas.Schema, first bool) (*pb.Schema, error) {
	v, err := registryOf(ctx).RegisterSchema(ctx, schemas.RegisterRequest{Subject: r.name, Schema: s, Repeat: true,
		MustCreate: first, MustExist: !first, Level: schemas.FullTransitive, MaxVersions: payloads.MaxRevisions})
	if err != nil {
		return nil, schemaError(r, err)
	}
	return toSchema(r, v), nil
}

func (schemaService) CreateSchema(ctx context.Context, req *pb.CreateSchemaRequest) (*pb.Schema, error) {
	r, err := newName(req.GetParent()+"/"+kindSchema+"/"+req.GetSchemaId(), kindSchema)
	if err != nil {
		return nil, err
	}
	return addDefinition(ctx, r, req.GetSchema(), true)
}

func (schemaService) CommitSchema(ctx context.Context, req *pb.CommitSchemaRequest) (*pb.Schema, error) {
	r, err := parseName(req.GetName(), kindSchema)
	if err != nil {
		return nil, err
	}
	return addDefinition(ctx, r, req.GetSchema(), false)
}

func (schemaService) RollbackSchema(ctx context.Context, req *pb.RollbackSchemaRequest) (*pb.Schema, error) {
	if req.GetRevisionId() == "" {
		return nil, invalid("The revision_id must be set.")
	}
	name, _, _ := strings.Cut(req.GetName(), "@")
	r, v, err := findRevision(ctx, name+"@"+req.GetRevisionId())
	if err != nil {
		return nil, err
	}
	return addRevision(ctx, r, v.Schema, false)
}

func (schemaService) GetSchema(ctx context.Context, req *pb.GetSchemaRequest) (*pb.Schema, error) {
	r, v, err := findRevision(ctx, req.GetName())
	if err != nil {
		return nil, err
	}
	if req.GetView() == pb.SchemaView_BASIC {
		v.Text = ""
	}
	return toSchema(r, v), nil
}

func (schemaService) ListSchemas(ctx context.Context, req *pb.ListSchemasRequest) (*pb.ListSchemasResponse, error) {
	project, err := parseProject(req.GetParent())
	if err != nil {
		return nil, err
	}
	list, err := registryOf(ctx).ListSchemas(ctx, schemas.ListRequest{LatestOnly: true})
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(v schemas.Version) bool {
		return otherType(v) || strings.ContainsAny(v.Subject, "/@") || v.Subject <= req.GetPageToken()
	})
	out, last, err := schemaPage(ctx, project, list, req.GetPageSize(), req.GetView())
	return &pb.ListSchemasResponse{Schemas: out, NextPageToken: last.Subject}, err
}

// ListSchemaRevisions lists the newest revision first.
func (schemaService) ListSchemaRevisions(
	ctx context.Context, req *pb.ListSchemaRevisionsRequest,
) (*pb.ListSchemaRevisionsResponse, error) {
	r, err := parseName(req.GetName(), kindSchema)
	if err != nil {
		return nil, err
	}
	before, continued := payloads.Version(req.GetPageToken())
	if !continued && req.GetPageToken() != "" {
		return nil, invalid("The page_token is invalid.")
	}
	list, err := registryOf(ctx).ListSchemas(ctx, schemas.ListRequest{Subject: r.name})
	if err != nil {
		return nil, schemaError(r, err)
	}
	list = slices.DeleteFunc(list, func(v schemas.Version) bool {
		return otherType(v) || continued && v.Version >= before
	})
	slices.Reverse(list)
	revisions, last, err := schemaPage(ctx, r, list, req.GetPageSize(), req.GetView())
	out := &pb.ListSchemaRevisionsResponse{Schemas: revisions}
	if last.Version > 0 {
		out.NextPageToken = payloads.RevisionID(last.Version)
	}
	return out, err
}

// schemaPage returns the first page of a list. last is zero unless another page follows. With definitions, a page ends
// after 1 MiB, and omits the versions that the caller may not read.
func schemaPage(
	ctx context.Context, r resource, list []schemas.Version, size int32, view pb.SchemaView,
) (out []*pb.Schema, last schemas.Version, err error) {
	bytes := 0
	for i, v := range list {
		if size > 0 && i == int(size) || i == pageMax || bytes > 1<<20 {
			return out, list[i-1], nil
		}
		if view == pb.SchemaView_FULL {
			v, err = registryOf(ctx).GetSchemaVersion(ctx, schemas.VersionRequest{Subject: v.Subject, Version: v.Version})
			if schemas.CodeOf(err) != 0 {
				continue
			} else if err != nil {
				return nil, last, err
			}
		}
		out, bytes = append(out, toSchema(r, v)), bytes+len(v.Text)
	}
	return out, last, nil
}

// DeleteSchemaRevision returns the latest revision that remains.
func (s schemaService) DeleteSchemaRevision(
	ctx context.Context, req *pb.DeleteSchemaRevisionRequest,
) (*pb.Schema, error) {
	if !strings.Contains(payloads.Subject(req.GetName()), "@") {
		return nil, invalid("The name must include a revision ID, as in projects/PROJECT/schemas/NAME@REVISION.")
	}
	r, v, err := findRevision(ctx, req.GetName())
	if err != nil {
		return nil, err
	}
	_, err = registryOf(ctx).DeleteSchemas(ctx, schemas.DeleteRequest{Subject: r.name, Version: v.Version, KeepOne: true})
	if err != nil {
		return nil, schemaError(r, err)
	}
	return s.GetSchema(ctx, &pb.GetSchemaRequest{Name: r.String()})
}

func (schemaService) DeleteSchema(ctx context.Context, req *pb.DeleteSchemaRequest) (*emptypb.Empty, error) {
	r, err := parseName(req.GetName(), kindSchema)
	if err == nil {
		_, err = registryOf(ctx).DeleteSchemas(ctx, schemas.DeleteRequest{Subject: r.name})
	}
	return &emptypb.Empty{}, schemaError(r, err)
}

func (schemaService) ValidateSchema(
	_ context.Context, req *pb.ValidateSchemaRequest,
) (*pb.ValidateSchemaResponse, error) {
	_, err := parseProject(req.GetParent())
	if err == nil {
		_, err = parseDefinition(req.GetSchema())
	}
	return &pb.ValidateSchemaResponse{}, err
}

func (schemaService) ValidateMessage(
	ctx context.Context, req *pb.ValidateMessageRequest,
) (*pb.ValidateMessageResponse, error) {
	if _, err := parseProject(req.GetParent()); err != nil {
		return nil, err
	}
	encoding, err := encodingOf(req.GetEncoding())
	if err != nil {
		return nil, err
	}
	parsed, err := schemaOfMessage(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := payloads.Check(parsed, encoding, req.GetMessage()); err != nil {
		return nil, invalid("Message failed schema validation: %s", clip(err.Error()))
	}
	return &pb.ValidateMessageResponse{}, nil
}

func schemaOfMessage(ctx context.Context, req *pb.ValidateMessageRequest) (*schema.Schema, error) {
	if req.GetSchema() != nil {
		return parseDefinition(req.GetSchema())
	}
	r, v, err := findRevision(ctx, req.GetName())
	if err != nil {
		return nil, err
	}
	parsed, err := payloads.Load(ctx, registryOf(ctx), schemas.IDRequest{ID: v.ID, Subject: v.Subject})
	return parsed, schemaError(r, err)
}
