package store

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// rule says what a compatibility level checks.
type rule struct{ backward, forward, transitive bool }

var levels = map[schemas.Level]rule{
	schemas.None:               {},
	schemas.Backward:           {backward: true},
	schemas.BackwardTransitive: {backward: true, transitive: true},
	schemas.Forward:            {forward: true},
	schemas.ForwardTransitive:  {forward: true, transitive: true},
	schemas.Full:               {backward: true, forward: true},
	schemas.FullTransitive:     {backward: true, forward: true, transitive: true},
}

func overlay(top, base schemas.Config) schemas.Config {
	return schemas.Config{Level: cmp.Or(top.Level, base.Level), Normalize: cmp.Or(top.Normalize, base.Normalize),
		Mode: cmp.Or(top.Mode, base.Mode), Alias: cmp.Or(top.Alias, base.Alias),
		ValidateFields: cmp.Or(top.ValidateFields, base.ValidateFields), Policy: cmp.Or(top.Policy, base.Policy)}
}

// without returns a configuration without some of its settings.
func without(c schemas.Config, unset schemas.Settings) schemas.Config {
	return schemas.Config{Mode: c.Mode, Level: unless(unset.Level, c.Level), Alias: unless(unset.Alias, c.Alias),
		Normalize: unless(unset.Normalize, c.Normalize), Policy: unless(unset.Policy, c.Policy),
		ValidateFields: unless(unset.ValidateFields, c.ValidateFields)}
}

func unless[T any](unset bool, value T) (zero T) {
	if unset {
		return zero
	}
	return value
}

// scopes returns the names whose configurations apply to a subject or context, the widest first.
func (s *space) scopes(name string) []string {
	return []string{subjectname.Global, s.idContext(name), subjectname.Context(name), name}
}

func (s *space) configs(name string) schemas.Configs {
	effective := schemas.Config{Level: schemas.Backward, Normalize: new(false), Mode: schemas.ReadWrite}
	overridden := s.subjects[""].config.Mode == schemas.ReadOnlyOverride // that of the default context covers all
	for _, scope := range s.scopes(name) {
		effective = overlay(s.subjects[scope].config, effective)
		overridden = overridden || effective.Mode == schemas.ReadOnlyOverride
	}
	if overridden {
		effective.Mode = schemas.ReadOnlyOverride
	}
	return schemas.Configs{Own: s.subjects[name].config, Effective: effective, IDContext: s.idContext(name)}
}

// hasLiveVersions reports whether a subject has a live version, or any subject that a context's configuration covers.
func (s *space) hasLiveVersions(scope string) bool {
	if !subjectname.IsContext(scope) {
		return len(s.subjects[scope].visible(false)) > 0
	}
	for name, sub := range s.subjects {
		if slices.Contains(s.scopes(name), scope) && len(sub.visible(false)) > 0 {
			return true
		}
	}
	return false
}

func (s *space) getConfig(req schemas.ConfigRequest) (schemas.Configs, error) {
	return s.configs(req.Subject), nil
}

func scopeName(subject string) string {
	if subject == "" {
		return "the schema registry"
	}
	if subjectname.IsContext(subject) {
		return fmt.Sprintf("context %q", subject)
	}
	return fmt.Sprintf("subject %q", subject)
}

func checkWritable(subject string, mode schemas.Mode) error {
	if mode == schemas.ReadOnly || mode == schemas.ReadOnlyOverride {
		return schemas.NotPermitted.Errorf("%s is in read-only mode", scopeName(subject))
	}
	return nil
}

func (s *space) alterConfig(req schemas.AlterConfigRequest, c *change) (schemas.Configs, error) {
	old := s.configs(req.Subject)
	if err := checkNewName(req.Subject); err != nil && s.subjects[req.Subject].bytes(req.Subject) == 0 {
		return old, err
	}
	if !req.UnsetMode && req.Set.Mode == "" {
		if err := checkWritable(req.Subject, old.Effective.Mode); err != nil {
			return old, err
		}
	}
	if req.Set.Mode == schemas.Import && old.Effective.Mode != schemas.Import && !req.Force {
		if s.hasLiveVersions(req.Subject) {
			return old, schemas.NotPermitted.Errorf("%s has schemas: the mode IMPORT needs force", scopeName(req.Subject))
		}
	}
	next := without(old.Own, req.Unset)
	if req.UnsetConfig {
		next = schemas.Config{Mode: next.Mode}
	}
	if req.UnsetMode {
		next.Mode = ""
	}
	if next = overlay(req.Set, next); !reflect.DeepEqual(next, old.Own) {
		c.putSubject(req.Subject, next, "")
	} else if req.Subject != "" && req.Set == (schemas.Config{}) && (req.UnsetConfig || req.UnsetMode) {
		return old, schemas.SubjectNotFound.Errorf("%s has no such setting", scopeName(req.Subject))
	}
	return old, nil
}
