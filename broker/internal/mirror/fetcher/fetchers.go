// Package fetcher copies source partitions into the mirror partitions that this broker leads.
//
// Each link has one poller per source broker, which fetches for all its partitions in one request. Each partition has
// a copier, which appends one response while the poller fetches the next. The position is the mirror's end, so a new
// leader needs no other state.
package fetcher

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/mirror/source"
	"github.com/flotilla-log/flotilla/partition"
)

// Config is what Fetchers need. All fields are optional.
type Config struct {
	Dial   source.Dialer
	Logger hclog.Logger
	// Contain calls f, and returns its panic as an error.
	Contain func(subject string, f func()) error
}

// Link is this broker's part of a mirror link.
type Link struct {
	Name           string
	Source         source.Config
	ClusterID      string // of the source; empty: it is not checked
	Paused         bool
	BytesPerSecond int64 // this broker's share; 0: no limit
	Partitions     []Partition
	// SourceErr is why Source is unknown. The link then does not run, and its partitions report the error.
	SourceErr error
}

// Partition is a mirror partition that this broker leads.
type Partition struct {
	Topic, SourceTopic string
	Partition          int32
	SourceID           [16]byte // the source topic's ID when mirroring began; zero: it is not checked
	Replica            *partition.Replica
}

// Status is the progress of one partition.
type Status struct {
	Link, Topic string
	Partition   int32
	End         int64
	SourceEnd   int64 // at LastFetch; -1: unknown
	LagRecords  int64
	// Lag is the time since the source last had nothing that the mirror lacks, as far as this leader knows. It grows
	// while the source is unreachable.
	Lag       time.Duration
	LastFetch time.Time
	Bytes     int64  // copied by this leader
	Stopped   string // why the partition has stopped; it is replicated
	Error     string // the failure that is being retried
}

// Fetchers runs the links of one broker. Close stops all goroutines and waits for them.
type Fetchers struct {
	cfg    Config
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex
	links    map[string]*link
	progress map[assignment]*progress // outlives a pause and a change of the source's configuration
}

type assignment struct {
	link string
	Partition
}

// New returns Fetchers without links.
func New(cfg Config) *Fetchers {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.Contain == nil {
		cfg.Contain = func(_ string, f func()) error { f(); return nil }
	}
	f := &Fetchers{cfg: cfg, links: map[string]*link{}}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// Update replaces the set of links and partitions. It does not wait for the network.
func (f *Fetchers) Update(links []Link) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ctx.Err() != nil {
		return
	}
	running, all := map[string]*link{}, map[assignment]*progress{}
	for _, spec := range links {
		own := make(map[Partition]*progress, len(spec.Partitions))
		for _, p := range spec.Partitions {
			key := assignment{spec.Name, p}
			if own[p] = f.progress[key]; own[p] == nil {
				fresh := newProgress(p.Replica.MirrorState().LastAppend)
				f.wg.Go(func() { fresh.estimate(f.ctx, p.Replica) })
				own[p] = fresh
			}
			all[key] = own[p]
		}
		if spec.Paused || len(own) == 0 {
			continue
		}
		l, err := f.linkFor(spec)
		if err != nil {
			for _, p := range own {
				p.failed(err)
			}
			continue
		}
		running[spec.Name] = l
		l.throttle.setRate(spec.BytesPerSecond)
		l.assign(own)
	}
	for name, l := range f.links {
		if running[name] != l {
			l.cancel()
			f.wg.Go(l.close)
		}
	}
	f.links, f.progress = running, all
}

func (f *Fetchers) linkFor(spec Link) (*link, error) {
	if spec.SourceErr != nil {
		return nil, spec.SourceErr
	}
	if l := f.links[spec.Name]; l != nil && l.source.Equal(spec.Source) && l.clusterID == spec.ClusterID {
		return l, nil
	}
	return newLink(f.ctx, f.cfg, spec)
}

// Status returns all partitions, sorted by link, topic and number.
func (f *Fetchers) Status() []Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := make([]Status, 0, len(f.progress))
	for a, p := range f.progress {
		state := a.Replica.MirrorState()
		s := p.status(state.End, time.Now())
		s.Link, s.Topic, s.Partition, s.Stopped = a.link, a.Topic, a.Partition.Partition, state.Stopped
		if s.Stopped != "" {
			s.Error = ""
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Link, b.Link), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}

// Close stops all links.
func (f *Fetchers) Close() {
	f.cancel()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range f.links {
		f.wg.Go(l.close)
	}
	f.links, f.progress = nil, nil
	f.wg.Wait()
}
