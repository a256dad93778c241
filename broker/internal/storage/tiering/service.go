// Package tiering connects a broker's partitions to the object store. It runs the leaders' uploads, deletes the objects
// that they no longer need, and serves reads through one cache. Package partition decides what to upload and to keep.
package tiering

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
)

const (
	uploadsMax, sweepsMax = 4, 2 // at a time
	// defaultCacheBytes holds chunks and indexes, and read-ahead may take half of it. A response of 1 MiB or more
	// refers to the chunks, so it can keep up to 2 MiB more than it has read after they have left the cache.
	defaultCacheBytes = 128 << 20
)

// Config is what a Service needs.
type Config struct {
	Store      objectstore.Store // guarded by the cluster's fence
	CheckEvict func() error      // of that fence
	ClusterID  func() string
	// Led lists the partitions that this broker leads.
	Led func() []Partition
	// Referenced returns a test for the objects that finished or running backups name.
	Referenced func(context.Context) (func(object string) bool, error)
	CacheBytes int64         // 0: 128 MiB
	Every      time.Duration // between two looks for work; 0: 1 s
	Grace      time.Duration // for which garbage is kept; 0: 5 min
	Logger     hclog.Logger
	Panics     *panics.Reporter
}

// Partition is a partition's leading replica.
type Partition struct {
	api.TopicPartition
	TopicID [16]byte
	Replica *partition.Replica
	// KeptBefore returns a term whose predecessors' objects are not deleted, or 0. It may be nil.
	KeptBefore func() uint64
}

func (p Partition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Partition) }

func (p Partition) id() partitionID { return partitionID{p.TopicID, p.Partition} }

// Service has a worker for each tiered partition that the broker leads, and a goroutine for each download and each
// look-ahead. Close ends them and waits.
type Service struct {
	cfg             Config
	cache           cache
	readers         readers
	uploads, sweeps *semaphore.Weighted
	lookAheads      *semaphore.Weighted
	ctx             context.Context
	stop            context.CancelFunc
	running         sync.WaitGroup

	mu         sync.Mutex
	workers    map[*partition.Replica]*worker
	unreadable map[partitionID]problem
}

// New returns a Service that serves reads. Start begins its background work.
func New(cfg Config) *Service {
	cfg.Every, cfg.Grace = cmp.Or(cfg.Every, time.Second), cmp.Or(cfg.Grace, 5*time.Minute)
	s := &Service{
		cfg: cfg, cache: cache{limit: cmp.Or(cfg.CacheBytes, defaultCacheBytes), items: map[key]*item{},
			spans: map[string][]partition.RemoteSpan{}},
		uploads: semaphore.NewWeighted(uploadsMax), sweeps: semaphore.NewWeighted(sweepsMax),
		lookAheads: semaphore.NewWeighted(lookAheadsMax),
		workers:    map[*partition.Replica]*worker{}, unreadable: map[partitionID]problem{},
	}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// Start begins uploads and deletions.
func (s *Service) Start() {
	s.spawn(func() {
		for ; s.ctx.Err() == nil; wake.Pause(s.ctx, s.cfg.Every) {
			_ = s.cfg.Panics.Run(panics.Background, "tiering", func() { s.assign(s.tiered()) })
		}
	})
}

// Close ends all work. Reads that need the store fail from then on.
func (s *Service) Close() {
	defer s.running.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop()
}

// spawn runs f on a goroutine, unless the Service is closed.
func (s *Service) spawn(f func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.running.Go(f)
	return true
}

// tiered lists the led partitions that are or were tiered.
func (s *Service) tiered() (list []Partition) {
	for _, p := range s.cfg.Led() {
		if p.Replica.RemoteStatus() != (partition.RemoteStatus{}) {
			list = append(list, p)
		}
	}
	return list
}

// assign gives each partition a worker for its current term, and stops all other workers.
func (s *Service) assign(led []Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := map[*partition.Replica]*worker{}
	for _, p := range led {
		term, err := p.Replica.Serving()
		if w := s.workers[p.Replica]; err == nil && w != nil && w.term == term {
			next[p.Replica] = w
		} else if err == nil {
			next[p.Replica] = s.startWorker(p, term)
		}
	}
	for r, w := range s.workers {
		if next[r] != w {
			w.stop()
		}
	}
	s.workers = next
	s.expireProblems()
}
