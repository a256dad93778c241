package admin

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// AddSchema admits a producer's schema and returns its version, which is -1 if schema is nil.
func (s *Service) AddSchema(ctx context.Context, b api.Broker, n Name, schema *Schema) (int64, error) {
	subject, err := s.Subject(ctx, b, n)
	if err != nil {
		return -1, err
	}
	policies := subject.topic.Applied
	if schema.absent() {
		if !valueOr(policies.SchemaRequired, false) {
			return -1, nil
		}
		versions, err := subject.List(ctx, false)
		if len(versions) > 0 {
			err = fmt.Errorf("%w: the topic has a schema, and its producers must have one", ErrIncompatible)
		}
		return -1, err
	}
	if version, err := subject.Find(ctx, schema); err != ErrNoSchema {
		return version, err
	}
	if !valueOr(policies.SchemaAutoUpdate, true) {
		return -1, fmt.Errorf("%w: the namespace does not let clients register schemas", ErrIncompatible)
	}
	return subject.Add(ctx, schema)
}

// CheckSchema admits a consumer's schema. It becomes the first version of a Pulsar topic that has none, if the consumer
// may register it.
func (s *Service) CheckSchema(ctx context.Context, b api.Broker, n Name, schema *Schema) error {
	if schema.absent() {
		return nil
	}
	subject, err := s.Subject(ctx, b, n)
	if err != nil {
		return err
	}
	_, err = subject.Get(ctx, -1)
	if t := subject.topic; err == ErrNoSchema && !t.foreign && valueOr(t.Applied.SchemaAutoUpdate, true) {
		if _, err = subject.Add(ctx, schema); schemas.CodeOf(err) != schemas.Forbidden {
			return err
		}
	}
	if level := strategies[subject.Strategy]; level == schemas.BackwardTransitive || level == schemas.FullTransitive {
		subject.Strategy = "BACKWARD_TRANSITIVE"
	} else if level != schemas.None {
		subject.Strategy = "BACKWARD"
	}
	return subject.Check(ctx, schema)
}

// Schema returns a version of a topic's schema, or with -1 the latest. ErrNoSchema.
func (s *Service) Schema(ctx context.Context, b api.Broker, n Name, version int64) (*Schema, int64, error) {
	subject, err := s.Subject(ctx, b, n)
	if err != nil {
		return nil, -1, err
	}
	v, err := subject.Get(ctx, version)
	return v.Schema, v.Number, err
}
