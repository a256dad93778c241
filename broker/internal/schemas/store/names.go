package store

import (
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// maxContextBytes limits the name of a new context, with its colons.
const maxContextBytes = 256

// ResolveSubject implements schemas.Resolver.
func (r *Registry) ResolveSubject(ctx context.Context, req schemas.ResolveRequest) (out schemas.Resolved, err error) {
	out.Subject, err = r.storedName(ctx, req.Name)
	if err != nil || !req.FollowAlias {
		return out, err
	}
	c, err := r.SchemaConfig(ctx, schemas.ConfigRequest{Subject: out.Subject})
	if c.Own.Alias != "" {
		out.Alias = out.Subject
		out.Subject = schemas.AliasTarget(out.Alias, c.Own.Alias)
		c, err = r.SchemaConfig(ctx, schemas.ConfigRequest{Subject: out.Subject})
	}
	out.IDContext = c.IDContext
	return out, err
}

// storedName returns the canonical spelling, unless an earlier release has stored versions under the given one.
func (r *Registry) storedName(ctx context.Context, name string) (string, error) {
	canonical := subjectname.Canonical(name)
	if canonical == name {
		return name, nil
	}
	_, err := r.ListSubjects(ctx, schemas.ListRequest{Subject: name, Deleted: true})
	if schemas.CodeOf(err) == schemas.SubjectNotFound {
		return canonical, nil
	}
	return name, err
}

// checkNewName refuses to store anything under a name that requests would not lead to.
func checkNewName(name string) error {
	switch {
	case subjectname.Canonical(name) != name:
		return schemas.InvalidSubject.Errorf("invalid subject %q: write it as %q", name, subjectname.Canonical(name))
	case strings.HasPrefix(name, subjectname.Any):
		return schemas.InvalidSubject.Errorf("invalid subject %q: only a list can have a wildcard", name)
	case len(subjectname.Context(name)) > maxContextBytes:
		return schemas.InvalidSubject.Errorf("the name of a context may have %d bytes at most", maxContextBytes-2)
	}
	return nil
}

// checkNewSubject is checkNewName for a name that is to get its first version.
func checkNewSubject(name string) error {
	context, subject := subjectname.Split(name)
	switch {
	case subject == "":
		return schemas.InvalidSubject.Errorf("%q is a context, and not a subject", name)
	case context == subjectname.Global:
		return schemas.InvalidSubject.Errorf("the context %s cannot have subjects", context)
	}
	return checkNewName(name)
}

// checkReferenceContext refuses references unless they mean the subjects whose ACLs were checked.
func checkReferenceContext(references []schemas.Reference, checked, actual string) error {
	for _, ref := range references {
		if target := schemas.ReferenceTarget(actual, ref.Subject); target != schemas.ReferenceTarget(checked, ref.Subject) {
			return schemas.InvalidSchema.Errorf("reference %.200q: write its subject as %q", ref.Name, target)
		}
	}
	return nil
}
