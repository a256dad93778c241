// Package reclaim deletes the acknowledged messages of queues early, when a broker is low on disk space.
//
// A queue keeps acknowledged messages for readers of its topic. Without this package, they could fill a disk and block
// publishers while every queue is empty. The broker that is low on space runs rounds of three steps:
//
//  1. It finds its replicas of queues that have default retention and enough settled messages.
//  2. It asks all coordinators for the offsets of groups, and the other replicas for the positions of recent fetches.
//  3. It asks the leaders to delete up to there, the largest gain first, until it expects to have enough space.
//
// The leader checks the settings again on current metadata, and never passes an unsettled message. A deletion is the
// ordinary replicated trim, so nothing here is stored, and several brokers may run rounds at once.
package reclaim

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// reserves is the free space that a broker tries to keep, as a multiple of its disk reserve. The alert fires at 4.
	reserves = 8
	// bytesMin is the smallest gain for which a partition loses its history.
	bytesMin = 1 << 20
	// checkEvery is the interval between looks at the free space, and retryAfter follows a round without a gain.
	checkEvery, retryAfter = 250 * time.Millisecond, time.Second
)

// Config has the parts of the broker that an Engine uses.
type Config struct {
	Replicas    *replicas.Manager
	DiskReserve int64
	// LowestOffsets returns the positions of the slowest consumer groups.
	LowestOffsets func(context.Context, []api.TopicPartition) (map[api.TopicPartition]record.Offset, error)
	// KeepsHistory reports whether a module needs the acknowledged messages of a queue.
	KeepsHistory func(*metadata.State, *metadata.Topic) bool
	// Reclaimed counts bytes.
	Reclaimed func(float64)
}

// Engine reclaims space for one broker.
type Engine struct {
	route *route.Router
	cfg   Config
}

// New returns an Engine that answers other brokers.
func New(r *route.Router, cfg Config) *Engine {
	e := &Engine{route: r, cfg: cfg}
	methodFetches.Handle(r.Peers, route.Coded(r, e.onFetches))
	methodDelete.Handle(r.Peers, route.Coded(r, e.onDelete))
	return e
}

// Run watches the free space until ctx ends.
func (e *Engine) Run(ctx context.Context) {
	var logged time.Time
	for pause := checkEvery; e.cfg.DiskReserve > 0 && wake.Pause(ctx, pause); {
		pause = checkEvery
		free, err := e.cfg.Replicas.FreeBytes()
		missing := reserves*e.cfg.DiskReserve - free
		if err != nil || missing <= 0 {
			continue
		}
		gained, err := e.round(ctx, missing)
		e.cfg.Reclaimed(float64(gained))
		if err != nil {
			e.route.Logger.Debug("reclaiming disk space", "error", err)
		}
		if gained == 0 {
			pause = retryAfter
		} else if time.Since(logged) > time.Minute {
			logged = time.Now()
			e.route.Logger.Warn("disk space is low: deleting acknowledged messages of queues with default retention",
				"free_bytes", free)
		}
	}
}

// candidate is a local replica that would shrink by some bytes if the records before an offset were deleted.
type candidate struct {
	partition *metadata.Partition
	replica   *partition.Replica
	before    record.Offset
	bytes     int64
}

func (e *Engine) round(ctx context.Context, missing int64) (gained int64, failed error) {
	list := e.candidates()
	if len(list) == 0 {
		return 0, nil
	}
	if err := e.limitToGroups(ctx, list); err != nil {
		return 0, err
	}
	e.limitToFetches(ctx, list)
	for _, c := range list {
		c.bytes = c.replica.SettledBytes(c.before)
	}
	slices.SortFunc(list, func(a, b *candidate) int { return cmp.Compare(b.bytes, a.bytes) })
	// The positions of readers grow stale, so a round ends after one call's time.
	ctx, cancel := context.WithTimeout(ctx, e.route.CallTimeout)
	defer cancel()
	for _, c := range list {
		if gained >= missing || c.bytes < bytesMin || ctx.Err() != nil {
			break
		}
		if err := e.delete(ctx, c); err != nil {
			failed = err
			continue
		}
		gained += c.bytes
	}
	return gained, failed
}

// candidates also seals the segments that earlier rounds have deleted in part.
func (e *Engine) candidates() (list []*candidate) {
	s := e.route.Metadata.Latest()
	for _, h := range e.cfg.Replicas.All() {
		r, p := h.Open(), s.Find(h.TP)
		if r == nil || p == nil || p.Group != h.Group {
			continue
		}
		if r.SettledBytes(math.MaxInt64) >= bytesMin && e.eligible(s, p.Topic) {
			r.SealTrimmed(bytesMin)
			list = append(list, &candidate{partition: p, replica: r, before: r.Offsets().HighWatermark})
		}
	}
	return list
}

// eligible reports whether a topic may lose its settled messages.
func (e *Engine) eligible(s *metadata.State, name string) bool {
	t := s.Topic(name)
	if t == nil || t.ReadOnly() || t.RetentionPaused() {
		return false
	}
	last := int32(len(t.Partitions) - 1)
	return !t.AwaitsSubscriptions(last) && e.hasDefaultRetention(s, t)
}

func partitionsOf(list []*candidate) []api.TopicPartition {
	tps := make([]api.TopicPartition, len(list))
	for i, c := range list {
		tps[i] = c.partition.TP()
	}
	return tps
}

func (e *Engine) limitToGroups(ctx context.Context, list []*candidate) error {
	tps := partitionsOf(list)
	lowest, err := e.cfg.LowestOffsets(ctx, tps)
	for i, c := range list {
		if offset, ok := lowest[tps[i]]; ok {
			c.before = min(c.before, offset)
		}
	}
	return err
}
