package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/schema"
)

const (
	// pollEvery is how often a broker with cached subjects asks whether the registry has changed.
	pollEvery = 500 * time.Millisecond
	// refreshPause separates a broker's calls, however many lookups miss.
	refreshPause = 10 * time.Millisecond
	// maxCachedSubjects also limits the subjects that wait for a refresh.
	maxCachedSubjects = 20_000
	// subjectsPerCall keeps replies small.
	subjectsPerCall = 1000
)

// Subject is an immutable copy of a subject's live versions.
type Subject struct {
	Versions []*Entry // ascending

	target string // the subject that its alias leads to, or empty
	digest fingerprint
	byID   map[int32]*Entry
	byGUID map[schemas.GUID]*Entry
}

// ByID returns the latest version with an ID, or nil. s may be nil.
func (s *Subject) ByID(id int32) *Entry {
	if s == nil {
		return nil
	}
	return s.byID[id]
}

// ByGUID returns the latest version with a GUID, or nil. s may be nil.
func (s *Subject) ByGUID(guid schemas.GUID) *Entry {
	if s == nil {
		return nil
	}
	return s.byGUID[guid]
}

// Entry is a version whose Schema has only its Type.
type Entry struct {
	schemas.Version

	tenant      tenancy.Key
	idContext   string
	fingerprint fingerprint
	parser      *parser
}

// Parsed returns the schema, or nil if Registry.Parse must load it. It neither waits nor allocates.
func (e *Entry) Parsed() *schema.Schema { return e.parser.cached(e.fingerprint) }

// Parse loads the schema of an entry. The broker keeps it while there is room.
func (r *Registry) Parse(ctx context.Context, e *Entry) (*schema.Schema, error) {
	if s := e.Parsed(); s != nil {
		return s, nil
	}
	found, err := r.GetSchema(tenancy.WithKey(ctx, e.tenant),
		schemas.IDRequest{ID: e.ID, Scope: e.idContext, WithDependencies: true})
	if err != nil {
		return nil, err
	}
	return e.parser.parse(ctx, e.fingerprint, found.Schema, found.Dependencies)
}

type subjectKey struct {
	Tenant tenancy.Key
	Name   string
}

// cache has the subjects that this broker validates records against. Only Registry.Run changes subjects.
type cache struct {
	missed chan struct{}

	mu       sync.RWMutex
	subjects map[subjectKey]*Subject
	next     *misses
}

// misses are the subjects that wait for the same refresh. The results are set when done is closed.
type misses struct {
	subjects map[subjectKey]*Subject
	err      error
	done     chan struct{}
}

// Cached returns a subject, or nil if it needs Refresh. It neither waits nor allocates. The copy is about pollEvery
// old at most, unless the registry is unavailable.
func (r *Registry) Cached(tenant tenancy.Key, subject string) *Subject {
	r.cache.mu.RLock()
	defer r.cache.mu.RUnlock()
	return r.cache.subjects[subjectKey{tenant, subject}]
}

// Refresh returns a subject with every change that returned before the call. An unknown subject has no versions.
func (r *Registry) Refresh(ctx context.Context, tenant tenancy.Key, subject string) (*Subject, error) {
	if checkSubject(subject) != nil {
		return &Subject{}, nil
	}
	key := subjectKey{tenant, subject}
	m := r.cache.miss(key)
	if m == nil {
		return nil, api.Errorf(api.CodeThrottled, "too many lookups wait for the schema registry")
	}
	select {
	case <-m.done:
		return m.subjects[key], m.err
	case <-ctx.Done():
		return nil, service.TimedOut(ctx)
	case <-r.route.Context.Done():
		return nil, api.Errorf(api.CodeShuttingDown, "the broker is shutting down")
	}
}

// CachedTarget is like Cached, but follows the subject's alias.
func (r *Registry) CachedTarget(tenant tenancy.Key, subject string) *Subject {
	s := r.Cached(tenant, subject)
	if s == nil || s.target == "" {
		return s
	}
	return r.Cached(tenant, s.target)
}

// RefreshTarget is like Refresh, but follows the subject's alias.
func (r *Registry) RefreshTarget(ctx context.Context, tenant tenancy.Key, subject string) (*Subject, error) {
	s, err := r.Refresh(ctx, tenant, subject)
	if err != nil || s.target == "" {
		return s, err
	}
	return r.Refresh(ctx, tenant, s.target)
}

func (c *cache) miss(key subjectKey) *misses {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = &misses{subjects: map[subjectKey]*Subject{}, err: errStale, done: make(chan struct{})}
	}
	if len(c.next.subjects) >= maxCachedSubjects {
		return nil
	}
	c.next.subjects[key] = nil
	wake.Up(c.missed)
	return c.next
}

func (c *cache) takeMisses() (m *misses) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m, c.next = c.next, nil
	return m
}

func (c *cache) put(key subjectKey, s *Subject) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.subjects, key)
	for other := range c.subjects {
		if len(c.subjects) < maxCachedSubjects {
			break
		}
		delete(c.subjects, other)
	}
	c.subjects[key] = s
}

// Run keeps the cache current until ctx ends. It does nothing before the first Refresh.
func (r *Registry) Run(ctx context.Context) {
	var due <-chan time.Time
	for revision := uint64(0); wake.Pause(ctx, refreshPause); {
		if due == nil && len(r.cache.subjects) > 0 {
			due = time.After(pollEvery)
		}
		select {
		case <-ctx.Done():
		case <-r.cache.missed:
			r.loadMisses(ctx)
		case <-due:
			due = nil
			now, err := callRefresh.ask(ctx, r, nil)
			if err == nil && now.Revision != revision && r.load(ctx, maps.Clone(r.cache.subjects)) == nil {
				revision = now.Revision
			}
		}
	}
}

func (r *Registry) loadMisses(ctx context.Context) {
	if m := r.cache.takeMisses(); m != nil {
		defer close(m.done)
		m.err = r.load(ctx, m.subjects)
	}
}

// load sets the values of subjects, and caches them.
func (r *Registry) load(ctx context.Context, subjects map[subjectKey]*Subject) error {
	var all []subjectCopy
	for key := range subjects {
		subjects[key] = cmp.Or(r.Cached(key.Tenant, key.Name), &Subject{})
		all = append(all, subjectCopy{Key: key, Digest: subjects[key].digest[:]})
	}
	for known := range slices.Chunk(all, subjectsPerCall) {
		reply, err := callRefresh.ask(ctx, r, known)
		if err != nil {
			return err
		}
		for _, c := range reply.Changed {
			subjects[c.Key] = c.index(r.host.parser)
			r.cache.put(c.Key, subjects[c.Key])
		}
	}
	return nil
}

// subjectCopy is a Subject between brokers. A request has only the key and the digest.
type subjectCopy struct {
	Key               subjectKey
	Digest            []byte
	Versions          []versionCopy
	Target, IDContext string `json:",omitempty"`
}

type versionCopy struct {
	schemas.Version
	Fingerprint []byte
}

type refreshed struct {
	Revision uint64
	Changed  []subjectCopy
}

func (c subjectCopy) index(p *parser) *Subject {
	s := &Subject{target: c.Target, byID: map[int32]*Entry{}, byGUID: map[schemas.GUID]*Entry{}}
	copy(s.digest[:], c.Digest)
	for _, v := range c.Versions {
		e := &Entry{Version: v.Version, tenant: c.Key.Tenant, idContext: c.IDContext, parser: p}
		copy(e.fingerprint[:], v.Fingerprint)
		s.Versions, s.byID[e.ID], s.byGUID[e.GUID] = append(s.Versions, e), e, e
	}
	return s
}

// refresh returns the subjects whose digests have changed.
func (r *request) refresh(known []subjectCopy) (out refreshed, err error) {
	err = r.machine.Read(func(s *state) error {
		out.Revision = s.revision
		for _, c := range known {
			sub, records := s.space(c.Key.Tenant).subjects[c.Key.Name], &change{}
			live := sub.visible(false)
			for _, v := range live {
				records.putVersion("", *v)
				c.IDContext = v.def.context
			}
			if sub.config.Alias != "" {
				c.Target = schemas.AliasTarget(c.Key.Name, sub.config.Alias)
			}
			digest := sha256.Sum256(append(appendChange(nil, records), c.IDContext+c.Target...))
			if !bytes.Equal(digest[:], c.Digest) {
				c.Digest = digest[:]
				for _, v := range live {
					c.Versions = append(c.Versions, versionCopy{v.describe(c.Key.Name, false), v.def.fingerprint[:]})
				}
				out.Changed = append(out.Changed, c)
			}
		}
		return nil
	})
	return out, err
}
