package store

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// levelAtLeast returns the cluster's feature level. It asks for current metadata only if the level is below want.
func (h host) levelAtLeast(ctx context.Context, want feature.Level) (feature.Level, error) {
	if level := h.metadata().Level; level >= want {
		return level, nil
	}
	cluster, err := h.current(ctx)
	if err != nil {
		return 0, err
	}
	if cluster.Level == 0 {
		return 0, api.Errorf(api.CodeCoordinatorNotAvailable, "the cluster has no feature level yet: try again shortly")
	}
	return cluster.Level, nil
}

// requireContexts refuses a request that an older broker would ignore in part, or could not store.
func (h host) requireContexts(ctx context.Context) error {
	level, err := h.levelAtLeast(ctx, feature.SchemaContexts)
	if err != nil || level >= feature.SchemaContexts {
		return err
	}
	return schemas.NotPermitted.Errorf("contexts, aliases, validateFields and compatibilityPolicy need feature level %d "+
		"and the cluster has %d: upgrade all brokers first", feature.SchemaContexts, level)
}

// checkReferenceLevel keeps references that are relative to a context from an older leader. That leader would read
// other subjects than those whose ACLs were checked.
func (h host) checkReferenceLevel(ctx context.Context, idContext string, s schemas.Schema) error {
	if idContext == "" || len(s.References) == 0 {
		return nil
	}
	return h.requireContexts(ctx)
}

// fitConfig refuses a change that the cluster's level does not have. Below that level it leaves out the settings that
// only repeat a default, because some clients always send them.
func (h host) fitConfig(ctx context.Context, req *schemas.AlterConfigRequest) error {
	set := &req.Set
	ofContext := req.Subject != "" && subjectname.IsContext(req.Subject)
	validates := set.ValidateFields != nil && *set.ValidateFields
	if ofContext || validates || set.Alias != "" || set.Policy == schemas.Lenient {
		return h.requireContexts(ctx)
	}
	if !isExtended(*set) {
		return nil
	}
	level, err := h.levelAtLeast(ctx, feature.SchemaContexts)
	if level < feature.SchemaContexts {
		set.ValidateFields, set.Policy = nil, ""
	}
	return err
}

// isExtended reports whether a configuration has a setting of feature.SchemaContexts.
func isExtended(c schemas.Config) bool {
	return c.Alias != "" || c.ValidateFields != nil || c.Policy != ""
}
