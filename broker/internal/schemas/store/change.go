package store

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// change has the records that one request writes to a space. The leader has made every decision.
type change struct {
	issuers  []issuerRecord
	schemas  []schemaRecord // each after its imports
	versions []versionRecord
	subjects []subjectRecord
}

type issuerRecord struct {
	context, issuer string
	sinceMs         int64
}

type schemaRecord struct {
	schemaKey
	guid        schemas.GUID
	fingerprint fingerprint
	schemas.Schema
	imports []schemaKey
}

type versionRecord struct {
	subject    string
	number     int32
	schemaKey  // the ID 0 removes the version
	deleted    bool
	createdMs  int64
	properties map[string]string
}

type subjectRecord struct {
	name, origin string
	config       schemas.Config
}

func (c *change) empty() bool { return len(c.versions)+len(c.subjects) == 0 }

// isExtended reports whether a change needs the formats of feature.SchemaContexts.
func (c *change) isExtended() bool {
	inContext := func(k schemaKey) bool { return k.context != "" }
	return slices.ContainsFunc(c.issuers, func(r issuerRecord) bool { return r.context != "" }) ||
		slices.ContainsFunc(c.versions, func(v versionRecord) bool { return inContext(v.schemaKey) }) ||
		slices.ContainsFunc(c.subjects, func(s subjectRecord) bool { return isExtended(s.config) }) ||
		slices.ContainsFunc(c.schemas, func(d schemaRecord) bool {
			return inContext(d.schemaKey) || slices.ContainsFunc(d.imports, inContext)
		})
}

func (c *change) putIssuer(context, issuer string, sinceMs int64) {
	c.issuers = append(c.issuers, issuerRecord{context, issuer, sinceMs})
}

func (c *change) putSchema(d *definition) {
	r := schemaRecord{schemaKey: d.key(), guid: d.guid, fingerprint: d.fingerprint, Schema: d.Schema}
	for _, imported := range d.imports {
		r.imports = append(r.imports, imported.key())
	}
	c.schemas = append(c.schemas, r)
}

func (c *change) putVersion(subject string, v version) {
	c.versions = append(c.versions, versionRecord{subject, v.number, v.def.key(), v.deleted, v.createdMs, v.properties})
}

func (c *change) removeVersion(subject string, number int32) {
	c.versions = append(c.versions, versionRecord{subject: subject, number: number})
}

func (c *change) putSubject(name string, config schemas.Config, origin string) {
	c.subjects = append(c.subjects, subjectRecord{name, origin, config})
}

// growth returns at least the bytes that a change adds to a space, the IDs and the contexts. All are 0 for a deletion.
func (c *change) growth(s *space) (bytes, ids, contexts int) {
	added := map[string]bool{}
	for _, d := range c.schemas {
		bytes += namedBytes(d.context) + schemaBytes(d.Schema)
		if s.slot(d.schemaKey) == nil {
			ids++
		}
		if s.sequences[d.context] == nil && !added[d.context] {
			added[d.context] = true
			bytes += namedBytes(d.context)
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
		old, found := s.subjects[r.name]
		if !found {
			bytes += itemBytes + len(r.name)
		}
		bytes += max(0, len(r.config.Alias)-len(old.config.Alias))
	}
	return bytes, ids, len(added)
}
