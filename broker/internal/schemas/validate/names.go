package validate

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/store"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

// With the record name strategies, the subject depends on the schema. The validator remembers in which subjects to look
// for an ID. The registry's cache says whether the ID is still there.

// maxNamed bounds Validator.named.
const maxNamed = 10_000

type namedKey struct {
	tenant tenancy.Key
	prefix string
	id     schemaid.ID
}

// namedSubject is a subject that is named after a schema, or after one of its Protobuf messages.
type namedSubject struct {
	subject string
	message []int
}

func (v *Validator) namedSubjects(key namedKey) []namedSubject {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.named[key]
}

func (v *Validator) setNamedSubjects(key namedKey, subjects []namedSubject) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.named == nil || len(v.named) >= maxNamed {
		v.named = map[namedKey][]namedSubject{}
	}
	v.named[key] = subjects
}

func (b *binding) add(e *store.Entry, message []int) {
	if e != nil {
		b.entry, b.messages = e, append(b.messages, message)
	}
}

// fetchByName adds to b the subjects that have an ID under its record name.
func (f *field) fetchByName(ctx context.Context, id schemaid.ID, b *binding) error {
	found, err := f.v.Registry.GetSchema(ctx, schemas.IDRequest{ID: id.Number, GUID: schemas.GUID(id.GUID)})
	if temporary(err) {
		return err
	}
	uses := slices.DeleteFunc(found.Uses, func(u schemas.Version) bool {
		return u.Deleted || !strings.HasPrefix(u.Subject, f.subject)
	})
	parsed, err := f.parseAny(ctx, id, uses)
	if parsed == nil {
		return err
	}
	var named []namedSubject
	for _, u := range uses {
		if message, ok := messageNamed(parsed, u.Subject[len(f.subject):]); ok {
			s, err := f.v.Registry.Refresh(ctx, f.tenant, u.Subject)
			if err != nil {
				return err
			}
			b.add(entryOf(s, id), message)
			named = append(named, namedSubject{u.Subject, message})
		}
	}
	if named != nil {
		f.v.setNamedSubjects(namedKey{f.tenant, f.subject, id}, named)
	}
	return nil
}

// parseAny parses a schema through the registry's cache. It returns nil if none of its uses is left.
func (f *field) parseAny(ctx context.Context, id schemaid.ID, uses []schemas.Version) (*schema.Schema, error) {
	for _, u := range uses {
		s, err := f.v.Registry.Refresh(ctx, f.tenant, u.Subject)
		if err != nil {
			return nil, err
		}
		if e := entryOf(s, id); e != nil {
			return f.v.Registry.Parse(ctx, e)
		}
	}
	return nil, nil
}

// messageNamed reports whether a schema has a record with a full name.
func messageNamed(s *schema.Schema, name string) (indexes []int, ok bool) {
	if s.Type() != schema.Protobuf {
		return nil, name != "" && name == s.Name()
	}
	indexes, err := s.MessageIndexes(name)
	pkg := s.Name()[:strings.LastIndexByte(s.Name(), '.')+1] // MessageIndexes also takes names without it
	return indexes, err == nil && name != "" && strings.HasPrefix(name, pkg)
}
