package recordschemas

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/payloads"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

const (
	// loadedMax and loadedBytesMax bound the schemas that a request keeps. One schema may be larger.
	loadedMax      = 256
	loadedBytesMax = 16 << 20
	// missesMax is the number of unknown schemas in one read from which a list of all schemas answers for the rest. Any
	// binary value that begins with a zero looks like a schema ID.
	missesMax = 16
	// missingMax bounds the unknown schemas that are remembered.
	missingMax = 4096
)

// ref is a version of a subject, or else an ID.
type ref struct {
	id      schemaid.ID
	subject string
	version int32
}

func (r ref) String() string {
	if r.subject == "" {
		return "schema " + r.id.String()
	}
	return fmt.Sprintf("version %d of the subject %q", r.version, r.subject)
}

func (r ref) notFound() error { return undecodable{fmt.Errorf("the registry does not have %s", r)} }

// current has the answers that hold until the next read of the log.
type current struct {
	reads   int64
	missing map[ref]bool
	// existing has every schema of the tenant, in any context. It is nil unless listed is set and the list has fitted
	// into a reply.
	existing map[ref]bool
	listed   bool

	latestSchema *loaded // that of latest

	latest     typed.Decoder
	revisions  *[]ref
	keysListed bool
	// foreignKeys is the result of latestForeignKeys.
	foreignKeys *ref
}

// isAbsent tells a registry that lacks a schema from one that has not answered.
func isAbsent(err error) bool {
	return slices.Contains([]schemas.Code{schemas.SchemaNotFound, schemas.SubjectNotFound, schemas.VersionNotFound,
		schemas.InvalidSubject, schemas.InvalidVersion}, schemas.CodeOf(err))
}

// load also finds soft-deleted schemas.
func (r *Resolver) load(ctx context.Context, of ref) (*loaded, error) {
	if s := r.loaded[of]; s != nil {
		return s, nil
	}
	ctx = tenancy.WithKey(ctx, r.tenant)
	c := &r.current
	if len(c.missing) >= missesMax && !c.listed {
		if err := r.listExisting(ctx); err != nil {
			return nil, err
		}
	}
	if c.missing[of] || c.existing != nil && !c.existing[of] {
		return nil, of.notFound()
	}
	s, err := r.fetch(ctx, of)
	if isAbsent(err) {
		if c.missing == nil || len(c.missing) == missingMax {
			c.missing = map[ref]bool{}
		}
		c.missing[of] = true
		return nil, of.notFound()
	}
	if err != nil {
		return nil, fmt.Errorf("looking up %s: %w", of, err)
	}
	r.keep(s)
	return s, nil
}

func (r *Resolver) fetch(ctx context.Context, of ref) (*loaded, error) {
	s := &loaded{ref: of, annotated: r.cfg.Columns, latest: r.cfg.Mode == settings.Latest, debezium: r.cfg.Debezium}
	req := schemas.IDRequest{ID: of.id.Number, GUID: schemas.GUID(of.id.GUID), Scope: r.ownSubject}
	var version schemas.Version
	if of.subject != "" {
		v, err := r.cfg.Registry.GetSchemaVersion(ctx,
			schemas.VersionRequest{Subject: of.subject, Version: of.version, Deleted: true})
		if err != nil {
			return nil, err
		}
		req, version = schemas.IDRequest{ID: v.ID, Subject: of.subject}, v
		s.createdMs = v.CreatedMs
	}
	parsed, err := payloads.Load(ctx, r.cfg.Registry, req)
	if errors.Is(err, schema.ErrInvalid) {
		s.unusable = undecodable{fmt.Errorf("%s: %w", of, err)}
	} else if err != nil {
		return nil, err
	}
	s.parsed, s.pulsar = parsed, newPulsarVersion(&version, parsed, s.annotated)
	if s.annotated && parsed != nil && parsed.Type() == schema.Protobuf {
		s.reused = r.reusedNumbers(ctx, s, req)
	}
	return s, nil
}

// keep makes room by dropping schemas at random.
func (r *Resolver) keep(s *loaded) {
	r.loadedBytes += s.bytes()
	for key, other := range r.loaded {
		if len(r.loaded) < loadedMax && r.loadedBytes <= loadedBytesMax {
			break
		}
		r.loadedBytes -= other.bytes()
		delete(r.loaded, key)
	}
	r.loaded[s.ref] = s
}

func (s *loaded) bytes() (n int) {
	if s.parsed != nil {
		n += s.parsed.MemoryBytes()
	}
	if s.pulsar != nil {
		n += s.pulsar.bytes
	}
	return n
}

func (r *Resolver) listExisting(ctx context.Context) error {
	versions, err := r.cfg.Registry.ListSchemas(ctx, schemas.ListRequest{Select: subjectname.Any, Deleted: true})
	if err != nil && schemas.CodeOf(err) != schemas.TooLarge {
		return fmt.Errorf("listing the schemas: %w", err)
	}
	r.current.listed = true
	if err != nil {
		return nil
	}
	existing := make(map[ref]bool, 3*len(versions))
	for _, v := range versions {
		existing[ref{id: schemaid.ID{Number: v.ID}}] = true
		existing[ref{id: schemaid.ID{GUID: schemaid.GUID(v.GUID), HasGUID: true}}] = true
		existing[ref{subject: v.Subject, version: v.Version}] = true
	}
	r.current.existing = existing
	return nil
}

// latestVersion follows the subject's alias.
func (r *Resolver) latestVersion(ctx context.Context, subject string) (ref, error) {
	ctx = tenancy.WithKey(ctx, r.tenant)
	resolved, err := r.cfg.Registry.ResolveSubject(ctx, schemas.ResolveRequest{Name: subject, FollowAlias: true})
	if err != nil {
		return ref{}, err
	}
	v, err := r.cfg.Registry.GetSchemaVersion(ctx,
		schemas.VersionRequest{Subject: resolved.Subject, Version: schemas.Latest})
	return ref{subject: resolved.Subject, version: v.Version}, err
}

// topicRevisions returns the revisions of the topic's Pub/Sub schema, newest first. Those that the topic accepts now
// come before the others, which it may have accepted when a record was written.
func (r *Resolver) topicRevisions(ctx context.Context) ([]ref, error) {
	if r.current.revisions != nil {
		return *r.current.revisions, nil
	}
	set := r.cfg.Settings
	subject := payloads.Subject(set[api.PubSubSchema])
	var versions []schemas.Version
	var err error
	if subject != "" { // an empty one would select all subjects
		versions, err = r.cfg.Registry.ListSchemas(tenancy.WithKey(ctx, r.tenant),
			schemas.ListRequest{Subject: subject, Deleted: true})
	}
	if err != nil && !isAbsent(err) {
		return nil, fmt.Errorf("listing the revisions of schema %s: %w", set[api.PubSubSchema], err)
	}
	var accepted, others []ref
	first, last := set[api.PubSubFirstRevision], set[api.PubSubLastRevision]
	for _, v := range slices.Backward(versions) {
		id := payloads.RevisionID(v.Version)
		inRange := id >= first && (last == "" || id <= last)
		if inRange && !v.Deleted {
			accepted = append(accepted, ref{subject: subject, version: v.Version})
		} else {
			others = append(others, ref{subject: subject, version: v.Version})
		}
	}
	all := slices.Concat(accepted, others)
	all = all[:min(len(all), 2*payloads.MaxRevisions)]
	r.current.revisions = &all
	return all, nil
}
