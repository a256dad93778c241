package tiering

import (
	"context"
	"iter"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/partition"
)

// A consumer's read-ahead is its current run of chunks and the runsAhead that follow. The runs that lie beyond the end
// of its object are taken from the next objects, whose indexes are loaded too. Otherwise the consumer would wait at the
// start of each object for three requests in turn: the index, the first chunk and the first run.

const (
	// lookAheadsMax bounds the goroutines that look for next objects. A read that finds none free leaves it to the next.
	lookAheadsMax = 16
	// lookAheadTimeout bounds their wait for pages of the catalog and for indexes.
	lookAheadTimeout = 10 * time.Second
)

// loadRuns starts to download some runs of length chunks, beginning with the rest of a chunk's run. It returns how many
// of them lie beyond the segment's end.
func (s *Service) loadRuns(name string, segmentBytes, from, length int64, runs int) (left int) {
	if length == 0 {
		return 0
	}
	for ; runs > 0 && from*chunkBytes < segmentBytes; runs-- {
		to := (from/length + 1) * length
		s.loadChunks(s.cache.reserve(name, from, to, segmentBytes)...)
		from = to
	}
	return runs
}

// objectReader is the content of an object for one call of a partition. It implements partition.RemoteReadAhead.
type objectReader struct {
	chunkReader
	remote remote
}

var _ partition.RemoteReadAhead = (*objectReader)(nil)

func (r *objectReader) ReadAhead(following func(context.Context) iter.Seq[partition.RemoteObject]) {
	s, runs, length := r.s, r.runsLeft, r.runChunks()
	if runs == 0 {
		return
	}
	if ok := s.lookAheads.TryAcquire(1); !ok {
		return
	}
	started := s.spawn(func() {
		defer s.lookAheads.Release(1)
		ctx, cancel := context.WithTimeout(s.ctx, lookAheadTimeout)
		defer cancel()
		_ = s.cfg.Panics.Run(panics.Background, "download", func() {
			r.remote.loadObjects(ctx, following(ctx), length, runs)
		})
	})
	if !started {
		s.lookAheads.Release(1)
	}
}

// loadObjects loads the first runs of some objects, and their indexes. The read that needs an object reports its error.
func (r remote) loadObjects(ctx context.Context, objects iter.Seq[partition.RemoteObject], length int64, runs int) {
	for o := range objects {
		name := r.s.prefix(r.id) + o.Name
		runs = r.s.loadRuns(name, o.Info.SegmentBytes, 0, length, runs)
		if _, err := r.index(ctx, name, o.Info); err != nil || runs == 0 {
			return
		}
	}
}
