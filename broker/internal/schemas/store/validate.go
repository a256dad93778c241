package store

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// These checks run on the broker that was asked, because JSON would replace invalid UTF-8 on the way to the leader.

func checkSubject(name string) error {
	switch {
	case name == "" || len(name) > schemas.MaxSubject || !utf8.ValidString(name) ||
		strings.ContainsFunc(name, unicode.IsControl):
		return schemas.InvalidSubject.Errorf("invalid subject %.64q: use 1 to %d bytes of UTF-8 without control characters",
			name, schemas.MaxSubject)
	case name == "*" || name == "__GLOBAL" || name == "__EMPTY" || tenancy.Of(name) != tenancy.Default:
		return schemas.InvalidSubject.Errorf("the subject name %q is reserved", name)
	}
	return nil
}

func checkOptionalSubject(name string) error {
	if name == "" {
		return nil
	}
	return checkSubject(name)
}

func checkSchema(s schemas.Schema, allowOpaque bool) error {
	switch {
	case !slices.Contains([]schemas.Type{"", schemas.Avro, schemas.Protobuf, schemas.JSON}, s.Type) &&
		(s.Type != schemas.Opaque || !allowOpaque):
		return schemas.InvalidSchema.Errorf("unknown schema type %.32q: use AVRO, PROTOBUF or JSON", s.Type)
	case schemaBytes(s) > schemas.MaxSchema:
		return schemas.TooLarge.Errorf("the schema has %d bytes, and the limit is %d", schemaBytes(s), schemas.MaxSchema)
	case len(s.References) > schemas.MaxReferences:
		return errTooManyReferences
	case !utf8.ValidString(s.Text) || !utf8.ValidString(s.Metadata) || !utf8.ValidString(s.RuleSet):
		return schemas.InvalidSchema.Errorf("the schema is not UTF-8")
	}
	for i, r := range s.References {
		if r.Name == "" || !utf8.ValidString(r.Name) || checkSubject(r.Subject) != nil {
			return schemas.InvalidSchema.Errorf("reference %d needs a valid name and subject", i+1)
		}
	}
	return nil
}

var errTooManyReferences = schemas.InvalidSchema.Errorf("a schema may have at most %d direct and indirect references",
	schemas.MaxReferences)

func checkVersion(id, number int32, properties map[string]string) error {
	switch {
	case id < 0:
		return schemas.InvalidSchema.Errorf("invalid schema ID %d", id)
	case number < 0:
		return schemas.InvalidVersion.Errorf("invalid version %d", number)
	case propertyBytes(properties) > schemas.MaxProperties:
		return schemas.TooLarge.Errorf("the properties exceed %d bytes", schemas.MaxProperties)
	}
	for k, v := range properties {
		if !utf8.ValidString(k) || !utf8.ValidString(v) {
			return schemas.InvalidSchema.Errorf("property %.64q is not UTF-8", k)
		}
	}
	return nil
}

func checkConfig(c schemas.Config) error {
	if _, ok := levels[c.Level]; !ok && c.Level != "" {
		return schemas.InvalidLevel.Errorf("invalid compatibility level %.32q: use one of %v", c.Level,
			slices.Sorted(maps.Keys(levels)))
	}
	modes := []schemas.Mode{schemas.ReadWrite, schemas.ReadOnly, schemas.ReadOnlyOverride, schemas.Import}
	if c.Mode != "" && !slices.Contains(modes, c.Mode) {
		return schemas.InvalidMode.Errorf("invalid mode %.32q: use one of %v", c.Mode, modes)
	}
	if c.Policy != "" && c.Policy != schemas.Strict && c.Policy != schemas.Lenient {
		return schemas.InvalidLevel.Errorf("invalid compatibility policy %.32q: use STRICT or LENIENT", c.Policy)
	}
	return nil
}

func checkAlias(name, alias string) error {
	if alias == "" {
		return nil
	}
	if subjectname.IsContext(name) {
		return schemas.InvalidSubject.Errorf("only a subject can have an alias")
	}
	target := schemas.AliasTarget(name, alias)
	return cmp.Or(checkSubject(alias), checkSubject(target), checkNewSubject(target))
}

// canonicalObject sorts the keys of a JSON object and removes its white space. An empty object becomes no text.
func canonicalObject(field string, text *string) error {
	if *text == "" {
		return nil
	}
	var object map[string]any
	decoder := json.NewDecoder(strings.NewReader(*text))
	decoder.UseNumber()
	if !json.Valid([]byte(*text)) || decoder.Decode(&object) != nil {
		return schemas.InvalidSchema.Errorf("%s must be a JSON object", field)
	}
	b, err := json.Marshal(object)
	if *text = string(b); len(object) == 0 {
		*text = ""
	}
	return err
}
