package store

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// Each context counts its own IDs, with one exception. Below feature.SchemaContexts, a name such as ":.eu:orders" was
// an ordinary subject, and stored records carry its IDs. A context that has such a subject is called shared. All of its
// subjects use the IDs of the default context, resolve references there, and inherit its configuration. The ID context
// of a subject is its own context, or the default one if its own is shared.

// schemaKey identifies a schema within a tenant.
type schemaKey struct {
	context string // the ID context
	id      int32
}

// slot keeps an ID for ever, and its schema while a version or another schema uses it.
type slot struct {
	def       *definition
	subjects  map[string]int // counts their versions with this ID
	importers int
}

// sequence has the IDs of one context.
type sequence struct {
	context string
	// issuer is the cluster that issued lastID, and sinceMs is when it began to issue IDs. See newID.
	issuer  string
	sinceMs int64
	ids     map[int32]*slot

	// The other fields are derived.
	lastID        int32
	byFingerprint map[fingerprint]int32    // the lowest ID
	byGUID        map[schemas.GUID][]int32 // ascending
}

func newSequence(context string) *sequence {
	return &sequence{context: context, ids: map[int32]*slot{}, byFingerprint: map[fingerprint]int32{},
		byGUID: map[schemas.GUID][]int32{}}
}

func (q *sequence) holds(id int32) bool { return q.ids[id] != nil && !q.ids[id].def.removed() }

// contextUse is a context, and an ID context that its versions use.
type contextUse struct{ context, idContext string }

func (s *space) isShared(context string) bool { return s.uses[contextUse{context, ""}] > 0 }

// idContext returns the ID context of a subject or context.
func (s *space) idContext(name string) string {
	if context := subjectname.Context(name); !s.isShared(context) {
		return context
	}
	return ""
}

// sequenceOf returns the IDs of an ID context. If it has none, the result is not part of the space.
func (s *space) sequenceOf(context string) *sequence {
	if q := s.sequences[context]; q != nil {
		return q
	}
	return newSequence(context)
}

// allSequences begins with that of the default context.
func (s *space) allSequences() (out []*sequence) {
	for _, context := range slices.Sorted(maps.Keys(s.sequences)) {
		out = append(out, s.sequences[context])
	}
	return out
}

// slot returns nil for an ID that has never been used.
func (s *space) slot(k schemaKey) *slot {
	if q := s.sequences[k.context]; q != nil {
		return q.ids[k.id]
	}
	return nil
}

// countUse adds n to the versions that a subject's context has in an ID context.
func (s *space) countUse(subject, idContext string, n int) {
	use := contextUse{subjectname.Context(subject), idContext}
	if use.context == "" {
		return
	}
	s.uses[use] += n
	if s.uses[use] == 0 {
		delete(s.uses, use)
	}
}
