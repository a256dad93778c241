package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Errors about schemas. A retry does not help.
var (
	ErrIncompatible  = errors.New("incompatible schema")
	ErrInvalidSchema = fmt.Errorf("%w: invalid definition", ErrIncompatible)
	ErrNoSchema      = errors.New("schema not found")
)

const (
	defaultStrategy = "FULL"
	frozen          = "ALWAYS_INCOMPATIBLE"
)

var strategies = map[string]schemas.Level{
	"ALWAYS_COMPATIBLE": schemas.None, frozen: schemas.Full,
	"BACKWARD": schemas.Backward, "BACKWARD_TRANSITIVE": schemas.BackwardTransitive,
	"FORWARD": schemas.Forward, "FORWARD_TRANSITIVE": schemas.ForwardTransitive,
	"FULL": schemas.Full, "FULL_TRANSITIVE": schemas.FullTransitive,
}

// IsStrategy reports whether a name is that of a schema compatibility strategy.
func IsStrategy(name string) bool { return strategies[name] != "" }

// Subject has the schemas of a topic, as the registry's subject TOPIC-value.
type Subject struct {
	Strategy string

	topic    *Topic
	registry schemas.Registry
	name     string
}

// Version is a registered schema. Pulsar counts versions from 0, and the registry from 1.
type Version struct {
	*Schema
	Number, CreatedMs int64
}

// Subject returns the subject of a topic, which need not exist.
func (s *Service) Subject(ctx context.Context, b api.Broker, n Name) (*Subject, error) {
	ns, err := s.Namespace(ctx, b, n.Tenant, n.Namespace)
	if err != nil {
		return nil, err
	}
	t, err := ns.find(n)
	if Missing(err) {
		t = Topic{Name: n, Applied: ns.Policies, ns: ns}
	} else if err != nil {
		return nil, err
	}
	return t.subject(), nil
}

func (t *Topic) subject() *Subject {
	n := t.Name
	n.NonPersistent = false // as in Pulsar, the name of a schema has no domain
	return &Subject{valueOr(t.Applied.Compatibility, defaultStrategy), t, schemas.Client(t.ns.broker),
		t.ns.topic(n) + "-value"}
}

func (s *Subject) scoped(ctx context.Context) context.Context {
	return tenancy.WithKey(ctx, s.topic.ns.key)
}

func (s *Subject) version(v *schemas.Version) Version {
	return Version{schemaOf(s.topic.Name.Local, v), int64(v.Version) - 1, v.CreatedMs}
}

func schemaError(err error) error {
	switch schemas.CodeOf(err) {
	case schemas.SubjectNotFound, schemas.VersionNotFound, schemas.SchemaNotFound, schemas.SubjectSoftDeleted:
		return ErrNoSchema
	case schemas.Incompatible:
		return fmt.Errorf("%w: %v", ErrIncompatible, err)
	case schemas.InvalidSchema, schemas.TooLarge:
		return fmt.Errorf("%w: %v", ErrInvalidSchema, err)
	}
	return err
}

// Get returns a version, or with -1 the latest. A deleted version stays readable by number, because messages name it.
func (s *Subject) Get(ctx context.Context, number int64) (Version, error) {
	req := schemas.VersionRequest{Subject: s.name, Version: schemas.Latest}
	if number >= math.MaxInt32 {
		return Version{}, ErrNoSchema
	} else if number >= 0 {
		req.Version, req.Deleted = int32(number)+1, true
	}
	v, err := s.registry.GetSchemaVersion(s.scoped(ctx), req)
	return s.version(&v), schemaError(err)
}

// List returns the live versions, or only the latest. There may be none.
func (s *Subject) List(ctx context.Context, all bool) (versions []Version, _ error) {
	list, err := s.registry.ListSchemas(s.scoped(ctx),
		schemas.ListRequest{Subject: s.name, WithText: true, LatestOnly: !all})
	if err != nil && schemaError(err) != ErrNoSchema {
		return nil, err
	}
	for i := range list {
		versions = append(versions, s.version(&list[i]))
	}
	return versions, nil
}

// parsing calls f, which parses definitions, when fewer than parsingMax other calls run.
func (s *Subject) parsing(ctx context.Context, f func() error) error {
	running := s.topic.ns.service.parsing
	select {
	case running <- struct{}{}:
		defer func() { <-running }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Find returns the version that has a schema with the same text, apart from its formatting. A stored version need not
// be valid, because earlier releases admit more. ErrNoSchema means that the schema is valid.
func (s *Subject) Find(ctx context.Context, schema *Schema) (int64, error) {
	if err := schema.checkBounds(); err != nil {
		return -1, err
	}
	forms, _ := schema.registered()
	for _, form := range forms {
		v, err := s.registry.LookupSchema(s.scoped(ctx), schemas.LookupRequest{Subject: s.name, Schema: form})
		if found := s.version(&v); err == nil && found.Type == schema.Type {
			return found.Number, nil
		}
		if err != nil && schemaError(err) != ErrNoSchema && schemas.CodeOf(err) != schemas.InvalidSchema {
			return -1, schemaError(err)
		}
	}
	return -1, cmp.Or(s.parsing(ctx, schema.validate), ErrNoSchema)
}

// findEqual is like Find, but also accepts a version that differs only in what avro.Equal ignores.
func (s *Subject) findEqual(ctx context.Context, schema *Schema) (int64, error) {
	number, err := s.Find(ctx, schema)
	if err != ErrNoSchema || !schema.avro() {
		return number, err
	}
	versions, err := s.List(ctx, true)
	if err != nil {
		return -1, err
	}
	err = s.parsing(ctx, func() error {
		same := schema.sameAs()
		for _, v := range versions {
			if ctx.Err() == nil && same(v.Schema) {
				number = v.Number
				return nil
			}
		}
		return cmp.Or(ctx.Err(), ErrNoSchema)
	})
	return number, err
}

// Check returns ErrIncompatible unless the strategy admits a new version.
func (s *Subject) Check(ctx context.Context, schema *Schema) error {
	err := s.parsing(ctx, schema.validate)
	if errors.Is(err, ErrInvalidSchema) {
		_, err = s.Find(ctx, schema)
	}
	if err != nil || strategies[s.Strategy] == schemas.None {
		return err
	}
	return s.compare(ctx, schema)
}

// compare is Check without validation. It parses only the definitions that it has to compare.
func (s *Subject) compare(ctx context.Context, schema *Schema) error {
	direction, transitive := strings.CutSuffix(s.Strategy, "_TRANSITIVE")
	versions, err := s.List(ctx, transitive)
	if len(versions) > 0 && s.Strategy == frozen {
		return fmt.Errorf("%w: the strategy is %s", ErrIncompatible, frozen)
	}
	for _, old := range versions {
		if err = cmp.Or(err, ctx.Err()); err == nil && direction != "FORWARD" {
			err = s.parsing(ctx, func() error { return schema.reads(old.Schema) })
		}
		if err == nil && direction != "BACKWARD" {
			err = s.parsing(ctx, func() error { return old.reads(schema) })
		}
	}
	return err
}

// Add registers a schema unless the subject has it, and returns its version.
func (s *Subject) Add(ctx context.Context, schema *Schema) (int64, error) {
	// The registry does not know Pulsar's types. So the check is made here, and the registration names the next version
	// number, which fails if another client has registered something since.
	next, err := s.nextVersion(ctx)
	for err == nil {
		number, refusal := s.addAs(ctx, schema, next)
		if refusal == nil {
			return number, nil
		}
		tried := next
		if next, err = s.nextVersion(ctx); next == tried {
			err = refusal
		}
	}
	return -1, err
}

func (s *Subject) nextVersion(ctx context.Context) (int32, error) {
	v, err := s.registry.GetSchemaVersion(s.scoped(ctx),
		schemas.VersionRequest{Subject: s.name, Version: schemas.Latest, Deleted: true})
	if schemaError(err) == ErrNoSchema {
		return 1, nil
	}
	return v.Version + 1, err
}

func (s *Subject) addAs(ctx context.Context, schema *Schema, version int32) (int64, error) {
	if number, err := s.findEqual(ctx, schema); err != ErrNoSchema {
		return number, err
	}
	if err := s.Check(ctx, schema); err != nil {
		return -1, err
	}
	req := schemas.RegisterRequest{Subject: s.name, Version: version, Level: schemas.None, Repeat: true, AllowOpaque: true}
	forms, properties := schema.registered()
	req.Schema, req.Properties = forms[0], properties
	if s.topic.foreign && schema.avro() {
		req.Level = "" // a topic of another protocol also keeps the registry's level
	}
	v, err := s.registry.RegisterSchema(s.scoped(ctx), req)
	if schemas.CodeOf(err) == schemas.InvalidSchema && len(forms) > 1 {
		req.Schema = forms[1]
		v, err = s.registry.RegisterSchema(s.scoped(ctx), req)
	}
	return int64(v.Version) - 1, schemaError(err)
}

// Delete deletes all versions, and returns the number of the last.
func (s *Subject) Delete(ctx context.Context, permanent bool) (int64, error) {
	deleted, err := s.registry.DeleteSchemas(s.scoped(ctx),
		schemas.DeleteRequest{Subject: s.name, Permanent: permanent, Force: permanent})
	if len(deleted) == 0 {
		return -1, schemaError(err)
	}
	return int64(deleted[len(deleted)-1]) - 1, nil
}
