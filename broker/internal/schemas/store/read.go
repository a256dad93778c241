package store

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// maxListBytes limits the schemas in one list.
const maxListBytes = 32 << 20

func noSubject(name string) error {
	return schemas.SubjectNotFound.Errorf("subject %q not found", name)
}

func noVersion(name string, number int32) error {
	return schemas.VersionNotFound.Errorf("version %d of subject %q not found", number, name)
}

func (s *space) version(name string, number int32, deleted bool) (*version, error) {
	if number <= 0 && number != schemas.Latest {
		return nil, schemas.InvalidVersion.Errorf(`invalid version %d: use a positive number or "latest"`, number)
	}
	sub := subject{versions: s.subjects[name].visible(deleted)}
	at, found := sub.find(number)
	switch {
	case len(sub.versions) == 0:
		return nil, noSubject(name)
	case number == schemas.Latest:
		at = len(sub.versions) - 1
	case !found:
		return nil, noVersion(name, number)
	}
	return sub.versions[at], nil
}

func (s *space) getVersion(req schemas.VersionRequest) (schemas.Version, error) {
	v, err := s.version(req.Subject, req.Version, req.Deleted)
	if err != nil {
		return schemas.Version{}, err
	}
	return v.describe(req.Subject, true), nil
}

func (s *space) getSchema(req schemas.IDRequest) (out schemas.Found, _ error) {
	ids, label := []int32{req.ID}, any(req.ID)
	if req.GUID != (schemas.GUID{}) {
		ids, label = s.byGUID[req.GUID], req.GUID
	}
	for _, id := range ids {
		of := s.ids[id]
		if of == nil || len(of.subjects) == 0 || req.Subject != "" && of.subjects[req.Subject] == 0 {
			continue
		}
		if out.ID == 0 {
			if out.ID, out.GUID, out.Schema = id, of.def.guid, of.def.Schema; req.WithDependencies {
				out.Dependencies = of.def.dependencies()
			}
		}
		for _, name := range slices.Sorted(maps.Keys(of.subjects)) {
			for _, v := range s.subjects[name].versions {
				if v.def.id == id {
					out.Uses = append(out.Uses, v.describe(name, false))
				}
			}
		}
	}
	if out.ID == 0 {
		return out, schemas.SchemaNotFound.Errorf("schema %v not found", label)
	}
	return out, nil
}

// referrers lists the versions that refer to one version, including soft-deleted ones.
func (s *space) referrers(name string, to *version) (out []schemas.Version) {
	if s.ids[to.def.id].importers == 0 {
		return nil
	}
	refers := func(r schemas.Reference) bool { return r.Version == to.number && r.Subject == name }
	for other, sub := range s.subjects {
		for _, v := range sub.versions {
			if slices.ContainsFunc(v.def.References, refers) {
				out = append(out, v.describe(other, false))
			}
		}
	}
	slices.SortStableFunc(out, func(a, b schemas.Version) int { return cmp.Compare(a.Subject, b.Subject) })
	return out
}

func (s *space) liveReferrers(req schemas.VersionRequest) ([]schemas.Version, error) {
	v, err := s.version(req.Subject, req.Version, true)
	if live, liveErr := s.version(req.Subject, req.Version, req.Deleted); liveErr == nil {
		v = live // Latest prefers a live version
	}
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(s.referrers(req.Subject, v), func(v schemas.Version) bool { return v.Deleted }), nil
}

func (s *space) selected(name string, req schemas.ListRequest) []*version {
	list := slices.DeleteFunc(s.subjects[name].visible(req.Deleted || req.DeletedOnly),
		func(v *version) bool { return req.DeletedOnly && !v.deleted })
	if req.LatestOnly && len(list) > 0 {
		return list[len(list)-1:]
	}
	return list
}

func (s *space) names(req schemas.ListRequest) ([]string, error) {
	if req.Subject != "" {
		if len(s.subjects[req.Subject].visible(req.Deleted || req.DeletedOnly)) == 0 {
			return nil, noSubject(req.Subject)
		}
		return []string{req.Subject}, nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.subjects)),
		func(name string) bool { return !strings.HasPrefix(name, req.Prefix) }), nil
}

// listSubjects counts a subject as deleted only if it has no live version.
func (s *space) listSubjects(req schemas.ListRequest) ([]string, error) {
	names, err := s.names(req)
	return slices.DeleteFunc(names, func(name string) bool {
		return len(s.selected(name, req)) == 0 || req.DeletedOnly && len(s.subjects[name].visible(false)) > 0
	}), err
}

func (s *space) listSchemas(req schemas.ListRequest) (out []schemas.Version, _ error) {
	names, err := s.names(req)
	bytes := 0
	for _, name := range names {
		for _, v := range s.selected(name, req) {
			out = append(out, v.describe(name, req.WithText))
			if bytes += schemaBytes(out[len(out)-1].Schema); bytes > maxListBytes {
				return nil, schemas.TooLarge.Errorf("the list exceeds %d MiB: select fewer subjects", maxListBytes>>20)
			}
		}
	}
	return out, err
}
