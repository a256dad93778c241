package records

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// slowRead is how long a fetch of several partitions waits for a read before it goes on without it.
	slowRead = 200 * time.Millisecond
	// lateFor is how long the result of a late read is kept for the next fetch from its place.
	lateFor = 30 * time.Second
	// lateReadsMax and lateBytesMax bound the late reads and their results. Fetches wait for all reads beyond that.
	lateReadsMax = 256
	lateBytesMax = 64 << 20
)

// partitionRead is a read of one partition for a fetch.
type partitionRead struct {
	replica   *partition.Replica
	panics    *panics.Reporter
	ahead     *readAhead
	local     bool // the replica may be a follower
	clipped   bool // req.MaxBytes is what was left of the response, so the next fetch may have another limit
	req       partition.ReadRequest
	out       *api.FetchResult // belongs to the fetch that began the read
	part      int              // the index of out in that fetch
	res       partition.ReadResult
	err       error
	ended     chan struct{}   // closed when res and err are there
	news      chan<- struct{} // of the fetch that waits for a late read; guarded by lateReads.mu
	forgotten *time.Timer     // of a late read that has ended; the same
	kept      time.Time       // when forgotten was last set

	diskLimits func() bool // Config.DiskLimitsReads

	// excerpts is set if the caller wants only so many records. Such a read is the only one of its fetch.
	excerpts *excerpts
	records  int
}

// run reads. It is called once.
func (p *partitionRead) run(ctx context.Context) {
	if err := p.panics.Run(panics.Background, "read", func() { p.res, p.err = p.read(ctx, p.req) }); err != nil {
		p.err = err
	}
	close(p.ended)
}

// drop gives the memory of a result back that nobody gets.
func (p *partitionRead) drop() {
	if p.res.Release != nil {
		p.res.Release()
	}
}

// lateReads are the reads that have kept a fetch waiting for too long: of a slow disk, or of a segment that has to come
// from elsewhere. The fetch has gone on without them. A late read goes on, too, and the next fetch from the same place
// gets its result.
type lateReads struct {
	ahead readAhead // the other reads that outlive their fetch

	mu     sync.Mutex
	reads  []*partitionRead
	bytes  int // that the reads may return together
	closed bool
}

// runAll runs reads side by side and returns those that end before ctx does. The others are late reads then.
func (l *lateReads) runAll(ctx context.Context, reads []*partitionRead, news chan<- struct{}) (ended []*partitionRead) {
	for _, p := range reads {
		go func() {
			p.run(context.WithoutCancel(ctx))
			l.keep(p)
		}()
	}
	for _, p := range reads {
		select {
		case <-p.ended:
		case <-ctx.Done():
			if l.leave(p, news) {
				continue
			}
			<-p.ended
		}
		ended = append(ended, p)
	}
	return ended
}

// leave makes a read a late one. It returns false if the read has ended, or if there are too many.
func (l *lateReads) leave(p *partitionRead, news chan<- struct{}) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-p.ended:
		return false
	default:
	}
	if l.closed || len(l.reads) == lateReadsMax || l.bytes+p.req.MaxBytes > cmp.Or(2*l.ahead.limit, lateBytesMax) {
		return false
	}
	p.news = news
	l.reads = append(l.reads, p)
	l.bytes += p.req.MaxBytes
	return true
}

// keep keeps the result of a late read for a while. For other reads it does nothing.
func (l *lateReads) keep(p *partitionRead) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.reads, p) {
		return
	}
	wake.Up(p.news)
	if errors.Is(p.err, partition.ErrOffsetOutOfRange) { // the log may reach there by the next fetch
		l.removeLocked(p)
		return
	}
	p.kept = time.Now()
	p.forgotten = time.AfterFunc(lateFor, func() {
		if l.remove(p) {
			p.drop()
		}
	})
}

func (l *lateReads) remove(p *partitionRead) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.removeLocked(p)
}

func (l *lateReads) removeLocked(p *partitionRead) bool {
	i := slices.Index(l.reads, p)
	if i < 0 {
		return false
	}
	l.reads = slices.Delete(l.reads, i, i+1)
	l.bytes -= p.req.MaxBytes
	if p.forgotten != nil {
		p.forgotten.Stop()
	}
	return true
}

// take returns the late read from a place, if it has ended and its result fits into a fetch. late tells whether there
// is any read from there. news is woken when the one that is under way ends.
func (l *lateReads) take(
	r *partition.Replica, from record.Offset, i record.Isolation, room *room, news chan<- struct{},
) (p *partitionRead, late bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.reads {
		if p.replica != r || p.req.Offset != from || p.req.Isolation != i {
			continue
		}
		late = true
		select {
		case <-p.ended:
			if room.fits(p.res.Bytes) {
				l.removeLocked(p)
				room.take(p.res.Bytes)
				return p, true
			}
			room.full = true
			if p.forgotten != nil { // its consumer is still there
				p.kept = time.Now()
				p.forgotten.Reset(lateFor)
			}
		default:
			if news != nil {
				p.news = news
			}
		}
	}
	return nil, late
}

// close waits for the late reads and drops their results.
func (l *lateReads) close() {
	l.ahead.close()
	l.mu.Lock()
	l.closed = true
	reads := slices.Clone(l.reads)
	l.mu.Unlock()
	for _, p := range reads {
		<-p.ended
		if l.remove(p) {
			p.drop()
		}
	}
}
