package store

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// These limit the versions that one request parses to find another spelling of its schema, and their text with that of
// their references. Every new version pays for the whole search.
const (
	maxEquivalenceChecks = 200
	maxEquivalenceBytes  = 2 << 20
)

// findVersion returns the latest of versions that has the candidate's schema, or nil. A version with the same text
// comes first. Otherwise an equivalent one counts, because serializers print a schema in their own way: Java's defines
// the types of references in place.
func (r *request) findVersion(c *candidate, versions []*version) (*version, error) {
	for _, v := range slices.Backward(versions) {
		if c.matches(v) {
			return v, nil
		}
	}
	for _, v := range slices.Backward(searchable(versions)) {
		if !c.sameContract(v) {
			continue
		}
		if same, err := r.equivalent(c, v.def); err != nil {
			return nil, err
		} else if same {
			return v, nil
		}
	}
	return nil, nil
}

// searchable returns the latest versions, as far as the limits allow, and at least one.
func searchable(versions []*version) []*version {
	versions = versions[max(0, len(versions)-maxEquivalenceChecks):]
	bytes := 0
	for i, v := range slices.Backward(versions) {
		bytes += len(v.def.Text)
		for _, d := range v.def.dependencies() {
			bytes += len(d.Text)
		}
		if bytes > maxEquivalenceBytes {
			return versions[min(i+1, len(versions)-1):]
		}
	}
	return versions
}

// matches reports whether a version has the candidate's text.
func (c *candidate) matches(v *version) bool {
	a, b := c.def, v.def
	return b.fingerprint == a.fingerprint || b.fingerprint == c.asWritten ||
		a.Type == b.Type && a.Text == b.Text && slices.Equal(a.References, b.References) && c.sameContract(v)
}

// sameContract compares metadata and rules. Serializers send neither, which matches any.
func (c *candidate) sameContract(v *version) bool {
	return c.bare || c.def.RuleSet == v.def.RuleSet && sameMetadata(c.def.Metadata, v)
}

// equivalent reports whether d is another spelling of the candidate's schema. A JSON schema has only one.
func (r *request) equivalent(c *candidate, d *definition) (bool, error) {
	inlined := d.Type == schemas.Avro && len(c.def.References) == 0
	if c.written == nil || d.Type != c.def.Type || d.Type == schemas.JSON ||
		!inlined && !slices.Equal(c.def.References, d.References) {
		return false, nil
	}
	stored, err := r.parse(d)
	if schemas.CodeOf(err) == schemas.InvalidSchema { // an import has stored it unparsed
		return false, nil
	}
	return err == nil && c.written.Equivalent(stored), err
}

// adoptText gives an imported schema the text that its ID already has, if that is another spelling of the schema.
// Registries differ in how they print a schema, and a subject may be imported from more than one.
func (r *request) adoptText(c *candidate, id int32) error {
	var held *definition
	err := r.read(func(s *space) error {
		if q := s.sequenceOf(c.def.context); q.holds(id) {
			held = q.ids[id].def
		}
		return nil
	})
	if err != nil || held == nil || !slices.Equal(held.References, c.def.References) {
		return err
	}
	same, err := r.equivalent(c, held)
	if same {
		c.def.Text = held.Text
		c.def.identify()
	}
	return err
}
