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
	id             int32
	guid           schemas.GUID
	fingerprint    fingerprint
	schemas.Schema               // zero if nothing uses the ID any more
	imports        []*definition // one for each reference
}

func (d *definition) removed() bool { return d.Type == "" }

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
		id   int32
	}
	seen := map[named]bool{}
	var visit func(*definition)
	visit = func(d *definition) {
		for i, imported := range d.imports {
			if key := (named{d.References[i].Name, imported.id}); !seen[key] {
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

// subject exists while it has versions or a configuration. The one without a name has the global configuration.
type subject struct {
	config   schemas.Config
	origin   string     // the cluster that it was mirrored from, until it is changed here
	versions []*version // ascending
}

func (s subject) bytes(name string) int {
	if len(s.versions) == 0 && s.config == (schemas.Config{}) {
		return 0
	}
	return itemBytes + len(name)
}

func (s subject) find(number int32) (int, bool) {
	return slices.BinarySearchFunc(s.versions, number, func(v *version, n int32) int { return cmp.Compare(v.number, n) })
}

// visible returns a copy of the live versions, or of all.
func (s subject) visible(deleted bool) []*version {
	return slices.DeleteFunc(slices.Clone(s.versions), func(v *version) bool { return v.deleted && !deleted })
}

// slot keeps an ID for ever, and its schema while a version or another schema uses it.
type slot struct {
	def       *definition
	subjects  map[string]int // counts their versions with this ID
	importers int
}

// space is the registry of one tenant.
type space struct {
	revision uint64 // the machine's, at the last change
	// issuer is the cluster that issued lastID, and sinceMs is when it began to issue IDs. See newID.
	issuer   string
	sinceMs  int64
	subjects map[string]subject
	ids      map[int32]*slot

	// The other fields are derived.
	lastID        int32
	bytes         int
	byFingerprint map[fingerprint]int32    // the lowest ID
	byGUID        map[schemas.GUID][]int32 // ascending
}

func newSpace() *space {
	return &space{subjects: map[string]subject{}, ids: map[int32]*slot{}, byFingerprint: map[fingerprint]int32{},
		byGUID: map[schemas.GUID][]int32{}}
}

func (s *space) holds(id int32) bool { return s.ids[id] != nil && !s.ids[id].def.removed() }

// admits reports whether a change keeps the meaning of every ID, and uses only schemas that exist.
func (s *space) admits(c *change) bool {
	added := map[int32]bool{}
	missing := func(id int32) bool { return !added[id] && !s.holds(id) }
	for _, d := range c.schemas {
		_, twice := added[d.id]
		old := s.ids[d.id]
		if twice || d.id <= 0 || len(d.imports) != len(d.References) || slices.ContainsFunc(d.imports, missing) ||
			old != nil && (!old.def.removed() || old.def.fingerprint != d.fingerprint || old.def.guid != d.guid) {
			return false
		}
		added[d.id] = d.Type != ""
	}
	return !slices.ContainsFunc(c.versions, func(v versionRecord) bool { return v.id != 0 && missing(v.id) })
}

func (s *space) apply(c *change) {
	if c.issuer != "" {
		s.issuer, s.sinceMs = c.issuer, c.sinceMs
	}
	for _, d := range c.schemas {
		s.putSchema(d)
	}
	var released []int32
	for _, v := range c.versions {
		if id := s.putVersion(v); id != 0 {
			released = append(released, id)
		}
	}
	for _, r := range c.subjects {
		s.putSubject(r.name, subject{r.config, r.origin, s.subjects[r.name].versions})
	}
	for _, id := range released {
		s.collect(s.ids[id])
	}
}

func (s *space) putSchema(r schemaRecord) {
	d := &definition{id: r.id, guid: r.guid, fingerprint: r.fingerprint, Schema: r.Schema}
	for _, id := range r.imports {
		s.ids[id].importers++
		d.imports = append(d.imports, s.ids[id].def)
	}
	if s.ids[d.id] == nil {
		s.bytes, s.lastID = s.bytes+itemBytes, max(s.lastID, d.id)
		s.byFingerprint[d.fingerprint] = min(d.id, cmp.Or(s.byFingerprint[d.fingerprint], d.id))
		at, _ := slices.BinarySearch(s.byGUID[d.guid], d.id)
		s.byGUID[d.guid] = slices.Insert(s.byGUID[d.guid], at, d.id)
	}
	s.ids[d.id] = &slot{def: d, subjects: map[string]int{}}
	s.bytes += schemaBytes(d.Schema)
}

// putVersion returns the ID that the version had before, or 0.
func (s *space) putVersion(r versionRecord) (previous int32) {
	sub := s.subjects[r.subject]
	at, found := sub.find(r.number)
	if found {
		previous = sub.versions[at].def.id
		users := s.ids[previous].subjects
		if users[r.subject]--; users[r.subject] == 0 {
			delete(users, r.subject)
		}
		s.bytes -= versionBytes(r.subject, sub.versions[at].properties)
		sub.versions = slices.Delete(sub.versions, at, at+1)
	}
	if r.id != 0 {
		s.ids[r.id].subjects[r.subject]++
		s.bytes += versionBytes(r.subject, r.properties)
		v := &version{r.number, s.ids[r.id].def, r.deleted, r.createdMs, r.properties}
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
		of.def, of.subjects = &definition{id: d.id, guid: d.guid, fingerprint: d.fingerprint}, nil
		s.bytes -= schemaBytes(d.Schema)
		for _, imported := range d.imports {
			s.ids[imported.id].importers--
			s.collect(s.ids[imported.id])
		}
	}
}

// contents returns the change that makes this space from an empty one.
func (s *space) contents() *change {
	c, seen := &change{issuer: s.issuer, sinceMs: s.sinceMs}, map[int32]bool{}
	var visit func(*definition)
	visit = func(d *definition) {
		if !seen[d.id] {
			seen[d.id] = true
			for _, imported := range d.imports {
				visit(imported)
			}
			c.putSchema(d)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.ids)) {
		visit(s.ids[id].def)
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
