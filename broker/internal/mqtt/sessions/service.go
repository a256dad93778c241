package sessions

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/bridge"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// requestTimeout limits a client's request with all its attempts.
	requestTimeout = 20 * time.Second
	retryPause     = 50 * time.Millisecond
	// Every saveInterval, positions are replicated if they have advanced by saveRecords without a delivery.
	saveInterval = 30 * time.Second
	saveRecords  = 10_000
	queuesBytes  = 128 << 20
	// subscriptionBytes applies without a memory limit.
	subscriptionBytes = 2 << 30
	// Under a memory limit, a broker has one query under way for each limitPerQuery of it. The reply can have a message
	// of the largest size, which is copied twice.
	queriesMin, queriesMax = 16, 64
	limitPerQuery          = 32 << 20
)

// Log is the broker's log, without interceptors.
type Log interface {
	api.Log
	AppendRecord(
		_ context.Context, _ api.TopicPartition, topicID []byte, _ record.Record, done func(api.AppendResult, error),
	) error
	Tail(context.Context, api.FetchRequest) ([]api.FetchResult, error)
	AppendAnywhere(context.Context, api.AppendRequest) (api.AppendResult, error)
	ListOffsetAnywhere(context.Context, api.TopicPartition, api.Position) (api.ListedOffset, error)
}

// Config has the parts of the broker that a Service uses.
type Config struct {
	Route *route.Router
	Log   Log
	// Create creates mqtt.StateTopic, or a tenant's mqtt.DefaultTopic.
	Create func(ctx context.Context, topic string) error
	// Believed is the clock for expiry. It follows no jump ahead, and is zero while a restore has paused expiry.
	Now, Believed func() time.Time
	MemoryLimit   int64 // of the broker; 0: none
	// Total is what the pools draw on. It may be nil.
	Total *pool.Total
	// AllowsWill applies the current ACLs to a will that is due. It may be nil.
	AllowsWill func(user, topic string) bool
	// RoutesWill reports whether a will may also go to a routing key of amq.topic.
	RoutesWill func(user, key string) bool
	Reachable  func(api.BrokerID) bool
	Presence   presence.Func // for the coordinator
	Reach      presence.Func // for the link
	Bridge     *bridge.Bridge
	Version    string // of the program
}

// Service implements mqtt.Operations on one broker. It runs nothing until it is used. Close ends its goroutines.
type Service struct {
	Config
	started  time.Time
	ctx      context.Context
	cancel   context.CancelFunc
	hubs     fanout.Config
	claim    *pool.Claim // for the stored sessions
	cached   atomic.Pointer[rules.Set]
	bases    sync.Map      // of partitions, by ID
	queries  chan struct{} // bounds the calls for bases and retained messages
	watch    sync.Once
	refusals atomic.Int64 // by full budgets

	spawning sync.RWMutex // orders spawn and Close
	wg       sync.WaitGroup

	mu     sync.Mutex
	link   *link
	spaces map[tenancy.Key]*space
}

// New returns a Service that answers other brokers.
func New(cfg Config) *Service {
	s := &Service{Config: cfg, queries: make(chan struct{}, queriesMax), spaces: map[tenancy.Key]*space{}}
	s.started = cfg.Now()
	s.ctx, s.cancel = context.WithCancel(cfg.Route.Context)
	s.hubs = fanout.Config{Context: s.ctx, Go: func(f func()) { s.spawn(f) }, Log: reader{s}, BudgetBytes: queuesBytes,
		Named: func(tenant tenancy.Key, filter string) rules.Sources { return s.Rules().NamedSources(tenant, filter) },
		Unreadable: func(source *rules.Source, err error) {
			s.Route.Logger.Warn("MQTT subscribers skip a batch", "topic", source.Topic, "error", err)
		}}
	s.hubs.SubscriptionBytes = subscriptionBytes
	if cfg.MemoryLimit > 0 {
		s.hubs.SubscriptionBytes = cfg.MemoryLimit / 8
		s.hubs.BudgetBytes = min(queuesBytes, cfg.MemoryLimit/16)
		s.queries = make(chan struct{}, min(max(cfg.MemoryLimit/limitPerQuery, queriesMin), queriesMax))
	}
	s.hubs.DrawOn(cfg.Total)
	s.claim = cfg.Total.Join(pool.State, func() int64 { return s.storedUsage().Used })
	s.handleCalls()
	return s
}

// spawn runs f in a goroutine, and again after a panic. It returns false if the service is closed.
func (s *Service) spawn(f func()) bool {
	s.spawning.RLock()
	defer s.spawning.RUnlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.wg.Go(func() {
		for s.Route.Contain("mqtt", f) != nil {
			if !wake.Pause(s.ctx, time.Second) {
				return
			}
		}
	})
	return true
}

// Flush waits until the commands so far are replicated, such as those of connections that a shutdown has closed.
func (s *Service) Flush(ctx context.Context) {
	if l, _ := s.parts(); l != nil {
		await(ctx, l.call(0, nil))
	}
}

// Close ends all sessions.
func (s *Service) Close() {
	defer s.wg.Wait()
	_, spaces := s.parts()
	s.cancel()
	for _, sp := range spaces {
		sp.close()
	}
	s.spawning.Lock()
	defer s.spawning.Unlock()
}

func (s *Service) parts() (*link, []*space) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.link, slices.Collect(maps.Values(s.spaces))
}

// AdmitMQTT implements mqtt.Operations.
func (*Service) AdmitMQTT(_ context.Context, t mqtt.Traffic) (mqtt.Traffic, error) { return t, nil }

// ordered reports whether the cluster has feature.MQTTOrder.
func (s *Service) ordered() bool { return s.Route.Metadata.Level() >= feature.MQTTOrder }

// setting returns a numeric setting of the cluster.
func (s *Service) setting(key string, standard int64) int64 {
	text, set := s.Route.Metadata.Latest().BrokerValue(api.NoBroker, key)
	if !set {
		return standard
	}
	n, _ := strconv.ParseInt(text, 10, 64) // BrokerValue has checked it
	return n
}

// Rules returns the rules of this broker's metadata.
func (s *Service) Rules() *rules.Set {
	set, cluster := s.cached.Load(), s.Route.Metadata.Latest()
	if set == nil || set.Metadata != cluster {
		set = rules.New(cluster)
		s.cached.Store(set)
	}
	return set
}

// currentRules returns rules with every change that was committed before the call.
func (s *Service) currentRules(ctx context.Context) (*rules.Set, error) {
	_, err := s.Route.UpToDate(ctx)
	return s.Rules(), err
}

// source returns nil if a partition does not serve MQTT.
func (s *Service) source(ctx context.Context, id api.PartitionID) (*rules.Source, error) {
	if source := s.Rules().Source(id); source != nil {
		return source, nil
	}
	set, err := s.currentRules(ctx)
	return set.Source(id), err
}

// maintain follows the rules, and saves the positions of idle sessions.
func (s *Service) maintain() {
	tick := time.NewTicker(saveInterval)
	defer tick.Stop()
	for {
		changed := s.Route.Metadata.Changed()
		for _, sp := range s.applyRules() {
			sp.close()
		}
		select {
		case <-s.ctx.Done():
			return
		case <-changed:
		case <-tick.C:
			l, spaces := s.parts()
			for _, sp := range spaces {
				sp.hub.DropCache()
			}
			if l != nil {
				for _, x := range l.all() {
					x.saveIfBehind()
				}
			}
		}
	}
}

// applyRules returns the spaces of deleted tenants.
func (s *Service) applyRules() (removed []*space) {
	s.mu.Lock()
	defer s.mu.Unlock()
	set := s.Rules()
	for tenant, sp := range s.spaces {
		sp.hub.SetSources(set.Of(tenant).Sources)
		if tenant != tenancy.Default && set.Metadata.Tenant(tenant) == nil {
			removed = append(removed, sp)
			delete(s.spaces, tenant)
		}
	}
	for id := range s.bases.Range {
		if set.Source(id.(api.PartitionID)) == nil {
			s.bases.Delete(id)
		}
	}
	return removed
}
