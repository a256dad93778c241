package records

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// remoteReadBytes bounds a late read from the object store, so that many partitions can have one.
	remoteReadBytes = 4 << 20
	// abandonedAfter is when the result of a late read makes room for a read from the object store.
	abandonedAfter = time.Second
	// roomPoll is how soon a fetch looks again if there was no room for such a read.
	roomPoll = 20 * time.Millisecond
)

// remote reports whether the read needs the object store.
func (p *partitionRead) remote() bool {
	return p.req.Offset >= p.out.LogStart && p.req.Offset < p.replica.LocalStart()
}

// detachRemote makes late reads of those that need the object store, and returns the others. So the store never delays
// the local partitions of a fetch. A read that finds no room is left to a later fetch.
func (l *lateReads) detachRemote(
	ctx context.Context, reads []*partitionRead, most int, news chan<- struct{},
) []*partitionRead {
	most, full := min(most, remoteReadBytes), false
	reads = slices.DeleteFunc(reads, func(p *partitionRead) bool {
		if !p.remote() {
			return false
		}
		if p.req.MaxBytes <= 0 || p.req.MaxBytes > most {
			p.req.MaxBytes = most
		}
		for !l.leave(p, news) {
			if !l.dropAbandoned() {
				full = true
				return true
			}
		}
		go func() {
			p.run(context.WithoutCancel(ctx))
			l.keep(p)
		}()
		return true
	})
	if full && news != nil {
		time.AfterFunc(roomPoll, func() { wake.Up(news) })
	}
	return reads
}

// dropAbandoned drops one result that no fetch has come for, and reports whether there was one.
func (l *lateReads) dropAbandoned() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.reads {
		if p.forgotten != nil && time.Since(p.kept) > abandonedAfter {
			l.removeLocked(p)
			p.drop()
			return true
		}
	}
	return false
}

// awaitsRemote reports whether a fetch has nothing to return yet, and a partition's records are in the object store.
func (l *Log) awaitsRemote(req api.FetchRequest, results []api.FetchResult) (awaits bool) {
	for i, p := range req.Partitions {
		if results[i].Bytes > 0 {
			return false
		}
		if !awaits && p.Offset < results[i].End(req.Isolation) {
			r, _, err := l.replica(req, p)
			awaits = err == nil && p.Offset < r.LocalStart()
		}
	}
	return awaits
}
