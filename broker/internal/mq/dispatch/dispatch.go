package dispatch

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/volatile"
	"github.com/flotilla-log/flotilla/broker/route"
)

// Directory is the topology as a Dispatcher needs it.
type Directory interface {
	mq.Directory
	// HolderOf returns who is charged for the messages of a volatile queue. It is called only during QueueChanged.
	HolderOf(*mq.Queue) mq.Holder
	// Reserve and Unreserve are those of an owner's mq.Connection.
	Reserve(owner mq.Owner, bytes int) error
	Unreserve(owner mq.Owner, bytes int)
	// Lingers reports whether a broker may still have clients although its lease has ended.
	Lingers(api.BrokerID) bool
}

// Config is what a Dispatcher needs. All but MemoryLimit and Total is required.
type Config struct {
	Route       *route.Router
	Directory   Directory
	DeadLetters mq.DeadLetters
	// Open returns the store of a durable queue. It fails unless this broker leads the queue's partition.
	Open func(context.Context, *mq.Queue) (mq.Store, error)
	// MemoryLimit is the memory of the whole broker in bytes, or 0.
	MemoryLimit int64
	// Total is what the pools draw on. It may be nil.
	Total *pool.Total
}

// Dispatcher holds the homes and proxies of one broker. It starts no goroutine until there is a queue.
type Dispatcher struct {
	cfg     Config
	route   *route.Router
	limits  limits
	process uint64        // differs for each start of the broker
	serial  atomic.Uint64 // numbers consumers, attachments and homes; it begins at random

	budget     *volatile.Budget
	overBudget rate.Sometimes      // limits warnings
	lostLocks  rate.Sometimes      // the same
	reading    *semaphore.Weighted // bytes that homes are reading from backlogs
	unwritten  budgets             // bytes that receivers hold
	claim      *pool.Claim         // for unwritten

	ctx      context.Context
	cancel   context.CancelFunc
	life     sync.RWMutex // orders spawn and Close
	wg       sync.WaitGroup
	watching sync.Once
	moved    movedTopics

	mu       sync.RWMutex
	queues   map[mq.QueueID]*mq.Queue
	durable  map[mq.QueueID]*mq.Queue
	lastPart map[mq.QueueID]int32 // of the durable queues with several partitions; queues and durable have each part
	homes    map[mq.QueueID]*home
	proxies  map[mq.QueueID]*proxy
	owned    map[mq.Owner]map[uint64]*consumer
	links    map[api.BrokerID]*link
}

var (
	_ mq.Consuming = (*Dispatcher)(nil)
	_ mq.Homes     = (*Dispatcher)(nil)
)

// New returns a Dispatcher, which is to be closed.
func New(cfg Config) *Dispatcher {
	d := &Dispatcher{
		cfg: cfg, route: cfg.Route, limits: limitsFor(cfg.MemoryLimit), process: rand.Uint64() | 1,
		queues: map[mq.QueueID]*mq.Queue{}, durable: map[mq.QueueID]*mq.Queue{}, homes: map[mq.QueueID]*home{},
		proxies: map[mq.QueueID]*proxy{}, owned: map[mq.Owner]map[uint64]*consumer{},
		links: map[api.BrokerID]*link{}, overBudget: rate.Sometimes{Interval: time.Minute},
		lostLocks: rate.Sometimes{Interval: time.Minute},
		lastPart:  map[mq.QueueID]int32{}, moved: movedTopics{added: make(chan struct{}, 1), names: map[string]bool{}},
	}
	d.serial.Store(rand.Uint64() >> 8)
	d.budget, d.reading = volatile.NewBudget(d.limits.volatile), semaphore.NewWeighted(d.limits.reading)
	d.budget.DrawOn(cfg.Total)
	d.claim = cfg.Total.Join(pool.Buffer, d.unwritten.used)
	d.ctx, d.cancel = context.WithCancel(cfg.Route.Context)
	return d
}

// Serve answers other brokers from now on.
func (d *Dispatcher) Serve() {
	d.route.Peers.Handle(methodExchange, d.onExchange)
	methodStatus.Handle(d.route.Peers, route.Coded(d.route, d.onStatus))
	methodBrowse.Handle(d.route.Peers, route.Coded(d.route, d.onBrowse))
	methodPurge.Handle(d.route.Peers, route.Coded(d.route, d.onPurge))
}

// Close drops the volatile queues, and tells all goroutines to end.
func (d *Dispatcher) Close() {
	d.stop()
	for _, h := range snapshot(d, d.homes) {
		h.close(nil)
	}
}

// Wait waits for all goroutines after Close. Close the replicas first: a call to a queue that has lost its quorum
// returns only when the queue's term ends.
func (d *Dispatcher) Wait() { d.wg.Wait() }

func (d *Dispatcher) stop() {
	d.life.Lock()
	defer d.life.Unlock()
	d.cancel()
}

// spawn runs f on a new goroutine, unless the Dispatcher is closed.
func (d *Dispatcher) spawn(f func()) {
	d.life.RLock()
	defer d.life.RUnlock()
	if d.ctx.Err() == nil {
		d.wg.Go(f)
	}
}

// contain turns a panic of a store into an error.
func (d *Dispatcher) contain(f func() error) error {
	return d.route.Panics.Call(panics.Background, "queue consumers", f)
}

// await waits until done is closed.
func (d *Dispatcher) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return d.route.Error(ctx.Err(), nil)
	case <-d.ctx.Done():
		return api.Errorf(api.CodeLeaderNotAvailable, "broker %d is stopping", d.route.ID)
	}
}

// snapshot returns the values of one of the Dispatcher's maps.
func snapshot[K comparable, V any](d *Dispatcher, m map[K]V) []V {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.AppendSeq(make([]V, 0, len(m)), maps.Values(m))
}

// lookup reads one of the Dispatcher's maps.
func lookup[K comparable, V any](d *Dispatcher, m map[K]V, key K) V {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return m[key]
}

// forget removes a value from one of the Dispatcher's maps, unless another has replaced it.
func forget[K, V comparable](d *Dispatcher, m map[K]V, key K, value V) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if m[key] == value {
		delete(m, key)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func errNoQueue(n mq.Name) *mq.Error {
	return &mq.Error{Refusal: mq.NotFound, Text: fmt.Sprintf("no queue '%s' in vhost '%s'", n.Name, n.VHost)}
}
