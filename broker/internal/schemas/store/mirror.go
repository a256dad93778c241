package store

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// maxExportBytes ends the schemas of one export.
const maxExportBytes = 2 << 20

// linkFrom returns a link that copies from a cluster, or nil.
func linkFrom(cluster *metadata.State, source string) *metadata.Mirror {
	for _, m := range cluster.Mirrors {
		if source != "" && m.SourceClusterID == source && m.Mode() != metadata.MirrorWritable {
			return m
		}
	}
	return nil
}

// unlessMirrored refuses changes to a subject that a link copies, and all changes to a registry that has moved.
func (r *request) unlessMirrored(name string) func(*space, *metadata.State) error {
	return func(s *space, cluster *metadata.State) error {
		for _, m := range cluster.Mirrors {
			if origin := s.subjects[name].origin; m.Mode() != metadata.MirrorWritable &&
				(s.movedBy(m, cluster) || origin != "" && origin == m.SourceClusterID) && m.Options.TenantMatcher()(r.tenant) {
				return schemas.NotPermitted.Errorf("%s is read-only: change it at the source of mirror %q", scopeName(name), m.Name)
			}
		}
		return nil
	}
}

// export waits for the write in progress, which may have been allowed just before a demotion.
func (r *request) export(req schemas.ExportRequest) (out schemas.Export, _ error) {
	release, err := r.takeTurn()
	if err != nil {
		return out, err
	}
	defer release()
	cluster, err := r.current(r.ctx)
	if err != nil {
		return out, err
	}
	out.Sources = sources(cluster)
	err = r.read(func(s *space) error {
		if req.Subject != "" {
			out.Schemas = s.exportSchemas(req)
		} else if out.Token = s.token(cluster); out.Token != req.Known {
			out.Subjects = s.exportSubjects(cluster)
		}
		return nil
	})
	if !req.Contexts {
		withholdContexts(&out)
	}
	return out, err
}

// withholdContexts prepares an export for a cluster without feature.SchemaContexts. That cluster would put the IDs of
// other contexts among those of the default one, and drop the settings that it does not know. It cannot be promoted
// while a subject counts as hidden.
func withholdContexts(e *schemas.Export) {
	for i, sub := range e.Subjects {
		if sub.OwnIDs || isExtended(sub.Config) {
			e.Hidden++
			e.Subjects[i].Config = without(sub.Config, schemas.Settings{Alias: true, ValidateFields: true, Policy: true})
		}
	}
	e.Subjects = slices.DeleteFunc(e.Subjects, func(sub schemas.ExportedSubject) bool { return sub.OwnIDs })
}

func (s *space) token(cluster *metadata.State) string {
	if s.revision == 0 {
		return ""
	}
	links := uint64(0)
	for _, m := range cluster.Mirrors {
		links += m.Revision
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(nil, cluster.ClusterID, s.revision, cluster.ACLRevision, links)))
}

func (s *space) exportSubjects(cluster *metadata.State) (out []schemas.ExportedSubject) {
	for _, name := range slices.Sorted(maps.Keys(s.subjects)) {
		sub := s.subjects[name]
		e := schemas.ExportedSubject{Name: name, Config: sub.config}
		if e.Config.Mode = ""; linkFrom(cluster, sub.origin) != nil {
			e.Origin = sub.origin
		}
		for _, v := range sub.versions {
			e.Versions = append(e.Versions, v.describe("", false))
			e.OwnIDs = v.def.context != ""
		}
		if len(e.Versions) > 0 || e.Config != (schemas.Config{}) {
			out = append(out, e)
		}
	}
	return out
}

func (s *space) exportSchemas(req schemas.ExportRequest) (out []schemas.Found) {
	bytes := 0
	for _, id := range req.IDs {
		of := s.slot(schemaKey{s.idContext(req.Subject), id})
		if of != nil && of.subjects[req.Subject] > 0 && bytes < maxExportBytes {
			out = append(out, schemas.Found{ID: id, IDContext: of.def.context, GUID: of.def.guid, Schema: of.def.Schema})
			bytes += itemBytes + schemaBytes(of.def.Schema)
		}
	}
	return out
}

// copyRequest makes a subject equal to that of another cluster, as far as the schemas are at hand.
type copyRequest struct {
	Source  string
	Subject schemas.ExportedSubject
	Schemas map[int32]copiedSchema
}

type copiedSchema struct {
	schemas.Schema
	Imports []schemas.GUID // what the references mean at the source
}

type copyResult struct {
	Changed bool
	Missing []int32 // the IDs that lack their schema or one of its references
}

func (r *request) copySubject(req copyRequest) (out copyResult, err error) {
	err = r.write(&out, func(c *change) error {
		return r.read(func(s *space) error {
			out.Missing, err = s.planCopy(req, r.metadata(), r.now().UnixMilli(), c)
			out.Changed = !c.empty()
			return err
		})
	}, func(_ *space, cluster *metadata.State) error {
		if linkFrom(cluster, req.Source) == nil {
			return schemas.NotPermitted.Errorf("the mirror was promoted or deleted")
		}
		return nil
	})
	return out, err
}

// idContextOf returns the context that the IDs of an exported subject belong to.
func idContextOf(sub schemas.ExportedSubject) string {
	if !sub.OwnIDs {
		return ""
	}
	return subjectname.Context(sub.Name)
}

// checkIDContext refuses a copy after which a context would have both its own IDs and those of the default context.
func (s *space) checkIDContext(sub schemas.ExportedSubject) error {
	other := contextUse{context: subjectname.Context(sub.Name)}
	if !sub.OwnIDs {
		other.idContext = other.context
	}
	if len(sub.Versions) > 0 && s.uses[other] > len(s.subjects[sub.Name].versions) { // planRemovals covers the subject's
		return schemas.NotPermitted.Errorf("only one of the clusters has separate IDs for the context %s", other.context)
	}
	return nil
}

func (s *space) planCopy(req copyRequest, cluster *metadata.State, nowMs int64, c *change) (missing []int32, _ error) {
	name, ours, q := req.Subject.Name, s.subjects[req.Subject.Name], s.sequenceOf(idContextOf(req.Subject))
	if err := s.checkIDContext(req.Subject); err != nil {
		return nil, err
	}
	if err := s.planRemovals(req, cluster, c); err != nil {
		return nil, err
	}
	added := map[int32]bool{}
	for _, v := range req.Subject.Versions {
		if old := q.ids[v.ID]; old != nil && old.def.guid != v.GUID {
			return nil, errIDTaken(v.ID)
		}
		if !q.holds(v.ID) && !added[v.ID] {
			d := s.resolveCopy(q.context, req.Schemas[v.ID])
			if d == nil {
				missing = append(missing, v.ID)
				continue
			}
			d.id, d.guid, added[v.ID] = v.ID, v.GUID, true
			if err := q.define(d, c); err != nil {
				return nil, err
			}
		}
		if v.ID >= q.lastID && q.issuer != req.Source && (v.ID > q.lastID || ours.origin != req.Source) {
			c.issuers = []issuerRecord{{q.context, req.Source, nowMs}}
		}
		at, found := ours.find(v.Version)
		key := schemaKey{q.context, v.ID}
		if !found || ours.versions[at].def.key() != key || !reflect.DeepEqual(ours.versions[at].describe("", false), v) {
			c.versions = append(c.versions, versionRecord{name, v.Version, key, v.Deleted, v.CreatedMs, v.Properties})
		}
	}
	config := req.Subject.Config
	config.Mode = ours.config.Mode
	if !c.empty() || !reflect.DeepEqual(config, ours.config) || ours.origin != req.Source && ours.bytes(name) > 0 {
		c.putSubject(name, config, req.Source)
	}
	return missing, nil
}

// planRemovals removes the copied versions that the source no longer has. A version of another origin is a conflict.
func (s *space) planRemovals(req copyRequest, cluster *metadata.State, c *change) error {
	name, ours, theirs := req.Subject.Name, s.subjects[req.Subject.Name], map[int32]schemaKey{}
	if m := linkFrom(cluster, ours.origin); m != nil && ours.origin != req.Source {
		return schemas.NotPermitted.Errorf("mirror %q copies it from another cluster", m.Name)
	}
	for _, v := range req.Subject.Versions {
		theirs[v.Version] = schemaKey{idContextOf(req.Subject), v.ID}
	}
	for _, v := range ours.versions {
		if theirs[v.number] == v.def.key() {
			continue
		}
		if ours.origin != req.Source {
			return schemas.NotPermitted.Errorf("version %d has ID %d here, but not at the source", v.number, v.def.id)
		}
		for _, by := range s.referrers(name, v) {
			if s.subjects[by.Subject].origin != req.Source {
				return schemas.ReferenceExists.Errorf("the source deleted version %d, and schema %d refers to it", v.number, by.ID)
			}
		}
		c.removeVersion(name, v.number)
	}
	return nil
}

// resolveCopy returns nil unless the references mean the same here as at the source. The text is not parsed again.
func (s *space) resolveCopy(context string, in copiedSchema) *definition {
	d, err := s.resolve(context, in.Schema, true)
	if in.Type == "" || err != nil ||
		!slices.EqualFunc(d.imports, in.Imports, func(d *definition, g schemas.GUID) bool { return d.guid == g }) {
		return nil
	}
	return d
}
