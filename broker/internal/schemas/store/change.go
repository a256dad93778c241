package store

import (
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// change has the records that one request writes to a space. The leader has made every decision.
type change struct {
	issuer   string // empty if it stays
	sinceMs  int64
	schemas  []schemaRecord // each after its imports
	versions []versionRecord
	subjects []subjectRecord
}

type schemaRecord struct {
	id          int32
	guid        schemas.GUID
	fingerprint fingerprint
	schemas.Schema
	imports []int32
}

type versionRecord struct {
	subject    string
	number     int32
	id         int32 // 0 removes the version
	deleted    bool
	createdMs  int64
	properties map[string]string
}

type subjectRecord struct {
	name, origin string
	config       schemas.Config
}

func (c *change) empty() bool { return len(c.versions)+len(c.subjects) == 0 }

func (c *change) putSchema(d *definition) {
	r := schemaRecord{id: d.id, guid: d.guid, fingerprint: d.fingerprint, Schema: d.Schema}
	for _, imported := range d.imports {
		r.imports = append(r.imports, imported.id)
	}
	c.schemas = append(c.schemas, r)
}

func (c *change) putVersion(subject string, v version) {
	c.versions = append(c.versions, versionRecord{subject, v.number, v.def.id, v.deleted, v.createdMs, v.properties})
}

func (c *change) removeVersion(subject string, number int32) {
	c.versions = append(c.versions, versionRecord{subject: subject, number: number})
}

func (c *change) putSubject(name string, config schemas.Config, origin string) {
	c.subjects = append(c.subjects, subjectRecord{name, origin, config})
}

// growth returns at least the bytes that a change adds to a space, and the IDs. Both are 0 for a deletion.
func (c *change) growth(s *space) (bytes, ids int) {
	for _, d := range c.schemas {
		if bytes += itemBytes + schemaBytes(d.Schema); s.ids[d.id] == nil {
			ids++
		}
	}
	for _, v := range c.versions {
		sub := s.subjects[v.subject]
		if at, found := sub.find(v.number); found {
			bytes += max(0, propertyBytes(v.properties)-propertyBytes(sub.versions[at].properties))
		} else {
			bytes += versionBytes(v.subject, v.properties)
		}
	}
	for _, r := range c.subjects {
		if _, found := s.subjects[r.name]; !found {
			bytes += itemBytes + len(r.name)
		}
	}
	return bytes, ids
}
