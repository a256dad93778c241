package store

import (
	"cmp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// maxVersions limits the versions of a subject, including soft-deleted ones.
const maxVersions = 10_000

// registered is the receipt of a registration.
type registered struct {
	ID, Version int32
	CreatedMs   int64
	IDContext   string `json:",omitempty"`
}

func (r *request) register(req schemas.RegisterRequest) (out schemas.Version, _ error) {
	var done registered
	err := r.write(&done, func(c *change) error {
		v, err := r.planVersion(req, c)
		if err == nil {
			out, done = v.describe(req.Subject, true), registered{v.def.id, v.number, v.createdMs, v.def.context}
		}
		return err
	}, r.unlessMirrored(req.Subject))
	if err != nil || out.ID != 0 {
		return out, err
	}
	err = r.read(func(s *space) error { // an earlier attempt has succeeded
		of := s.slot(schemaKey{done.IDContext, done.ID})
		if of == nil {
			return noSubject(req.Subject)
		}
		v := version{done.Version, of.def, false, done.CreatedMs, req.Properties}
		out = v.describe(req.Subject, true)
		return nil
	})
	return out, err
}

func (r *request) planVersion(req schemas.RegisterRequest, out *change) (*version, error) {
	sent, err := r.withLatestText(req)
	if err != nil {
		return nil, err
	}
	c, err := r.prepare(req.Subject, req.IDContext, sent, req.Normalize, false)
	live := c.subject.visible(false)
	switch {
	case err != nil:
		return nil, err
	case req.MustCreate && len(live) > 0:
		return nil, schemas.SubjectExists.Errorf("subject %q already exists", req.Subject)
	case req.MustExist && len(live) == 0:
		return nil, noSubject(req.Subject)
	}
	c.inherit(sent)
	if v, err := r.findVersion(&c, reusable(req, live)); v != nil || err != nil {
		return v, err
	}
	importing := c.configs.Effective.Mode == schemas.Import
	if c.invalid != nil && !importing {
		return nil, c.invalid
	}
	if err := r.checkFeatureLevel(c); err != nil {
		return nil, err
	}
	number, err := c.newNumber(req)
	switch {
	case err != nil:
	case importing:
		err = r.adoptText(&c, req.ID)
	default:
		err = c.renumber(number, req.Numbered)
	}
	if err != nil {
		return nil, err
	}
	if err := checkSchema(c.def.Schema, req.AllowOpaque); err != nil { // what it inherits counts toward its size
		return nil, err
	}
	if level := cmp.Or(c.configs.Own.Level, req.Level, c.configs.Effective.Level); req.ID == 0 {
		reasons, err := r.incompatibilities(c, live, levels[level])
		if err != nil {
			return nil, err
		}
		if len(reasons) > 0 {
			return nil, schemas.Incompatible.Errorf("the schema is incompatible with subject %q at level %s: %s",
				req.Subject, level, strings.Join(reasons, "; "))
		}
	}
	v := &version{number: number, def: c.def, createdMs: r.now().UnixMilli(), properties: req.Properties}
	err = r.read(func(s *space) error { return r.addVersion(s, req, v, out) })
	if err == nil && c.unparsed() {
		r.logger.Warn("importing a schema that does not compile, so its records cannot be decoded or validated",
			"tenant", r.tenant.Name(), "subject", req.Subject, "version", number, "id", req.ID, "error", c.invalid)
	}
	return v, err
}

// checkFeatureLevel refuses a schema while a broker may be unable to parse it. That broker would refuse valid records.
func (r *request) checkFeatureLevel(c candidate) error {
	lax := c.unparsed() || c.parsed != nil && c.parsed.Lax()
	if !lax {
		return nil
	}
	level, err := r.levelAtLeast(r.ctx, feature.LaxSchemas)
	if err != nil || level >= feature.LaxSchemas {
		return err
	}
	return schemas.NotPermitted.Errorf("older brokers may be unable to parse this schema, so it needs feature level %d "+
		"and the cluster has %d: upgrade all brokers first", feature.LaxSchemas, level)
}

// reusable returns the live versions that a registration may return instead of adding one.
func reusable(req schemas.RegisterRequest, live []*version) []*version {
	if req.AsLatest {
		live = live[max(0, len(live)-1):]
	}
	return slices.DeleteFunc(slices.Clone(live), func(v *version) bool {
		return req.Repeat || cmp.Or(req.ID, v.def.id) != v.def.id || cmp.Or(req.Version, v.number) != v.number
	})
}

// newNumber returns the number of a new version, if the subject's mode and limits allow one.
func (c *candidate) newNumber(req schemas.RegisterRequest) (int32, error) {
	mode, versions, next := c.configs.Effective.Mode, c.subject.versions, int32(1)
	if err := checkWritable(req.Subject, mode); err != nil {
		return 0, err
	}
	if len(versions) > 0 {
		next = versions[len(versions)-1].number + 1
	} else if err := checkNewSubject(req.Subject); err != nil {
		return 0, err
	}
	number := cmp.Or(req.Version, next)
	switch at, taken := c.subject.find(number); {
	case mode == schemas.Import && req.ID == 0:
		return 0, schemas.NotPermitted.Errorf("subject %q is in import mode, so a schema needs an ID", req.Subject)
	case mode != schemas.Import && (req.ID != 0 || req.GUID != schemas.GUID{}):
		return 0, schemas.NotPermitted.Errorf("subject %q is not in import mode, so a schema cannot have an ID", req.Subject)
	case mode != schemas.Import && number != next:
		return 0, schemas.InvalidSchema.Errorf("the next version of subject %q is %d, not %d", req.Subject, next, number)
	case taken && versions[at].def.id != req.ID:
		return 0, schemas.NotPermitted.Errorf("version %d of subject %q has another schema", number, req.Subject)
	case number < 0:
		return 0, schemas.NotPermitted.Errorf("subject %q has the highest version number", req.Subject)
	case len(versions) >= maxVersions || req.MaxVersions > 0 && len(c.subject.visible(false)) >= req.MaxVersions:
		return 0, schemas.NotPermitted.Errorf("subject %q has reached its limit of %d versions", req.Subject,
			cmp.Or(req.MaxVersions, maxVersions))
	}
	return number, nil
}

func (r *request) addVersion(s *space, req schemas.RegisterRequest, v *version, c *change) (err error) {
	d, sub := v.def, s.subjects[req.Subject]
	q := s.sequenceOf(d.context)
	d.id, d.guid = cmp.Or(req.ID, q.byFingerprint[d.fingerprint]), req.GUID
	if d.id == 0 {
		if d.id, err = q.newID(r.metadata(), r.idRank(), v.createdMs, c); err != nil {
			return err
		}
	}
	if err := q.define(d, c); err != nil {
		return err
	}
	for _, old := range sub.versions { // the new version replaces soft-deleted ones of the same schema
		if req.ID == 0 && old.deleted && old.def.id == d.id && len(s.referrers(req.Subject, old)) == 0 {
			c.removeVersion(req.Subject, old.number)
		}
	}
	c.putVersion(req.Subject, *v)
	c.putSubject(req.Subject, sub.config, "")
	return nil
}

// define stores a schema under its ID, unless the ID or GUID has ever meant another schema. It fills in a zero GUID.
func (s *sequence) define(d *definition, c *change) error {
	if old := s.ids[d.id]; old != nil {
		if d.guid = cmp.Or(d.guid, old.def.guid); old.def.fingerprint != d.fingerprint || old.def.guid != d.guid {
			return errIDTaken(d.id)
		}
	}
	d.guid = cmp.Or(d.guid, schemas.GUID(d.fingerprint[:]))
	if same := s.byGUID[d.guid]; len(same) > 0 && s.ids[same[0]].def.fingerprint != d.fingerprint {
		return schemas.NotPermitted.Errorf("GUID %s belongs to another schema", d.guid)
	}
	if !s.holds(d.id) {
		c.putSchema(d)
	}
	return nil
}

func errIDTaken(id int32) error {
	return schemas.NotPermitted.Errorf("ID %d belongs to another schema", id)
}
