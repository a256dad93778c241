package store

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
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
		Mode: cmp.Or(top.Mode, base.Mode)}
}

func (s *space) configs(name string) schemas.Configs {
	defaults := schemas.Config{Level: schemas.Backward, Normalize: new(false), Mode: schemas.ReadWrite}
	own, global := s.subjects[name].config, s.subjects[""].config
	effective := overlay(own, overlay(global, defaults))
	if global.Mode == schemas.ReadOnlyOverride {
		effective.Mode = global.Mode
	}
	return schemas.Configs{Own: own, Effective: effective}
}

func (s *space) getConfig(req schemas.ConfigRequest) (schemas.Configs, error) {
	return s.configs(req.Subject), nil
}

func scopeName(subject string) string {
	if subject == "" {
		return "the schema registry"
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
	if !req.UnsetMode && req.Set.Mode == "" {
		if err := checkWritable(req.Subject, old.Effective.Mode); err != nil {
			return old, err
		}
	}
	if req.Set.Mode == schemas.Import && old.Effective.Mode != schemas.Import && !req.Force {
		if live, _ := s.listSubjects(schemas.ListRequest{Subject: req.Subject}); len(live) > 0 {
			return old, schemas.NotPermitted.Errorf("%s has schemas: the mode IMPORT needs force", scopeName(req.Subject))
		}
	}
	next := old.Own
	if req.UnsetConfig {
		next.Level, next.Normalize = "", nil
	}
	if req.UnsetMode {
		next.Mode = ""
	}
	if next = overlay(req.Set, next); !reflect.DeepEqual(next, old.Own) {
		c.putSubject(req.Subject, next, "")
	} else if req.Subject != "" && req.Set == (schemas.Config{}) && (req.UnsetConfig || req.UnsetMode) {
		return old, schemas.SubjectNotFound.Errorf("subject %q has no such setting", req.Subject)
	}
	return old, nil
}
