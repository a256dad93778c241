package store

import (
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

func (s *space) delete(req schemas.DeleteRequest, c *change) (numbers []int32, _ error) {
	if err := checkWritable(req.Subject, s.configs(req.Subject).Effective.Mode); err != nil {
		return nil, err
	}
	versions, err := s.toDelete(req)
	if err != nil {
		return nil, err
	}
	sub := s.subjects[req.Subject]
	live := len(sub.visible(false))
	for _, v := range versions {
		// A soft-deleted schema can still be read by its ID, so its references must stay readable too.
		for _, by := range s.referrers(req.Subject, v) {
			if (req.Permanent || !by.Deleted) && (req.Version != 0 || by.Subject != req.Subject) {
				return nil, schemas.ReferenceExists.Errorf("schema %d refers to version %d of subject %q",
					by.ID, v.number, req.Subject)
			}
		}
		if !v.deleted {
			live--
		}
		if numbers = append(numbers, v.number); req.Permanent {
			c.removeVersion(req.Subject, v.number)
		} else {
			c.putVersion(req.Subject, version{v.number, v.def, true, v.createdMs, v.properties})
		}
	}
	if live == 0 {
		if req.KeepOne {
			return nil, schemas.NotPermitted.Errorf("the only version of %q cannot be deleted", req.Subject)
		}
		sub.config = schemas.Config{}
	}
	c.putSubject(req.Subject, sub.config, "")
	return numbers, nil
}

func (s *space) toDelete(req schemas.DeleteRequest) ([]*version, error) {
	sub, onlyDeleted := s.subjects[req.Subject], req.Permanent && !req.Force
	if req.Version == 0 {
		switch live := len(sub.visible(false)); {
		case len(sub.versions) == 0:
			return nil, noSubject(req.Subject)
		case live == 0 && !req.Permanent:
			return nil, schemas.SubjectSoftDeleted.Errorf("subject %q is already soft-deleted", req.Subject)
		case live > 0 && onlyDeleted:
			return nil, schemas.SubjectNotSoftDeleted.Errorf("subject %q must be soft-deleted first", req.Subject)
		}
		return sub.visible(req.Permanent), nil
	}
	v, err := s.version(req.Subject, req.Version, req.Permanent || req.Version != schemas.Latest)
	switch {
	case err != nil:
		return nil, err
	case v.deleted && !req.Permanent:
		return nil, schemas.VersionSoftDeleted.Errorf("version %d of %q is already soft-deleted", v.number, req.Subject)
	case !v.deleted && onlyDeleted:
		return nil, schemas.VersionNotSoftDeleted.Errorf("version %d of %q must be soft-deleted first", v.number, req.Subject)
	}
	return []*version{v}, nil
}
