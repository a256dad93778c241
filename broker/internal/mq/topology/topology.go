// Package topology implements mq.Topology and mq.Directory on a broker's copy of the registry.
//
// A change checks its request against the current copy and submits one command. If the registry has changed in between,
// the command is a conflict and the change starts again.
package topology

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// Config is what a Topology needs. All fields are required.
type Config struct {
	// CreateRegistry creates mq.RegistryTopic.
	CreateRegistry func(context.Context) error
	Topics         Topics
	Subscriptions  Subscriptions
	// TopicSettings are the settings of a new durable queue's topic.
	TopicSettings map[string]string
	// Homes hears of changed queues while the copy is locked. It is not called before Start.
	Homes mq.Homes
	// MissedTTL precedes Homes.QueueChanged for a durable queue that may have had a longer message TTL, of which Homes
	// has not heard. longest is the bound on that TTL, or mq.Unlimited.
	MissedTTL func(q *mq.Queue, longest time.Duration)
	// MemoryLimit is the memory of the whole broker in bytes, or 0.
	MemoryLimit int64
	// Total is what the pools draw on. It may be nil.
	Total *pool.Total
	// Presence returns the evidence that a broker is running. Reach also needs that this one can connect to it.
	Presence, Reach presence.Func
}

// Topics creates and deletes the topics of durable queues. Package topics describes the methods.
type Topics interface {
	StartTopic(context.Context, api.CreateTopicRequest) error
	AwaitElections(ctx context.Context, topic string)
	DeleteTopic(context.Context, api.DeleteTopicRequest) error
}

// Topology is one broker's view of virtual hosts, exchanges, queues, bindings and connections.
type Topology struct {
	localClaim *pool.Claim // for local

	route    *route.Router
	cfg      Config
	registry *registry.Follower
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	sweeps   chan struct{} // wakes the sweeper
	topicOf  func(name string) *metadata.Topic

	queuesChanged wake.Notifier // a queue of the registry has been put or dropped

	localFull, registryFull *pool.Warning
	accounts                *accounts
	pacers                  pacers
	usage                   usage

	tenantRevision atomic.Uint64 // of the tenants whose default virtual hosts are in the copy

	backlogMu   sync.Mutex // is never held together with mu
	backlogs    map[tenancy.Key]*backlog
	lateTenants atomic.Int32 // the number of late backlogs

	mu          sync.RWMutex
	vhosts      map[string]*vhost
	rematching  map[string]bool // virtual hosts whose policies an update is changing
	implicit    map[string]bool // tenants' default virtual hosts that are not in the registry
	exchanges   map[mq.Name]*exchange
	bindings    map[mq.Name]map[registry.Key]*binding // by source
	parameters  map[registry.Key]string
	queues      map[mq.Name]queue
	byTopic     map[string]*mq.Queue // durable queues, by the name of their topic or subscription
	unannounced []*mq.Queue
	local       mq.Shares // of the queues that are not in the registry
	registered  mq.Shares // of the registry, by the exclusive queues of this broker and their bindings
	charges     map[registry.Key]charge
	connections map[mq.Owner]*connection
	checks      map[registry.Key][]lastingCheck // by temporary queue, or binding of one
	serial      uint64
	orphans     map[mq.Name]*mq.Queue // exclusive queues of this broker whose connection has closed
}

var (
	_ mq.Topology  = (*Topology)(nil)
	_ mq.Directory = (*Topology)(nil)
)

// New returns a Topology, which must be closed.
func New(r *route.Router, cfg Config) *Topology {
	t := &Topology{
		route: r, cfg: cfg, sweeps: make(chan struct{}, 1), vhosts: map[string]*vhost{},
		exchanges: map[mq.Name]*exchange{}, bindings: map[mq.Name]map[registry.Key]*binding{},
		queues: map[mq.Name]queue{}, byTopic: map[string]*mq.Queue{}, connections: map[mq.Owner]*connection{},
		orphans: map[mq.Name]*mq.Queue{}, implicit: map[string]bool{}, checks: map[registry.Key][]lastingCheck{},
		charges: map[registry.Key]charge{}, localFull: pool.NewWarning(r.Logger, localPool),
		registryFull: pool.NewWarning(r.Logger, registryPool), backlogs: map[tenancy.Key]*backlog{},
		rematching: map[string]bool{}, accounts: newAccounts(cfg.MemoryLimit, pool.NewWarning(r.Logger, statePool)),
		parameters: map[registry.Key]string{}, usage: usage{counts: map[limitKey]int64{}},
	}
	t.accounts.claim = cfg.Total.Join(pool.State, func() int64 { return t.accounts.usage().Used })
	t.localClaim = cfg.Total.Join(pool.State, t.localUsed)
	t.topicOf = func(name string) *metadata.Topic { return r.Metadata.Latest().Topic(name) }
	t.ctx, t.cancel = context.WithCancel(r.Context)
	t.registry = registry.NewFollower(r, registry.Config{
		Create: cfg.CreateRegistry, Apply: t.apply, Lost: t.leaseLost, Decoded: decodedBytes,
		Presence: cfg.Presence, Reach: cfg.Reach,
	})
	t.putVHost(mq.VHost{Name: mq.DefaultVHost})
	return t
}

// Start begins to answer peer calls and to follow the registry.
func (t *Topology) Start() {
	t.handleCalls()
	t.registry.Start()
	t.wg.Go(t.sweep)
	t.wg.Go(t.reviewChecks)
}

// Close ends this broker's lease.
func (t *Topology) Close() {
	t.cancel()
	t.registry.Close()
	t.wg.Wait()
}

// Alive implements mq.Directory.
func (t *Topology) Alive(o mq.Owner) bool { return t.registry.Alive(o) }

// Leased implements mq.Directory.
func (t *Topology) Leased(id api.BrokerID) bool { return t.registry.Leased(id) }

// Lingers reports whether a broker may still have clients although its lease has ended.
func (t *Topology) Lingers(id api.BrokerID) bool { return t.registry.Lingers(id) }

var errConflict = api.Errorf(api.CodeCoordinatorNotAvailable, "the request conflicts with concurrent changes")

// attempt calls try with a current copy, and again after a retriable error. It leaves a longer wait for disk space to
// its caller.
func (t *Topology) attempt(ctx context.Context, vhost string, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, registry.RequestTimeout)
	defer cancel()
	began := time.Now()
	for pauses := wake.NewBackoff(time.Millisecond, 100*time.Millisecond); ; {
		err := t.current(ctx, vhost)
		if err == nil {
			err = try(ctx)
		}
		e, ok := errors.AsType[*api.Error](err)
		if ok && e.Code == api.CodeStorageFull && time.Since(began) >= mq.FullDiskWait {
			return err
		}
		if !ok || !e.Code.Retriable() || t.route.Stopping() || !wake.Pause(ctx, pauses.NextBackOff()) {
			return err
		}
	}
}

// submit executes a client's command. A switchover that begins meanwhile may not copy the change, so the client is then
// told of a failure.
func (t *Topology) submit(ctx context.Context, verb registry.Verb, e registry.Entry) error {
	if err := t.checkSwitchover(e); err != nil {
		return err
	}
	if err := t.execute(ctx, verb, e); err != nil {
		return err
	}
	return t.checkSwitchover(e)
}

func (t *Topology) execute(ctx context.Context, verb registry.Verb, e registry.Entry) error {
	if verb == registry.Create || verb == registry.Put {
		if err := t.admit(ctx, e); err != nil {
			return err
		}
	}
	mq.ReportChange(ctx)
	outcome, err := t.registry.Submit(ctx, verb, e)
	if err == nil {
		err = t.awaitChanges(ctx, tenancy.Of(e.VHost))
	}
	switch {
	case err != nil:
		return err
	case outcome == registry.Conflict:
		return errConflict
	case outcome == registry.InUse:
		return mq.Refuse(mq.PreconditionFailed, "%s in use", subject{"exchange", nameOf(e.Key)})
	case outcome == registry.Full:
		return t.refuseDefinition(mq.Holder{Tenant: tenancy.Of(e.VHost)}, errFull)
	}
	return nil
}

var errFull = mq.Refuse(mq.PreconditionFailed,
	"the cluster has reached a limit: %d exchanges, queues and bindings, %d MiB of definitions, %d vhosts or %d policies",
	registry.MaxEntries, registry.MaxBytes>>20, registry.MaxVHosts, registry.MaxPolicies)

// subject names an object in an error.
type subject struct {
	kind string
	name mq.Name
}

func (s subject) String() string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", s.kind, s.name.Name, s.name.VHost)
}

func notFound(kind string, n mq.Name) error { return mq.Refuse(mq.NotFound, "no %s", subject{kind, n}) }

func noVHost(name string) error { return mq.Refuse(mq.NotFound, "vhost %s not found", name) }

// get reads one of t's maps.
func get[K comparable, V any](t *Topology, m map[K]V, key K) V {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return m[key]
}
