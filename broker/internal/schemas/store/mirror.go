package store

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/metadata"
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
	return out, err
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
		if of := s.ids[id]; of != nil && of.subjects[req.Subject] > 0 && bytes < maxExportBytes {
			out = append(out, schemas.Found{ID: id, GUID: of.def.guid, Schema: of.def.Schema})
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
			out.Missing, err = s.planCopy(req, r.metadata(), c)
			out.Changed, c.sinceMs = !c.empty(), r.now().UnixMilli()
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

func (s *space) planCopy(req copyRequest, cluster *metadata.State, c *change) (missing []int32, _ error) {
	name, ours := req.Subject.Name, s.subjects[req.Subject.Name]
	if err := s.planRemovals(req, cluster, c); err != nil {
		return nil, err
	}
	added := map[int32]bool{}
	for _, v := range req.Subject.Versions {
		if old := s.ids[v.ID]; old != nil && old.def.guid != v.GUID {
			return nil, errIDTaken(v.ID)
		}
		if !s.holds(v.ID) && !added[v.ID] {
			d := s.resolveCopy(req.Schemas[v.ID])
			if d == nil {
				missing = append(missing, v.ID)
				continue
			}
			d.id, d.guid, added[v.ID] = v.ID, v.GUID, true
			if err := s.define(d, c); err != nil {
				return nil, err
			}
		}
		if v.ID >= s.lastID && s.issuer != req.Source && (v.ID > s.lastID || ours.origin != req.Source) {
			c.issuer = req.Source
		}
		if at, found := ours.find(v.Version); !found || !reflect.DeepEqual(ours.versions[at].describe("", false), v) {
			c.versions = append(c.versions, versionRecord{name, v.Version, v.ID, v.Deleted, v.CreatedMs, v.Properties})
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
	name, ours, theirs := req.Subject.Name, s.subjects[req.Subject.Name], map[int32]int32{}
	if m := linkFrom(cluster, ours.origin); m != nil && ours.origin != req.Source {
		return schemas.NotPermitted.Errorf("mirror %q copies it from another cluster", m.Name)
	}
	for _, v := range req.Subject.Versions {
		theirs[v.Version] = v.ID
	}
	for _, v := range ours.versions {
		if theirs[v.number] == v.def.id {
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
func (s *space) resolveCopy(in copiedSchema) *definition {
	d, err := s.resolve(in.Schema, true)
	if in.Type == "" || err != nil ||
		!slices.EqualFunc(d.imports, in.Imports, func(d *definition, g schemas.GUID) bool { return d.guid == g }) {
		return nil
	}
	return d
}
