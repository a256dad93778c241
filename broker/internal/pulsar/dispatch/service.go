package dispatch

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/coordination"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Service implements pulsar.Operations for one broker.
type Service struct {
	// Transactions and Presence must be set before the first request.
	*coordination.Transactions
	Presence presence.Func

	route *route.Router
	// budget bounds the bytes in all outboxes, and separately those of all tracked entries and summaries.
	budget                       int64
	outboxes, tracked, summaries atomic.Int64
	outboxesClaim, trackedClaim  *pool.Claim

	reads chan struct{} // see readsMax; nil without a memory limit

	expected expectedTopics

	delayedMax int
	pageWrites atomic.Int64

	expired    struct{ messages, subscriptions atomic.Int64 }
	inDoubt    struct{ transactions, bytes atomic.Int64 }
	ready      atomic.Bool // is set by Enforce; before that, a scrape of the metrics may find no replicas yet
	clocks     Clocks
	compacting chan struct{} // is full while a compaction runs
}

// New returns a service that answers the calls of other brokers. memoryLimit is the broker's, or 0. delayed, unless it
// is 0, replaces the number of scheduled entries that a subscription keeps in memory.
func New(r *route.Router, memoryLimit int64, delayed int, clocks Clocks) *Service {
	s := &Service{route: r, budget: cmp.Or(memoryLimit/16, 256<<20), delayedMax: cmp.Or(delayed, delayedMax),
		clocks: clocks, compacting: make(chan struct{}, 1)}
	if memoryLimit > 0 {
		s.reads = make(chan struct{}, readsMax)
	}
	s.handleCalls()
	return s
}

// DrawOn makes the outboxes and the tracked entries parts of a broker's total. It is called before any use.
func (s *Service) DrawOn(total *pool.Total) {
	s.outboxesClaim = total.Join(pool.Buffer, s.outboxes.Load)
	s.trackedClaim = total.Join(pool.State, s.trackedPool)
}

func (s *Service) outboxesLimit() int64 { return s.outboxesClaim.Limit(s.budget, s.outboxes.Load()) }

func (s *Service) trackedLimit() int64 { return s.trackedClaim.Limit(s.budget, s.trackedPool()) }

// trackedPool returns the bytes of the tracked entries, and of the summaries that share their budget.
func (s *Service) trackedPool() int64 { return s.tracked.Load() + s.summaries.Load() }

// Pools describes the outboxes and the tracked entries.
func (s *Service) Pools() []pool.Usage {
	return []pool.Usage{{Name: "pulsar_outboxes", Used: s.outboxes.Load(), Limit: s.budget},
		{Name: "pulsar_tracked_entries", Used: s.trackedPool(), Limit: s.budget}}
}

// TrackedBytes estimates the memory of the entries that subscriptions track.
func (s *Service) TrackedBytes() float64 { return float64(s.trackedPool()) }

// PageWrites counts the evictions and loads of scheduled messages.
func (s *Service) PageWrites() float64 { return float64(s.pageWrites.Load()) }

// companion is the service of one partition. Its term starts with the first request, so that it costs nothing unused.
type companion struct {
	*cursor.Machine
	account *queue.Account // nil without a memory limit

	mu      sync.Mutex
	leading bool
	elected time.Time
	terms   *service.Leadership[leader]
}

// NewCompanion returns what runs beside a partition's queue.
func NewCompanion() queue.Companion { return &companion{Machine: cursor.NewMachine()} }

// CursorsOf returns the replicated cursors that are attached to a partition's queue.
func CursorsOf(q *queue.Service) *cursor.Machine { return q.Companion().(*companion).Machine }

// ChargeTo is called by queue.Service.Attach.
func (c *companion) ChargeTo(a *queue.Account) {
	c.account = a
	c.OnGrowth(a.Add)
}

func (c *companion) Leading(leading bool) {
	if terms := c.setLeading(false); terms != nil {
		terms.LeaderStop()
	}
	if leading {
		c.setLeading(true)
	}
}

func (c *companion) setLeading(leading bool) *service.Leadership[leader] {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leading = leading
	if leading {
		c.terms = nil
		c.elected = time.Now()
	}
	return c.terms
}

// endTerm has the next request start a new term, unless another has replaced l already.
func (c *companion) endTerm(l *leader) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.terms == nil {
		return
	}
	if running, _ := c.terms.Current(); running == l {
		c.terms.LeaderStop()
		c.terms = nil
	}
}

// unused reports whether this broker leads a partition that has neither cursors nor a running term.
func (s *Service) unused(tp api.TopicPartition) bool {
	h, err := s.route.LedHereNow(tp)
	if err != nil {
		return false
	}
	q, ok := h.Service().(*queue.Service)
	return ok && q.Companion().(*companion).idle() && len(CursorsOf(q).Cursors()) == 0
}

func (c *companion) idle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leading && c.terms == nil
}

// current returns the running term, or nil.
func (c *companion) current(s *Service, h *replicas.Replica, log *partition.Replica) *leader {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.leading || c.Err() != nil {
		return nil
	}
	if c.terms == nil {
		state := s.route.Metadata.Latest()
		if p := state.Find(h.TP); p == nil || p.Group != h.Group {
			return nil // the topic was deleted
		}
		ledger := pulsar.LedgerOf(state.Topic(h.TP.Topic).Incarnation)
		terms := service.NewLeadership(h, func(t *service.Term) (*leader, func()) {
			return newLeader(s, t, h.TP, ledger, log, c), func() {}
		})
		if terms.LeaderStart() != nil {
			return nil
		}
		c.terms = terms
	}
	l, _ := c.terms.Current()
	return l
}

// leader returns this broker's term for a partition, after a quorum has confirmed it.
func (s *Service) leader(ctx context.Context, tp api.TopicPartition) (*leader, error) {
	level, err := s.route.Level(feature.Pulsar, api.CodeLeaderNotAvailable)
	if err != nil {
		return nil, err
	}
	if level < feature.Pulsar {
		return nil, api.Errorf(api.CodePolicyViolation,
			"Pulsar needs feature level %d and the cluster has %d: upgrade all brokers first", feature.Pulsar, level)
	}
	ctx, cancel := context.WithTimeout(ctx, s.route.LeaderWait)
	defer cancel()
	for {
		moved := s.route.WatchLeaders()
		h, err := s.route.LedHere(ctx, tp)
		if err != nil {
			return nil, err
		}
		log, err := s.route.RecordsOf(h)
		if err != nil {
			return nil, err
		}
		if q, ok := h.Service().(*queue.Service); ok {
			c := q.Companion().(*companion)
			l := c.current(s, h, log)
			if l != nil && l.producersStale.Load() && !log.ReadOnly() {
				c.endTerm(l)
				continue
			}
			if l != nil {
				return l, l.confirm(ctx)
			}
		}
		if !moved(ctx) {
			return nil, s.route.LeaderElsewhere(tp, api.NoBroker)
		}
	}
}

// localName returns a subscription's name without the tenant's prefix, which only ACLs need.
func localName(r pulsar.Ref) string {
	return strings.TrimPrefix(r.Subscription, tenancy.Of(r.Topic).Prefix())
}

// SubscribePulsar implements pulsar.Operations.
func (s *Service) SubscribePulsar(ctx context.Context, req pulsar.SubscribeRequest) (pulsar.Consumer, error) {
	req.Subscription = localName(req.Ref)
	if err := checkConsumer(&req); err != nil {
		return nil, err
	}
	if req.Subscription == pulsar.CompactionSubscription {
		return nil, errCompactionName
	}
	l, err := s.leader(ctx, req.TopicPartition)
	if err != nil {
		return nil, err
	}
	if req.Durable && (req.Type == pulsar.Exclusive || req.Type == pulsar.Failover) {
		if err := l.AwaitPredecessor(ctx); err != nil {
			return nil, err
		}
	}
	if req.Durable {
		req.Start = l.startOf(req.Start)
	}
	return l.subscribe(ctx, req)
}

// ConsumePulsar implements pulsar.Operations.
func (*Service) ConsumePulsar(_ context.Context, u pulsar.Use) (pulsar.Traffic, error) {
	return u.Traffic, nil
}

// ProducePulsar implements pulsar.Operations.
func (s *Service) ProducePulsar(ctx context.Context, tp api.TopicPartition) (pulsar.Leader, error) {
	l, err := s.leader(ctx, tp)
	if err != nil {
		return nil, err
	}
	return l, nil
}
