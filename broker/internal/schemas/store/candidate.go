package store

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema"
)

const (
	// checkTimeout limits the comparisons of one request with earlier versions.
	checkTimeout = 3 * time.Second
	maxReasons   = 20
)

// candidate is the schema of a request, with a copy of its subject.
type candidate struct {
	def       *definition    // what a registration would store; it has no ID yet
	asWritten fingerprint    // without normalisation
	bare      bool           // the request has neither metadata nor rules, not even empty ones
	parsed    *schema.Schema // nil for an opaque schema, and for one that only an import can store
	written   *schema.Schema // parsed, without normalisation
	// invalid is the reason why only an import can add the schema. Versions that have it can still be looked up.
	invalid error
	configs schemas.Configs
	subject subject
}

// unparsed reports whether the parser has refused the schema.
func (c *candidate) unparsed() bool { return c.parsed == nil && c.invalid != nil }

// resolve finds the references of a schema, and replaces Latest with a number. Its ID will belong to context.
func (s *space) resolve(context string, in schemas.Schema, deleted bool) (*definition, error) {
	d := &definition{context: context, Schema: in}
	d.Type, d.References = cmp.Or(d.Type, schemas.Avro), slices.Clone(d.References)
	for i, ref := range d.References {
		target := schemas.ReferenceTarget(context, ref.Subject)
		v, err := s.version(target, ref.Version, deleted && ref.Version != schemas.Latest)
		if err != nil {
			return nil, schemas.InvalidSchema.Errorf("reference %.200q: %v", ref.Name, err)
		}
		if v.def.Type != d.Type {
			return nil, schemas.InvalidSchema.Errorf("reference %.200q has the type %s, not %s", ref.Name, v.def.Type, d.Type)
		}
		d.References[i].Version, d.imports = v.number, append(d.imports, v.def)
	}
	if len(d.dependencies()) > schemas.MaxReferences {
		return nil, errTooManyReferences
	}
	d.identify()
	return d, nil
}

// prepare parses a schema. With deleted, its references may be soft-deleted. checked is the request's IDContext.
func (r *request) prepare(name, checked string, in schemas.Schema, normalize, deleted bool) (c candidate, err error) {
	c.bare = in.Metadata == "" && in.RuleSet == ""
	if err := cmp.Or(canonicalObject("metadata", &in.Metadata), canonicalObject("ruleSet", &in.RuleSet)); err != nil {
		return c, err
	}
	err = r.read(func(s *space) error {
		c.configs, c.subject.versions = s.configs(name), s.subjects[name].visible(true)
		if err := checkReferenceContext(in.References, checked, c.configs.IDContext); err != nil {
			return err
		}
		c.def, err = s.resolve(c.configs.IDContext, in, deleted || c.configs.Effective.Mode == schemas.Import)
		return err
	})
	if err != nil || c.def.Type == schemas.Opaque {
		return c, err
	}
	if c.parsed, err = r.parse(c.def); err != nil {
		return c, r.keepUnparsed(&c, err)
	}
	if err := c.parsed.Conforms(); err != nil {
		c.invalid = schemas.InvalidSchema.Errorf("%v", err)
	}
	c.def.Text, c.written = c.parsed.Text(), c.parsed
	c.def.identify()
	config := c.configs.Effective
	if c.asWritten = c.def.fingerprint; (normalize || *config.Normalize) && config.Mode != schemas.Import {
		err = r.parser.run(r.ctx, c.normalize)
	}
	return c, cmp.Or(err, checkSchema(c.def.Schema, false))
}

// keepUnparsed prepares a schema that the parser has refused with err, if an import can store it all the same.
func (r *request) keepUnparsed(c *candidate, err error) error {
	if schemas.CodeOf(err) != schemas.InvalidSchema {
		return err
	}
	return r.parser.run(r.ctx, func() error {
		text, ok := schema.Unparsed(schema.Type(c.def.Type), c.def.Text)
		if !ok {
			return err
		}
		c.def.Text, c.invalid = text, err
		c.def.identify()
		c.asWritten = c.def.fingerprint
		return nil
	})
}

func (r *request) parse(d *definition) (*schema.Schema, error) {
	return r.parser.parse(r.ctx, d.fingerprint, d.Schema, d.dependencies())
}

func (c *candidate) normalize() (err error) {
	if c.parsed, err = c.parsed.Normalize(); err != nil {
		return schemas.InvalidSchema.Errorf("%v", err)
	}
	d, imports := c.def, map[schemas.Reference]*definition{}
	for i, ref := range d.References {
		imports[ref] = d.imports[i]
	}
	d.Text, d.imports = c.parsed.Text(), nil
	d.References = slices.SortedFunc(maps.Keys(imports), func(a, b schemas.Reference) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	})
	for _, ref := range d.References {
		d.imports = append(d.imports, imports[ref])
	}
	d.identify()
	return nil
}

func (r *request) lookup(req schemas.LookupRequest) (none schemas.Version, _ error) {
	c, err := r.prepare(req.Subject, req.IDContext, req.Schema, req.Normalize, true)
	if err != nil && c.configs == (schemas.Configs{}) {
		return none, err
	}
	versions := c.subject.visible(req.Deleted)
	if len(versions) == 0 {
		return none, noSubject(req.Subject)
	}
	if err != nil {
		return none, err
	}
	c.inherit(req.Schema)
	v, err := r.findVersion(&c, versions)
	if v == nil {
		return none, cmp.Or(err, c.invalid, schemas.SchemaNotFound.Errorf("schema not found in subject %q", req.Subject))
	}
	return v.describe(req.Subject, true), nil
}

func (r *request) check(req schemas.CheckRequest) ([]string, error) {
	c, err := r.prepare(req.Subject, req.IDContext, req.Schema, req.Normalize, false)
	if err = cmp.Or(err, c.invalid); err != nil {
		return nil, err
	}
	c.inherit(req.Schema)
	live := subject{versions: c.subject.visible(false)}
	switch at, found := live.find(req.Version); {
	case req.Version < schemas.Latest:
		return nil, schemas.InvalidVersion.Errorf("invalid version %d", req.Version)
	case req.Version == schemas.Latest:
		live.versions = live.versions[max(0, len(live.versions)-1):]
	case found:
		live.versions = live.versions[at : at+1]
	case req.Version != 0:
		return nil, noVersion(req.Subject, req.Version)
	}
	return r.incompatibilities(c, live.versions, levels[c.configs.Effective.Level])
}

// incompatibilities returns the reasons for the latest version that is incompatible.
func (r *request) incompatibilities(c candidate, versions []*version, level rule) (reasons []string, err error) {
	if violations := c.reservedViolations(versions); level == (rule{}) || len(violations) > 0 {
		return violations, nil
	}
	began := time.Now()
	for _, v := range slices.Backward(versions) {
		if time.Since(began) > checkTimeout {
			return nil, api.Errorf(api.CodeRequestTimedOut, "the compatibility check took more than %s", checkTimeout)
		}
		if reasons, err = r.compare(c, v, level); err != nil || len(reasons) > 0 || !level.transitive {
			break
		}
	}
	return reasons[:min(len(reasons), maxReasons)], err
}

func (r *request) compare(c candidate, v *version, level rule) (reasons []string, _ error) {
	switch {
	case c.matches(v):
		return nil, nil
	case c.def.Type != v.def.Type:
		return []string{fmt.Sprintf("version %d has the type %s, not %s", v.number, v.def.Type, c.def.Type)}, nil
	case c.def.Type == schemas.Opaque:
		return []string{fmt.Sprintf("version %d is a different opaque schema", v.number)}, nil
	}
	old, err := r.parse(v.def)
	if err != nil {
		return nil, fmt.Errorf("version %d: %w", v.number, err)
	}
	problems := schema.Check
	if c.configs.Effective.Policy == schemas.Lenient {
		problems = schema.CheckLenient
	}
	check := func(reader, writer *schema.Schema, direction string) {
		for _, problem := range problems(reader, writer) {
			reasons = append(reasons, fmt.Sprintf("%.1000s (%s, version %d)", problem.String(), direction, v.number))
		}
	}
	err = r.parser.run(r.ctx, func() error {
		if level.backward {
			check(c.parsed, old, "backward")
		}
		if level.forward {
			check(old, c.parsed, "forward")
		}
		return nil
	})
	return reasons, err
}
