// Package store implements the schema registry as a service on the one partition of schemas.Topic.
//
// Every broker has a Registry, which forwards requests to the partition's leader. The leader parses and checks a
// schema, and proposes the resulting records with the revision that it checked. Replicas only store those records.
package store

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
)

var partitionName = api.TopicPartition{Topic: schemas.Topic}

var errAbsent error = api.Errorf(api.CodeCoordinatorNotAvailable, "the schema registry is being created: try again")

// Config has the parts of the broker that a Registry uses.
type Config struct {
	// Create creates schemas.Topic.
	Create func(context.Context) error
	Now    func() time.Time
	// ParsedBytes is the memory for parsed schemas. Default 256 MiB.
	ParsedBytes int64
}

// Registry is one broker's access to the schema registry. It implements schemas.Registry, schemas.Resolver and
// schemas.Exporter, and checks no ACLs.
type Registry struct {
	route *route.Router
	cfg   Config
	host  host
	cache cache
}

// New returns a Registry that answers other brokers. Its cache needs Run.
func New(router *route.Router, cfg Config) *Registry {
	r := &Registry{route: router, cfg: cfg,
		host:  host{metadata: router.Metadata.Latest, current: router.UpToDate, now: cfg.Now, parser: newParser()},
		cache: cache{subjects: map[subjectKey]*Subject{}, missed: make(chan struct{}, 1)}}
	r.host.logger = router.Logger
	r.host.parser.warning = pool.NewWarning(router.Logger, parsedPool)
	if cfg.ParsedBytes > 0 {
		r.host.parser.maxBytes = int(cfg.ParsedBytes)
	}
	for _, c := range allCalls {
		c.handle(r)
	}
	return r
}

// partition returns nil until the registry exists.
func (r *Registry) partition() *metadata.Partition {
	if t := r.route.Metadata.Latest().Topic(schemas.Topic); t != nil && t.Internal {
		return t.Partitions[0]
	}
	return nil
}

// absent returns the leader of an empty registry that cannot store anything.
func (r *Registry) absent() *leader {
	return &leader{host: r.host, machine: newMachine(),
		propose: func(context.Context, []byte) (any, error) { return nil, errAbsent }}
}

func (r *Registry) create(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	level, err := r.route.Level(feature.Schemas, api.CodeCoordinatorNotAvailable)
	switch t := r.route.Metadata.Latest().Topic(schemas.Topic); {
	case err != nil:
		return err
	case level < feature.Schemas:
		return schemas.NotPermitted.Errorf("schemas need feature level %d and the cluster has %d: upgrade all brokers first",
			feature.Schemas, level)
	case t != nil && !t.Internal:
		return schemas.NotPermitted.Errorf("the schema registry needs the topic name %s: delete that topic", t.Name)
	}
	if err := r.cfg.Create(ctx); err != nil && api.CodeOf(err) != api.CodeTopicAlreadyExists {
		return api.Errorf(api.CodeCoordinatorNotAvailable, "creating %s: %w", schemas.Topic, err)
	}
	return nil
}

// replica is the registry on one replica. It implements service.Service.
type replica struct {
	*service.Leadership[leader]
	machine *machine
}

func (s *replica) Machine() service.Machine { return s.machine }
func (s *replica) TopicsChanged()           {}

// NewService returns the service of the registry's partition.
func (r *Registry) NewService(h *replicas.Replica) service.Service {
	m := newMachine()
	return &replica{service.NewLeadership(h, func(t *service.Term) (*leader, func()) {
		l := &leader{host: r.host, machine: m, propose: h.Propose, confirm: func(ctx context.Context) error {
			if open := h.Open(); open != nil {
				return r.route.Confirm(ctx, open, t.Number())
			}
			return t.Ended()
		}}
		t.Go(func() {
			for wake.Pause(t.Context(), time.Second) {
				_ = l.dropDeletedTenants(t.Context()) // the next round retries
			}
		})
		return l, func() {}
	}), m}
}

// StoredUsage describes the stored subjects and schemas of all tenants. Only the registry's leader reports any.
func (r *Registry) StoredUsage() pool.Usage {
	usage := pool.Usage{Name: "stored_schemas", Limit: maxDefaultBytes + maxTenantsBytes}
	h, err := r.route.LedHereNow(partitionName)
	if err != nil {
		return usage
	}
	if led, ok := h.Service().(*replica); ok {
		led.machine.Peek(func(s *state) {
			for _, sp := range s.spaces {
				usage.Used += int64(sp.bytes)
			}
		})
	}
	return usage
}

// confirmedLeader returns this broker's leader, whose state has every change that returned before the call.
func (r *Registry) confirmedLeader(ctx context.Context) (*leader, error) {
	h, err := r.route.LedHereNow(partitionName)
	if err != nil {
		return nil, err
	}
	s, ok := h.Service().(*replica)
	if !ok {
		return nil, errAbsent
	}
	l, err := s.Current()
	if err != nil {
		return nil, err
	}
	return l, l.confirm(ctx)
}
