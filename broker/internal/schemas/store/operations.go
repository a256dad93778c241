package store

import (
	"cmp"
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// RegisterSchema implements schemas.Registry.
func (r *Registry) RegisterSchema(ctx context.Context, req schemas.RegisterRequest) (schemas.Version, error) {
	return callRegister.askOrCreate(ctx, r, req, checkSubject(req.Subject), checkSchema(req.Schema, req.AllowOpaque),
		checkVersion(req.ID, req.Version, req.Properties), checkConfig(schemas.Config{Level: req.Level}),
		r.host.checkReferenceLevel(ctx, req.IDContext, req.Schema))
}

// LookupSchema implements schemas.Registry.
func (r *Registry) LookupSchema(ctx context.Context, req schemas.LookupRequest) (schemas.Version, error) {
	return callLookup.ask(ctx, r, req, checkSubject(req.Subject), checkSchema(req.Schema, true),
		r.host.checkReferenceLevel(ctx, req.IDContext, req.Schema))
}

// CheckSchema implements schemas.Registry.
func (r *Registry) CheckSchema(ctx context.Context, req schemas.CheckRequest) ([]string, error) {
	return callCheck.ask(ctx, r, req, checkSubject(req.Subject), checkSchema(req.Schema, true),
		r.host.checkReferenceLevel(ctx, req.IDContext, req.Schema))
}

// GetSchema implements schemas.Registry.
func (r *Registry) GetSchema(ctx context.Context, req schemas.IDRequest) (schemas.Found, error) {
	return callSchema.ask(ctx, r, req, checkOptionalSubject(req.Subject))
}

// GetSchemaVersion implements schemas.Registry.
func (r *Registry) GetSchemaVersion(ctx context.Context, req schemas.VersionRequest) (schemas.Version, error) {
	return callVersion.ask(ctx, r, req, checkSubject(req.Subject))
}

// SchemaReferrers implements schemas.Registry.
func (r *Registry) SchemaReferrers(ctx context.Context, req schemas.VersionRequest) ([]schemas.Version, error) {
	return callReferrers.ask(ctx, r, req, checkSubject(req.Subject))
}

// ListSubjects implements schemas.Registry.
func (r *Registry) ListSubjects(ctx context.Context, req schemas.ListRequest) ([]string, error) {
	return callSubjects.ask(ctx, r, req, checkOptionalSubject(req.Subject))
}

// ListSchemas implements schemas.Registry.
func (r *Registry) ListSchemas(ctx context.Context, req schemas.ListRequest) ([]schemas.Version, error) {
	return callList.ask(ctx, r, req, checkOptionalSubject(req.Subject))
}

// DeleteSchemas implements schemas.Registry.
func (r *Registry) DeleteSchemas(ctx context.Context, req schemas.DeleteRequest) ([]int32, error) {
	return callDelete.ask(ctx, r, req, checkSubject(req.Subject))
}

// SchemaConfig implements schemas.Registry.
func (r *Registry) SchemaConfig(ctx context.Context, req schemas.ConfigRequest) (schemas.Configs, error) {
	return callConfig.ask(ctx, r, req, checkOptionalSubject(req.Subject))
}

// AlterSchemaConfig implements schemas.Registry.
func (r *Registry) AlterSchemaConfig(ctx context.Context, req schemas.AlterConfigRequest) (schemas.Configs, error) {
	err := cmp.Or(checkOptionalSubject(req.Subject), checkConfig(req.Set), checkAlias(req.Subject, req.Set.Alias))
	if err == nil {
		err = r.host.fitConfig(ctx, &req)
	}
	return callAlterConfig.askOrCreate(ctx, r, req, err)
}

// ExportSchemas implements schemas.Exporter.
func (r *Registry) ExportSchemas(ctx context.Context, req schemas.ExportRequest) (schemas.Export, error) {
	return callExport.ask(ctx, r, req, checkOptionalSubject(req.Subject))
}
