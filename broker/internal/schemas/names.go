package schemas

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// A client can reach one subject by several names: through an alias, or with the prefix of the default context. The
// registry takes only stored names, so ACLs are always checked on the subject that a request reads or changes. A front
// end first resolves a name, and then makes its request. Resolving does both.

// Resolver finds the stored names of subjects.
type Resolver interface {
	ResolveSubject(context.Context, ResolveRequest) (Resolved, error)
}

// ResolveRequest has the name that a client has sent.
type ResolveRequest struct {
	Name string
	// FollowAlias replaces an alias with its target. The target's own alias is not followed.
	FollowAlias bool
}

// Resolved is the meaning of a name.
type Resolved struct {
	Subject string
	// Alias is the stored name whose alias led to Subject, or empty.
	Alias string
	// IDContext is that of Configs.
	IDContext string
}

// ReferenceTarget returns the stored name that a reference means in a schema whose ID belongs to idContext.
func ReferenceTarget(idContext, subject string) string {
	if idContext == "" {
		return subject
	}
	return subjectname.Within(idContext, subject)
}

// AliasTarget returns the stored name that the alias of a subject means.
func AliasTarget(subject, alias string) string {
	return subjectname.Within(subjectname.Context(subject), alias)
}

// Resolve returns the stored name of a subject, or of its alias's target.
func Resolve(ctx context.Context, b api.Broker, name string) (Resolved, error) {
	r, err := ops.Invoke(ctx, b, OpResolveSubject, Resolver.ResolveSubject, ResolveRequest{name, true})
	if err == nil && r.Subject == "" {
		err = InvalidSubject.Errorf("invalid subject %.64q: it has no name", name)
	}
	return r, err
}

// Resolving is like Client, but takes any spelling of a name. All calls but those for configurations follow aliases.
func Resolving(b api.Broker) Registry { return resolving{client{b}} }

type resolving struct{ client }

// follow replaces a name with that of the subject that it leads to.
func (r resolving) follow(ctx context.Context, name *string) error {
	resolved, err := Resolve(ctx, r.broker, *name)
	*name = resolved.Subject
	return err
}

// respell replaces a name with its stored spelling.
func (r resolving) respell(ctx context.Context, name *string) error {
	if subjectname.Canonical(*name) == *name {
		return nil
	}
	resolved, err := ops.Invoke(ctx, r.broker, OpResolveSubject, Resolver.ResolveSubject, ResolveRequest{Name: *name})
	*name = resolved.Subject
	return err
}

// place is follow for a request with a schema. It returns the context in which the references are meant.
func (r resolving) place(ctx context.Context, name *string, s *Schema) (idContext string, _ error) {
	resolved, err := Resolve(ctx, r.broker, *name)
	*name = resolved.Subject
	if err != nil || resolved.IDContext != "" || len(s.References) > MaxReferences {
		return resolved.IDContext, err
	}
	s.References = slices.Clone(s.References)
	for i := range s.References {
		if err := r.respell(ctx, &s.References[i].Subject); err != nil {
			return "", err
		}
	}
	return "", nil
}

func (r resolving) RegisterSchema(ctx context.Context, req RegisterRequest) (none Version, err error) {
	req.IDContext, err = r.place(ctx, &req.Subject, &req.Schema)
	if err != nil {
		return none, err
	}
	return r.client.RegisterSchema(ctx, req)
}

func (r resolving) LookupSchema(ctx context.Context, req LookupRequest) (none Version, err error) {
	req.IDContext, err = r.place(ctx, &req.Subject, &req.Schema)
	if err != nil {
		return none, err
	}
	return r.client.LookupSchema(ctx, req)
}

func (r resolving) CheckSchema(ctx context.Context, req CheckRequest) (_ []string, err error) {
	req.IDContext, err = r.place(ctx, &req.Subject, &req.Schema)
	if err != nil {
		return nil, err
	}
	return r.client.CheckSchema(ctx, req)
}

func (r resolving) GetSchemaVersion(ctx context.Context, req VersionRequest) (Version, error) {
	if err := r.follow(ctx, &req.Subject); err != nil {
		return Version{}, err
	}
	return r.client.GetSchemaVersion(ctx, req)
}

func (r resolving) SchemaReferrers(ctx context.Context, req VersionRequest) ([]Version, error) {
	if err := r.follow(ctx, &req.Subject); err != nil {
		return nil, err
	}
	return r.client.SchemaReferrers(ctx, req)
}

func (r resolving) ListSchemas(ctx context.Context, req ListRequest) ([]Version, error) {
	if req.Subject != "" {
		if err := r.follow(ctx, &req.Subject); err != nil {
			return nil, err
		}
	}
	return r.client.ListSchemas(ctx, req)
}

func (r resolving) DeleteSchemas(ctx context.Context, req DeleteRequest) ([]int32, error) {
	if err := r.follow(ctx, &req.Subject); err != nil {
		return nil, err
	}
	return r.client.DeleteSchemas(ctx, req)
}

func (r resolving) SchemaConfig(ctx context.Context, req ConfigRequest) (Configs, error) {
	if err := r.respell(ctx, &req.Subject); err != nil {
		return Configs{}, err
	}
	return r.client.SchemaConfig(ctx, req)
}

func (r resolving) AlterSchemaConfig(ctx context.Context, req AlterConfigRequest) (Configs, error) {
	if err := r.respell(ctx, &req.Subject); err != nil {
		return Configs{}, err
	}
	return r.client.AlterSchemaConfig(ctx, req)
}
