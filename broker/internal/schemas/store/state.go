package store

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// itemBytes is what an ID, a version or a subject counts besides its text. It exceeds their encoded overhead.
const itemBytes = 128

type fingerprint [sha256.Size]byte

// definition is the meaning of an ID. It is immutable, so the leader can parse it without a lock.
type definition struct {
	context        string // that id belongs to
	id             int32
	guid           schemas.GUID
	fingerprint    fingerprint
	schemas.Schema               // zero if nothing uses the ID any more
	imports        []*definition // one for each reference
}

func (d *definition) removed() bool { return d.Type == "" }

func (d *definition) key() schemaKey { return schemaKey{d.context, d.id} }

// identify sets the fingerprint. It covers what the references mean, because a version number can be used again.
func (d *definition) identify() {
	b := appendSchema(nil, d.Schema)
	for _, imported := range d.imports {
		b = append(b, imported.fingerprint[:]...)
	}
	d.fingerprint = sha256.Sum256(b)
}

// dependencies lists all that d imports, each after its own imports.
func (d *definition) dependencies() (out []schemas.Dependency) {
	type named struct {
		name string
		key  schemaKey
	}
	seen := map[named]bool{}
	var visit func(*definition)
	visit = func(d *definition) {
		for i, imported := range d.imports {
			if key := (named{d.References[i].Name, imported.key()}); !seen[key] {
				seen[key] = true
				visit(imported)
				out = append(out, schemas.Dependency{Name: key.name, Schema: imported.Schema})
			}
		}
	}
	visit(d)
	return out
}

func schemaBytes(s schemas.Schema) int {
	n := len(s.Text) + len(s.Metadata) + len(s.RuleSet)
	for _, r := range s.References {
		n += len(r.Name) + len(r.Subject) + 16
	}
	return n
}

func propertyBytes(properties map[string]string) (n int) {
	for k, v := range properties {
		n += len(k) + len(v) + 4
	}
	return n
}

// version is immutable.
type version struct {
	number     int32
	def        *definition
	deleted    bool
	createdMs  int64
	properties map[string]string
}

func versionBytes(subject string, properties map[string]string) int {
	return itemBytes + len(subject) + propertyBytes(properties)
}

func (v *version) describe(subject string, withText bool) schemas.Version {
	out := schemas.Version{Subject: subject, Version: v.number, ID: v.def.id, GUID: v.def.guid,
		Schema: schemas.Schema{Type: v.def.Type}, Deleted: v.deleted, CreatedMs: v.createdMs, Properties: v.properties}
	if withText {
		out.Schema = v.def.Schema
	}
	return out
}

// subject exists while it has versions or a configuration. A context has its configuration in such an entry too.
type subject struct {
	config   schemas.Config
	origin   string     // the cluster that it was mirrored from, until it is changed here
	versions []*version // ascending
}

func (s subject) bytes(name string) int {
	if len(s.versions) == 0 && s.config == (schemas.Config{}) {
		return 0
	}
	return itemBytes + len(name) + len(s.config.Alias)
}

func (s subject) find(number int32) (int, bool) {
	return slices.BinarySearchFunc(s.versions, number, func(v *version, n int32) int { return cmp.Compare(v.number, n) })
}

// visible returns a copy of the live versions, or of all.
func (s subject) visible(deleted bool) []*version {
	return slices.DeleteFunc(slices.Clone(s.versions), func(v *version) bool { return v.deleted && !deleted })
}

// space is the registry of one tenant.
type space struct {
	revision  uint64 // the machine's, at the last change
	subjects  map[string]subject
	sequences map[string]*sequence // by context; the default context always has one

	// The other fields are derived.
	bytes, idCount int
	uses           map[contextUse]int // counts the versions outside the default context
}

func newSpace() *space {
	return &space{subjects: map[string]subject{}, sequences: map[string]*sequence{"": newSequence("")},
		uses: map[contextUse]int{}}
}

// admits reports whether a change keeps the meaning of every ID, and uses only schemas that exist.
func (s *space) admits(c *change) bool {
	added := map[schemaKey]bool{}
	missing := func(k schemaKey) bool { return !added[k] && (s.slot(k) == nil || s.slot(k).def.removed()) }
	for _, d := range c.schemas {
		_, twice := added[d.schemaKey]
		old := s.slot(d.schemaKey)
		if twice || d.id <= 0 || len(d.imports) != len(d.References) || slices.ContainsFunc(d.imports, missing) ||
			old != nil && (!old.def.removed() || old.def.fingerprint != d.fingerprint || old.def.guid != d.guid) {
			return false
		}
		added[d.schemaKey] = d.Type != ""
	}
	return !slices.ContainsFunc(c.versions, func(v versionRecord) bool { return v.id != 0 && missing(v.schemaKey) })
}

func (s *space) apply(c *change) {
	for _, d := range c.schemas {
		s.putSchema(d)
	}
	for _, r := range c.issuers {
		if q := s.sequences[r.context]; q != nil && r.issuer != "" {
			q.issuer, q.sinceMs = r.issuer, r.sinceMs
		}
	}
	var released []schemaKey
	for _, v := range c.versions {
		if previous := s.putVersion(v); previous.id != 0 {
			released = append(released, previous)
		}
	}
	for _, r := range c.subjects {
		s.putSubject(r.name, subject{r.config, r.origin, s.subjects[r.name].versions})
	}
	for _, k := range released {
		s.collect(s.slot(k))
	}
}

func (s *space) putSchema(r schemaRecord) {
	d := &definition{context: r.context, id: r.id, guid: r.guid, fingerprint: r.fingerprint, Schema: r.Schema}
	for _, k := range r.imports {
		s.slot(k).importers++
		d.imports = append(d.imports, s.slot(k).def)
	}
	if s.sequences[d.context] == nil {
		s.sequences[d.context] = newSequence(d.context)
		s.bytes += namedBytes(d.context)
	}
	q := s.sequences[d.context]
	if q.ids[d.id] == nil {
		s.bytes += namedBytes(d.context)
		s.idCount++
		q.lastID = max(q.lastID, d.id)
		q.byFingerprint[d.fingerprint] = min(d.id, cmp.Or(q.byFingerprint[d.fingerprint], d.id))
		at, _ := slices.BinarySearch(q.byGUID[d.guid], d.id)
		q.byGUID[d.guid] = slices.Insert(q.byGUID[d.guid], at, d.id)
	}
	q.ids[d.id] = &slot{def: d, subjects: map[string]int{}}
	s.bytes += schemaBytes(d.Schema)
}

// namedBytes is what a context counts, and each of its IDs.
func namedBytes(context string) int { return itemBytes + len(context) }

// putVersion returns the schema that the version had before, or the zero key.
func (s *space) putVersion(r versionRecord) (previous schemaKey) {
	sub := s.subjects[r.subject]
	at, found := sub.find(r.number)
	if found {
		previous = sub.versions[at].def.key()
		users := s.slot(previous).subjects
		if users[r.subject]--; users[r.subject] == 0 {
			delete(users, r.subject)
		}
		s.countUse(r.subject, previous.context, -1)
		s.bytes -= versionBytes(r.subject, sub.versions[at].properties)
		sub.versions = slices.Delete(sub.versions, at, at+1)
	}
	if r.id != 0 {
		of := s.slot(r.schemaKey)
		of.subjects[r.subject]++
		s.countUse(r.subject, r.context, 1)
		s.bytes += versionBytes(r.subject, r.properties)
		v := &version{r.number, of.def, r.deleted, r.createdMs, r.properties}
		sub.versions = slices.Insert(sub.versions, at, v)
	}
	s.putSubject(r.subject, sub)
	return previous
}

func (s *space) putSubject(name string, sub subject) {
	s.bytes += sub.bytes(name) - s.subjects[name].bytes(name)
	if s.subjects[name] = sub; sub.bytes(name) == 0 {
		delete(s.subjects, name)
	}
}

// collect removes a schema that nothing uses.
func (s *space) collect(of *slot) {
	if d := of.def; len(of.subjects) == 0 && of.importers == 0 {
		of.def, of.subjects = &definition{context: d.context, id: d.id, guid: d.guid, fingerprint: d.fingerprint}, nil
		s.bytes -= schemaBytes(d.Schema)
		for _, imported := range d.imports {
			s.slot(imported.key()).importers--
			s.collect(s.slot(imported.key()))
		}
	}
}

// contents returns the change that makes this space from an empty one.
func (s *space) contents() *change {
	c, seen := &change{}, map[schemaKey]bool{}
	var visit func(*definition)
	visit = func(d *definition) {
		if !seen[d.key()] {
			seen[d.key()] = true
			for _, imported := range d.imports {
				visit(imported)
			}
			c.putSchema(d)
		}
	}
	for _, q := range s.allSequences() {
		c.putIssuer(q.context, q.issuer, q.sinceMs)
		for _, id := range slices.Sorted(maps.Keys(q.ids)) {
			visit(q.ids[id].def)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.subjects)) {
		sub := s.subjects[name]
		c.putSubject(name, sub.config, sub.origin)
		for _, v := range sub.versions {
			c.putVersion(name, *v)
		}
	}
	return c
}
