package client

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// LatestSchema stands for the highest version of a subject.
const LatestSchema int32 = -1

// Schema is what a schema ID stands for.
type Schema struct {
	// Type is AVRO (also if empty), PROTOBUF or JSON.
	Type, Text string
	References []SchemaReference
	// Metadata and RuleSet are JSON objects that only clients interpret, or empty.
	Metadata, RuleSet string
}

// SchemaReference gives a version of a subject the name under which a schema imports it.
type SchemaReference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// SchemaVersion is a schema as it is registered under a subject.
type SchemaVersion struct {
	Subject     string
	Version, ID int32
	GUID        [16]byte
	Schema
	Deleted bool // soft-deleted
}

// SchemaSpec describes a registration. Version, ID and GUID are for a subject in the mode IMPORT.
type SchemaSpec struct {
	Subject string
	Schema
	Normalize   bool
	Version, ID int32
	GUID        [16]byte
}

// ResolvedSchema is a schema with all schemas that it imports, directly or not.
type ResolvedSchema struct {
	ID int32
	Schema
	Dependencies []SchemaDependency
}

// SchemaDependency is the text of an imported schema.
type SchemaDependency struct{ Name, Text string }

// SchemaFilter selects versions. The zero value selects all that are not soft-deleted.
type SchemaFilter struct {
	Subject             string
	Deleted, LatestOnly bool
}

// SchemaConfig is the configuration of a subject or of a context. Zero fields are not set.
type SchemaConfig struct {
	Compatibility, Mode string
	Normalize           *bool
	// Alias is the subject that requests for this one lead to.
	Alias string
	// ValidateFields enforces the field names that a schema's metadata reserves.
	ValidateFields *bool
	// CompatibilityPolicy is STRICT or LENIENT, and applies to JSON schemas.
	CompatibilityPolicy string
}

// SchemaConfigChange alters a SchemaConfig.
type SchemaConfigChange struct {
	Set SchemaConfig
	// UnsetConfig removes all settings but Mode.
	UnsetConfig, UnsetMode bool
	// Force allows the mode IMPORT although versions exist.
	Force bool
}

// IsSchemaNotFound reports whether a call of the schema registry named an unknown subject, version or ID.
func IsSchemaNotFound(err error) bool {
	return CodeOf(err) == CodeInvalidRequest && status.Code(err) == codes.NotFound
}

// RegisterSchema adds a version to a subject, or returns the one that has this schema.
func (a *Admin) RegisterSchema(ctx context.Context, s SchemaSpec) (SchemaVersion, error) {
	v, err := callSchemas(ctx, a, "RegisterSchema", pb.SchemasClient.RegisterSchema, &pb.RegisterSchemaRequest{
		Subject: s.Subject, Schema: s.toProto(), Normalize: s.Normalize, Id: s.ID, Version: s.Version, Guid: s.GUID[:]})
	return schemaVersionFrom(v), err
}

// CheckSchema returns the reasons why a schema is incompatible with a version. Version 0 checks as a registration does.
func (a *Admin) CheckSchema(ctx context.Context, subject string, version int32, s Schema) ([]string, error) {
	r, err := callSchemas(ctx, a, "CheckSchema", pb.SchemasClient.CheckSchema,
		&pb.CheckSchemaRequest{Subject: subject, Version: version, Schema: s.toProto()})
	return r.GetIncompatibilities(), err
}

// SchemaByID returns the schema of an ID in the default context. The result never changes.
func (a *Admin) SchemaByID(ctx context.Context, id int32) (ResolvedSchema, error) {
	return a.resolveSchema(ctx, &pb.GetSchemaRequest{Id: id})
}

// SchemaInScope is SchemaByID for any context. scope is a context such as ":.eu:", or a subject, which need not have
// the schema. A subject without a context selects the first context in which it has the ID, or else the default one.
func (a *Admin) SchemaInScope(ctx context.Context, scope string, id int32) (ResolvedSchema, error) {
	return a.resolveSchema(ctx, &pb.GetSchemaRequest{Id: id, Scope: scope})
}

// SchemaByGUID is SchemaByID for the identifier in record headers.
func (a *Admin) SchemaByGUID(ctx context.Context, guid [16]byte) (ResolvedSchema, error) {
	return a.resolveSchema(ctx, &pb.GetSchemaRequest{Guid: guid[:]})
}

func (a *Admin) resolveSchema(ctx context.Context, q *pb.GetSchemaRequest) (ResolvedSchema, error) {
	r, err := callSchemas(ctx, a, "GetSchema", pb.SchemasClient.GetSchema, q)
	s := ResolvedSchema{ID: r.GetId(), Schema: schemaFrom(r.GetSchema())}
	for _, d := range r.GetDependencies() {
		s.Dependencies = append(s.Dependencies, SchemaDependency{Name: d.Name, Text: d.Text})
	}
	return s, err
}

// SchemaVersion returns a version of a subject. With deleted, it also finds a soft-deleted one.
func (a *Admin) SchemaVersion(ctx context.Context, subject string, version int32, deleted bool) (SchemaVersion, error) {
	v, err := callSchemas(ctx, a, "GetSchemaVersion", pb.SchemasClient.GetSchemaVersion,
		&pb.GetSchemaVersionRequest{Subject: subject, Version: version, Deleted: deleted})
	return schemaVersionFrom(v), err
}

// ListSchemas lists versions by subject and number. Their schemas have only a Type.
func (a *Admin) ListSchemas(ctx context.Context, f SchemaFilter) (list []SchemaVersion, _ error) {
	r, err := callSchemas(ctx, a, "ListSchemas", pb.SchemasClient.ListSchemas,
		&pb.ListSchemasRequest{Subject: f.Subject, Deleted: f.Deleted, LatestOnly: f.LatestOnly})
	for _, v := range r.GetVersions() {
		list = append(list, schemaVersionFrom(v))
	}
	return list, err
}

// DeleteSchemas soft-deletes a version, or all versions if version is 0, and returns their numbers. With permanent, it
// removes what is already soft-deleted. It does not repeat an attempt that got no answer: ErrOutcomeUnknown.
func (a *Admin) DeleteSchemas(ctx context.Context, subject string, version int32, permanent bool) ([]int32, error) {
	var r *pb.DeleteSchemasResponse
	err := a.client.callOnce(ctx, "DeleteSchemas", func(ctx context.Context, cn *conn, once grpc.CallOption) (err error) {
		r, err = pb.NewSchemasClient(cn.cc).DeleteSchemas(ctx,
			&pb.DeleteSchemasRequest{Subject: subject, Version: version, Permanent: permanent}, once)
		return err
	})
	return r.GetVersions(), err
}

// SchemaConfig returns a subject's configuration as it is set and as it applies. The empty subject is the registry.
func (a *Admin) SchemaConfig(ctx context.Context, subject string) (own, effective SchemaConfig, _ error) {
	r, err := callSchemas(ctx, a, "GetSchemaConfig", pb.SchemasClient.GetSchemaConfig,
		&pb.GetSchemaConfigRequest{Subject: subject})
	return schemaConfigFrom(r.GetOwn()), schemaConfigFrom(r.GetEffective()), err
}

// AlterSchemaConfig changes a subject's configuration. The empty subject is the registry.
func (a *Admin) AlterSchemaConfig(ctx context.Context, subject string, c SchemaConfigChange) error {
	_, err := callSchemas(ctx, a, "AlterSchemaConfig", pb.SchemasClient.AlterSchemaConfig, &pb.AlterSchemaConfigRequest{
		Subject: subject, UnsetConfig: c.UnsetConfig, UnsetMode: c.UnsetMode, Force: c.Force,
		Set: &pb.SchemaConfig{Compatibility: c.Set.Compatibility, Normalize: c.Set.Normalize, Mode: c.Set.Mode,
			Alias: c.Set.Alias, ValidateFields: c.Set.ValidateFields, CompatibilityPolicy: c.Set.CompatibilityPolicy}})
	if err != nil || !c.Set.needsContexts() {
		return err
	}
	own, _, err := a.SchemaConfig(ctx, subject) // a broker of an earlier release ignores the fields that it lacks
	if err == nil && !own.needsContexts() {
		err = &Error{Op: "AlterSchemaConfig", Code: CodeInvalidRequest, Partition: -1,
			Message: "the broker has not stored an alias, validateFields or compatibilityPolicy: upgrade all brokers first"}
	}
	return err
}

// needsContexts reports whether a configuration changes the default of a setting that earlier releases lack.
func (c SchemaConfig) needsContexts() bool {
	return c.Alias != "" || c.CompatibilityPolicy == "LENIENT" || c.ValidateFields != nil && *c.ValidateFields
}

func callSchemas[Q, R any](
	ctx context.Context, a *Admin, op string,
	method func(pb.SchemasClient, context.Context, Q, ...grpc.CallOption) (R, error), q Q,
) (R, error) {
	return admin(ctx, a, op, q, func(cn *conn, ctx context.Context, q Q) (R, error) {
		return method(pb.NewSchemasClient(cn.cc), ctx, q)
	})
}

func (s Schema) toProto() *pb.Schema {
	out := &pb.Schema{Type: s.Type, Text: s.Text, Metadata: s.Metadata, RuleSet: s.RuleSet}
	for _, r := range s.References {
		out.References = append(out.References, &pb.SchemaReference{Name: r.Name, Subject: r.Subject, Version: r.Version})
	}
	return out
}

func schemaFrom(s *pb.Schema) Schema {
	out := Schema{Type: s.GetType(), Text: s.GetText(), Metadata: s.GetMetadata(), RuleSet: s.GetRuleSet()}
	for _, r := range s.GetReferences() {
		out.References = append(out.References, SchemaReference{Name: r.Name, Subject: r.Subject, Version: r.Version})
	}
	return out
}

func schemaVersionFrom(v *pb.SchemaVersion) SchemaVersion {
	out := SchemaVersion{Subject: v.GetSubject(), Version: v.GetVersion(), ID: v.GetId(), Deleted: v.GetDeleted(),
		Schema: schemaFrom(v.GetSchema())}
	copy(out.GUID[:], v.GetGuid())
	return out
}

func schemaConfigFrom(c *pb.SchemaConfig) SchemaConfig {
	if c == nil {
		return SchemaConfig{}
	}
	return SchemaConfig{Compatibility: c.Compatibility, Mode: c.Mode, Normalize: c.Normalize, Alias: c.Alias,
		ValidateFields: c.ValidateFields, CompatibilityPolicy: c.CompatibilityPolicy}
}
