package registry

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// noContent is the result of a request that is answered with status 204.
type noContent struct{}

// cutContext removes the prefix /contexts/NAME from an escaped path. Clients have that prefix in the registry's URL.
// The name is empty if the path has no such prefix, or is that of the context's deletion.
func cutContext(method, path string) (name, remainder string) {
	after, ok := strings.CutPrefix(path, "/contexts/")
	name, _, more := strings.Cut(after, "/")
	if !ok || name == "" || !more && method == http.MethodDelete {
		return "", path
	}
	return name, after[len(name):]
}

// parseContext reads the name of a context, with or without its dot and its colons.
func parseContext(name string) (string, error) {
	name = strings.TrimSuffix(strings.TrimPrefix(name, ":"), ":")
	if strings.Contains(name, ":") {
		return "", badRequest.Errorf("the name of a context cannot contain a colon")
	}
	return subjectname.Context(":." + strings.TrimPrefix(name, ".")), nil
}

// parsePrefix sets the context of a request from the name that cutContext has returned.
func (q *request) parsePrefix(escaped string) error {
	name, err := url.PathUnescape(escaped)
	if err != nil {
		return badRequest.Errorf("invalid context: %v", err)
	}
	q.prefixed = name != ""
	q.context, err = parseContext(name)
	return err
}

// qualify puts a name into the request's context, unless it has one of its own.
func (q *request) qualify(name string) string {
	if subjectname.IsQualified(name) {
		return name
	}
	return q.context + name
}

// explicit spells out the default context.
func explicit(name string) string {
	if subjectname.IsQualified(name) {
		return name
	}
	return subjectname.Default + name
}

// contextName returns a context as the API lists it: ".eu", or "." for the default one.
func contextName(context string) string { return strings.Trim(explicit(context), ":") }

// listContexts lists the default context, and those in which the caller sees a subject.
func listContexts(q *request) (any, error) {
	subjects, err := q.ListSubjects(q.ctx, schemas.ListRequest{Deleted: true})
	names := []string{contextName("")}
	for _, subject := range subjects {
		names = append(names, contextName(subjectname.Context(subject)))
	}
	slices.Sort(names)
	prefix := q.query.Get("contextPrefix")
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !strings.HasPrefix(name, prefix) })
	return page(q, names), err
}

// deleteContext has nothing to remove, because a context is listed only while it has subjects.
func deleteContext(q *request) (any, error) {
	context, err := parseContext(q.PathValue("context"))
	if err != nil {
		return nil, err
	}
	subjects, err := q.ListSubjects(q.ctx, schemas.ListRequest{Prefix: context, Select: explicit(context), Deleted: true})
	if len(subjects) > 0 {
		err = schemas.ContextNotEmpty.Errorf("context %q has subjects: delete them permanently first", contextName(context))
	}
	return noContent{}, err
}

// inAnyContext calls find for the request's subject. If a subject of the default context has no result, it tries the
// subjects of that name in other contexts, as Confluent's registry does for clients that know of no contexts.
func (q *request) inAnyContext(find func(subject string) (schemas.Version, error)) (schemas.Version, error) {
	v, err := find(q.subject)
	context, name := subjectname.Split(q.subject)
	if context != "" || !isMissing(err) {
		return v, err
	}
	others, listErr := q.ListSubjects(q.ctx,
		schemas.ListRequest{Prefix: name, Select: subjectname.Any + name, Deleted: q.flag("deleted")})
	if listErr != nil {
		return v, listErr
	}
	for _, other := range others {
		if context, subject := subjectname.Split(other); context == "" || subject != name {
			continue
		}
		if found, otherErr := find(other); schemas.CodeOf(otherErr) == 0 {
			return found, otherErr
		}
	}
	return v, err
}

func isMissing(err error) bool {
	code := schemas.CodeOf(err)
	return code == schemas.SubjectNotFound || code == schemas.VersionNotFound || code == schemas.SchemaNotFound
}
