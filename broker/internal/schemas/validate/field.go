package validate

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/store"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

// prefixBytes is the size of the magic byte and a numeric ID.
const prefixBytes = 5

// field validates the keys or the values of a batch by their schema IDs.
type field struct {
	*check
	subject string // with byName, what precedes the record name
	byName  bool
	decode  bool

	accepted *[prefixBytes]byte // a prefix that alone makes data valid, or nil
	lastID   schemaid.ID
	last     *binding // of lastID; most batches have one ID
	known    map[schemaid.ID]*binding
	missing  map[schemaid.ID]bool
}

// binding is what a topic knows about a schema ID.
type binding struct {
	entry    *store.Entry   // nil: no subject of the topic has the ID
	parsed   *schema.Schema // with field.decode
	messages [][]int        // with field.byName, the Protobuf messages that have a subject
	err      error          // why the schema cannot be used
}

func newField(c *check, name, strategy, level string) *field {
	f := &field{check: c, decode: level == "payload"}
	switch strategy {
	case metadata.RecordNameStrategy:
		f.byName = true
	case metadata.TopicRecordNameStrategy:
		f.byName, f.subject = true, tenancy.Local(c.topic)+"-"
	default:
		f.subject = tenancy.Local(c.topic) + "-" + name
	}
	return f
}

// passes is the fast path for a record without headers. If it returns false, validate decides. f may be nil.
func (f *field) passes(data []byte) bool {
	return f == nil || data == nil ||
		f.accepted != nil && len(data) >= prefixBytes && [prefixBytes]byte(data) == *f.accepted
}

func (f *field) validate(data, header []byte) error {
	frame, err := schemaid.Parse(data, header)
	if err != nil {
		return err
	}
	if f.last == nil || frame.ID != f.lastID {
		f.lastID, f.last = frame.ID, f.find(frame.ID)
	}
	b := f.last
	switch {
	case b.err != nil:
		return b.err
	case b.entry == nil:
		return f.unknown(frame.ID)
	case !f.decode && !f.byName:
		if f.accepted == nil && header == nil && !frame.ID.HasGUID {
			f.accepted = new([prefixBytes]byte(data))
		}
		return nil
	}
	protobuf := b.entry.Type == schemas.Protobuf
	payload, indexes, err := frame.Payload(protobuf)
	switch {
	case err != nil:
		return err
	case f.byName && protobuf && !b.hasMessage(indexes):
		return f.unknown(frame.ID)
	case !f.decode:
		return nil
	case f.slow():
		return errSlow
	}
	if err := b.parsed.Validate(payload, indexes); err != nil {
		return fmt.Errorf("schema %s: %w", frame.ID, err)
	}
	return nil
}

func (b *binding) hasMessage(indexes []int) bool {
	if len(indexes) == 0 {
		indexes = []int{0}
	}
	return slices.ContainsFunc(b.messages, func(m []int) bool { return slices.Equal(m, indexes) })
}

// unknown returns the outcome for an ID that no subject of the topic is known to have.
func (f *field) unknown(id schemaid.ID) error {
	switch {
	case !f.fetched:
		if f.missing == nil {
			f.missing = map[schemaid.ID]bool{}
		}
		if len(f.missing) < maxLookups {
			f.missing[id] = true
		}
		return f.miss()
	case !f.missing[id] && len(f.missing) == maxLookups:
		return fmt.Errorf("the batch has more than %d unknown schema IDs", maxLookups)
	case f.byName:
		return fmt.Errorf("schema %s is not registered under subject %q", id, f.subject+"<record name>")
	}
	return fmt.Errorf("schema %s is not registered under subject %q", id, f.subject)
}

// find does not block. It keeps what it finds, so that an eviction from the cache cannot fail the second pass.
func (f *field) find(id schemaid.ID) *binding {
	if b := f.known[id]; b != nil {
		return b
	}
	b := &binding{}
	if f.byName {
		for _, s := range f.v.namedSubjects(namedKey{f.tenant, f.subject, id}) {
			b.add(entryOf(f.v.Registry.Cached(f.tenant, s.subject), id), s.message)
		}
	} else {
		b.entry = entryOf(f.v.Registry.CachedTarget(f.tenant, f.subject), id)
	}
	if b.entry != nil && f.decode {
		if b.parsed = b.entry.Parsed(); b.parsed == nil {
			b.entry = nil
		}
	}
	if b.entry != nil {
		f.keep(id, b)
	}
	return b
}

func (f *field) keep(id schemaid.ID, b *binding) {
	if f.known == nil {
		f.known = map[schemaid.ID]*binding{}
	}
	f.known[id] = b
}

func entryOf(s *store.Subject, id schemaid.ID) *store.Entry {
	if id.HasGUID {
		return s.ByGUID(schemas.GUID(id.GUID))
	}
	return s.ByID(id.Number)
}

func (f *field) fetch(ctx context.Context) (err error) {
	if f == nil || len(f.missing) == 0 {
		return nil
	}
	f.last = nil
	var subject *store.Subject
	if !f.byName {
		if subject, err = f.v.Registry.RefreshTarget(ctx, f.tenant, f.subject); err != nil {
			return err
		}
	}
	for id := range f.missing {
		b := &binding{entry: entryOf(subject, id)}
		if f.byName {
			b.err = f.fetchByName(ctx, id, b)
		}
		if b.err == nil && b.entry != nil && f.decode {
			b.parsed, b.err = f.v.Registry.Parse(ctx, b.entry)
		}
		if temporary(b.err) {
			return b.err
		}
		f.keep(id, b)
	}
	return nil
}

// temporary tells a registry that did not answer from one that refused.
func temporary(err error) bool { return err != nil && schemas.CodeOf(err) == 0 }
