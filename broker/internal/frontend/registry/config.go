package registry

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// config returns the subject's own configuration, or the effective one where the request asks for that.
func (q *request) config() (schemas.Config, error) {
	c, err := q.SchemaConfig(q.ctx, schemas.ConfigRequest{Subject: q.subject})
	name := subjectname.Canonical(q.subject)
	if name == "" || name == subjectname.Global || q.flag("defaultToGlobal") {
		return c.Effective, err
	}
	if c.Own != (schemas.Config{Mode: c.Own.Mode}) { // clients expect a level in every configuration
		c.Own.Level = c.Effective.Level
	}
	return c.Own, err
}

// configObject names the level as the route requires.
func configObject(levelKey string, c schemas.Config) object {
	result := object{}
	if c.Level != "" {
		result[levelKey] = c.Level
	}
	if c.Normalize != nil {
		result["normalize"] = *c.Normalize
	}
	if c.Alias != "" {
		result["alias"] = c.Alias
	}
	if c.ValidateFields != nil {
		result["validateFields"] = *c.ValidateFields
	}
	if c.Policy != "" {
		result["compatibilityPolicy"] = c.Policy
	}
	return result
}

func getConfig(q *request) (any, error) {
	c, err := q.config()
	if err == nil && c.Level == "" {
		err = schemas.LevelNotConfigured.Errorf("subject %q has no compatibility level of its own", q.subject)
	}
	return configObject("compatibilityLevel", c), err
}

// setting is a field of a request that changes a configuration. The value null removes the setting.
type setting[T any] struct {
	value *T
	null  bool
}

// UnmarshalJSONFrom reads from the decoder of the whole request, so that an error names its field.
func (s *setting[T]) UnmarshalJSONFrom(decoder *jsontext.Decoder) error {
	s.null = decoder.PeekKind() == 'n'
	return jsonv2.UnmarshalDecode(decoder, &s.value)
}

func (s setting[T]) orZero() T { return *cmp.Or(s.value, new(T)) }

// configUpdate is the body of a request that changes a configuration.
type configUpdate struct {
	Compatibility, CompatibilityPolicy, Alias setting[string]
	Normalize, ValidateFields                 setting[bool]
	CompatibilityLevel                        string

	// The other settings are not supported.
	CompatibilityGroup, AliasForDeks                                   string
	ValidateRules, ValidateNewSchemas                                  bool
	DefaultMetadata, OverrideMetadata, DefaultRuleSet, OverrideRuleSet *json.RawMessage
}

func (u *configUpdate) hasUnsupported() bool {
	defaults := cmp.Or(u.DefaultMetadata, u.OverrideMetadata, u.DefaultRuleSet, u.OverrideRuleSet)
	return defaults != nil || cmp.Or(u.CompatibilityGroup, u.AliasForDeks) != "" ||
		cmp.Or(u.ValidateRules, u.ValidateNewSchemas)
}

func putConfig(q *request) (any, error) {
	const supported = "compatibility, compatibilityPolicy, normalize, validateFields and alias"
	var u configUpdate
	if err := q.decode(&u); err != nil {
		return nil, err
	}
	if u.hasUnsupported() {
		return nil, schemas.NotPermitted.Errorf("only the settings %s are supported", supported)
	}
	set := schemas.Config{Normalize: u.Normalize.value, ValidateFields: u.ValidateFields.value, Alias: u.Alias.orZero(),
		Level:  schemas.Level(strings.ToUpper(cmp.Or(u.Compatibility.orZero(), u.CompatibilityLevel))),
		Policy: schemas.Policy(strings.ToUpper(u.CompatibilityPolicy.orZero()))}
	unset := schemas.Settings{Level: u.Compatibility.null, Normalize: u.Normalize.null,
		ValidateFields: u.ValidateFields.null, Policy: u.CompatibilityPolicy.null,
		Alias: u.Alias.null || u.Alias.value != nil && set.Alias == ""}
	if set == (schemas.Config{}) && unset == (schemas.Settings{}) {
		return nil, schemas.InvalidLevel.Errorf("the request has none of the settings %s", supported)
	}
	_, err := q.AlterSchemaConfig(q.ctx, schemas.AlterConfigRequest{Subject: q.subject, Set: set, Unset: unset})
	return configObject("compatibility", set), err
}

func deleteConfig(q *request) (any, error) {
	before, err := q.AlterSchemaConfig(q.ctx, schemas.AlterConfigRequest{Subject: q.subject, UnsetConfig: true})
	return configObject("compatibilityLevel", before.Effective), err
}

func getMode(q *request) (any, error) {
	c, err := q.config()
	if err == nil && c.Mode == "" {
		err = schemas.ModeNotConfigured.Errorf("subject %q has no mode of its own", q.subject)
	}
	return object{"mode": c.Mode}, err
}

func putMode(q *request) (any, error) {
	var body struct{ Mode string }
	if err := q.decode(&body); err != nil {
		return nil, err
	}
	mode := schemas.Mode(strings.ToUpper(body.Mode))
	if mode == "" {
		return nil, schemas.InvalidMode.Errorf("the request has no mode")
	}
	_, err := q.AlterSchemaConfig(q.ctx,
		schemas.AlterConfigRequest{Subject: q.subject, Set: schemas.Config{Mode: mode}, Force: q.flag("force")})
	return object{"mode": mode}, err
}

func deleteMode(q *request) (any, error) {
	if q.flag("recursive") && subjectname.IsContext(q.subject) {
		return nil, schemas.NotPermitted.Errorf("recursive is not supported: delete the mode of each subject")
	}
	before, err := q.AlterSchemaConfig(q.ctx, schemas.AlterConfigRequest{Subject: q.subject, UnsetMode: true})
	return object{"mode": cmp.Or(before.Own.Mode, before.Effective.Mode)}, err
}
