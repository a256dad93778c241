package registry

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// config returns the subject's own configuration, or the effective one where the request asks for that.
func (q *request) config() (schemas.Config, error) {
	c, err := q.SchemaConfig(q.ctx, schemas.ConfigRequest{Subject: q.subject})
	if q.subject == "" || q.flag("defaultToGlobal") {
		return c.Effective, err
	}
	if c.Own.Normalize != nil { // clients expect a level in every configuration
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
	return result
}

func getConfig(q *request) (any, error) {
	c, err := q.config()
	if err == nil && c.Level == "" {
		err = schemas.LevelNotConfigured.Errorf("subject %q has no compatibility level of its own", q.subject)
	}
	return configObject("compatibilityLevel", c), err
}

func putConfig(q *request) (any, error) {
	var body struct {
		Compatibility, CompatibilityLevel, Alias, CompatibilityGroup       string
		Normalize                                                          *bool
		DefaultMetadata, OverrideMetadata, DefaultRuleSet, OverrideRuleSet *json.RawMessage
	}
	if err := q.decode(&body); err != nil {
		return nil, err
	}
	if body.Alias != "" || body.CompatibilityGroup != "" ||
		cmp.Or(body.DefaultMetadata, body.OverrideMetadata, body.DefaultRuleSet, body.OverrideRuleSet) != nil {
		return nil, schemas.NotPermitted.Errorf("only the settings compatibility and normalize are supported")
	}
	level := strings.ToUpper(cmp.Or(body.Compatibility, body.CompatibilityLevel))
	set := schemas.Config{Level: schemas.Level(level), Normalize: body.Normalize}
	if set == (schemas.Config{}) {
		return nil, schemas.InvalidLevel.Errorf("the request sets neither compatibility nor normalize")
	}
	_, err := q.AlterSchemaConfig(q.ctx, schemas.AlterConfigRequest{Subject: q.subject, Set: set})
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
	before, err := q.AlterSchemaConfig(q.ctx, schemas.AlterConfigRequest{Subject: q.subject, UnsetMode: true})
	return object{"mode": cmp.Or(before.Own.Mode, before.Effective.Mode)}, err
}
