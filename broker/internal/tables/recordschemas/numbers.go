package recordschemas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// historyVersionsMax is the number of a subject's newest versions that are searched for changes of its fields.
const historyVersionsMax = 100

// numberHistory is that of one schema. A Resolver keeps only the last, because a table asks about one type at a time.
type numberHistory struct {
	columns.NumberHistory
	of *loaded
}

// reusedNumbers returns typed.Source.Reused for a schema. The function asks the registry, which only a table with two
// names for one number needs. Its errors are temporary.
func (r *Resolver) reusedNumbers(ctx context.Context, s *loaded, id schemas.IDRequest,
) func(typed.FieldNumber, string, string) (bool, error) {
	return func(field typed.FieldNumber, a, b string) (bool, error) {
		if r.numbers.of != s {
			history, err := r.loadNumbers(ctx, s, id)
			if err != nil {
				return false, fmt.Errorf("looking up the other versions of %s: %w", s.ref, err)
			}
			r.numbers = numberHistory{history, s}
		}
		return r.numbers.Reused(field, a, b), nil
	}
}

func (r *Resolver) loadNumbers(ctx context.Context, s *loaded, id schemas.IDRequest) (columns.NumberHistory, error) {
	versions, err := r.versionsWith(ctx, id)
	if err != nil && !isAbsent(err) && schemas.CodeOf(err) != schemas.TooLarge {
		return nil, err
	}
	history := columns.NewNumberHistory(s.parsed.FieldNames())
	for _, v := range versions[max(0, len(versions)-historyVersionsMax):] {
		other, err := r.load(ctx, ref{subject: v.Subject, version: v.Version})
		if err != nil && !errors.Is(err, convert.ErrUndecodable) {
			return nil, err
		}
		if err == nil && other.parsed != nil {
			history.Add(other.parsed.FieldNames())
		}
	}
	return history, nil
}

// versionsWith lists a subject that has a schema. It prefers that of the request, and then TOPIC-value.
func (r *Resolver) versionsWith(ctx context.Context, id schemas.IDRequest) ([]schemas.Version, error) {
	found, err := r.cfg.Registry.GetSchema(ctx, id)
	if err != nil || len(found.Uses) == 0 {
		return nil, err
	}
	preferred := cmp.Or(id.Subject, r.ownSubject)
	i := slices.IndexFunc(found.Uses, func(v schemas.Version) bool { return v.Subject == preferred })
	return r.cfg.Registry.ListSchemas(ctx, schemas.ListRequest{Subject: found.Uses[max(i, 0)].Subject, Deleted: true})
}

// noteNumbers sets Reused in a decoder's type, and in its fields, which may be the rows of an envelope.
func (s *loaded) noteNumbers(t *typed.Type) {
	if s.reused == nil {
		return
	}
	t.Source.Reused = s.reused
	for _, f := range t.Fields {
		f.Type.Source.Reused = s.reused
	}
}
