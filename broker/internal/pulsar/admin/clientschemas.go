package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

var (
	errNoAutoUpdate   = fmt.Errorf("%w: the namespace does not let clients register schemas", ErrIncompatible)
	errMayNotRegister = errors.New("the user may not register schemas")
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
	if version, err := subject.findEqual(ctx, schema); err != ErrNoSchema {
		return version, err
	}
	if !valueOr(policies.SchemaAutoUpdate, true) {
		return -1, errNoAutoUpdate
	}
	return subject.Add(ctx, schema)
}

// CheckSchema admits a consumer's schema. It becomes the first version of an unused Pulsar topic, if the consumer
// may register it. If the consumer may not, unregistered is true.
func (s *Service) CheckSchema(
	ctx context.Context, b api.Broker, n Name, schema *Schema,
) (unregistered bool, _ error) {
	if schema.absent() {
		return false, nil
	}
	subject, err := s.Subject(ctx, b, n)
	if err != nil {
		return false, err
	}
	_, err = subject.Get(ctx, -1)
	if err == ErrNoSchema && !subject.topic.foreign {
		err := subject.adopt(ctx, schema)
		if errors.Is(err, ErrInvalidSchema) { // Pulsar admits such a consumer as one without a schema
			return false, nil
		}
		unregistered = err == errMayNotRegister
		if err != nil && !unregistered {
			return false, err
		}
	}
	switch subject.Strategy {
	case "ALWAYS_COMPATIBLE":
		return unregistered, nil
	case "FORWARD", "FORWARD_TRANSITIVE", "FULL", frozen:
		subject.Strategy = "BACKWARD"
	}
	if err := schema.checkBounds(); err != nil {
		return false, err
	}
	return unregistered, subject.compare(ctx, schema) // Pulsar does not validate a consumer's schema
}

// adopt makes a consumer's schema the first version, unless the topic is already in use without a schema.
func (s *Subject) adopt(ctx context.Context, schema *Schema) error {
	stats, err := pulsar.Describe(ctx, s.topic.ns.broker, s.topic.TopicPartition)
	if err != nil {
		return err
	}
	// A client registers its schema before it appears in the statistics, so this call must follow the other.
	switch _, err := s.Get(ctx, -1); {
	case err != ErrNoSchema:
		return err
	case usedWithoutSchema(stats):
		return fmt.Errorf("%w: the topic has messages, producers or consumers without a schema", ErrIncompatible)
	case !valueOr(s.topic.Applied.SchemaAutoUpdate, true):
		return errNoAutoUpdate
	}
	if _, err := s.Add(ctx, schema); schemas.CodeOf(err) != schemas.Forbidden {
		return err
	}
	return errMayNotRegister
}

func usedWithoutSchema(stats pulsar.Stats) bool {
	for _, s := range stats.Subscriptions {
		if slices.ContainsFunc(s.Consumers, func(c pulsar.ConsumerStats) bool { return !c.AnySchema }) {
			return true
		}
	}
	return stats.End > stats.Start || len(stats.Producers) > 0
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
