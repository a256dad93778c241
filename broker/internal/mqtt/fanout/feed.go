package fanout

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	scanBytes  = 256 << 10
	scanWait   = 5 * time.Second
	retryPause = 50 * time.Millisecond
	// Cursors that are further behind than recentRecords have their own scans, so that they do not delay the others.
	recentRecords = 1 << 16
	poolScans     = 2
)

// feed reads one partition.
type feed struct {
	hub         *Hub
	view        *view
	ctx         context.Context
	stop        context.CancelFunc
	source      *rules.Source
	base        record.Offset
	live        *scan // nil until the partition has answered
	recent, old scanPool
	indexed     scanPool // for the cursors that are far behind, as long as the index helps them
}

// scanPool has catch-up scans. The first poolScans of them run. One more may wait and collect cursors.
type scanPool struct{ scans []*scan }

// scan reads on from offset for its cursors.
type scan struct {
	offset  record.Offset
	cursors map[*cursor]struct{}
	// searchAt is the offset from which the scan next looks for cursors that need a search.
	searchAt record.Offset
}

// cursor gets the records of its scan that are not before from.
type cursor struct {
	feed *feed
	of   *Subscriber
	scan *scan // nil: stopped
	from record.Offset
	searched
}

func newScan(offset record.Offset) *scan {
	return &scan{offset: offset, cursors: map[*cursor]struct{}{}}
}

func (c *cursor) position() record.Offset {
	if c.scan == nil {
		return c.from
	}
	return c.candidates.first(max(c.from, c.scan.offset))
}

func (c *cursor) join(s *scan) {
	c.scan, s.cursors[c] = s, struct{}{}
	if s == c.feed.live {
		c.searched = searched{}
	}
}

func (c *cursor) leave() {
	if c.scan != nil {
		delete(c.scan.cursors, c)
		c.from, c.scan = c.position(), nil
	}
}

// place gives a stopped cursor a scan that has not passed it.
func (f *feed) place(c *cursor) {
	p := &f.recent
	if behind := f.live.offset - c.from; behind <= 0 {
		c.join(f.live)
		return
	} else if behind > recentRecords && c.searchPause == 0 && c.worthSearching(searchRecords) {
		p = &f.indexed
	} else if behind > recentRecords {
		p = &f.old
	}
	for i, s := range p.scans {
		if s.offset <= c.from || i == poolScans {
			s.offset = min(s.offset, c.from)
			c.join(s)
			return
		}
	}
	s := newScan(c.from)
	c.join(s)
	if p.scans = append(p.scans, s); len(p.scans) <= poolScans {
		f.hub.cfg.Go(func() { f.follow(s, p) })
	}
}

func (f *feed) run(source *rules.Source) {
	for {
		if base, end, err := f.hub.cfg.Log.Bounds(f.ctx, source); err == nil {
			f.follow(f.begin(base, end), nil)
		}
		if !wake.Pause(f.ctx, retryPause) {
			return
		}
	}
}

func (f *feed) begin(base, end record.Offset) *scan {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	if f.live == nil && f.ctx.Err() == nil {
		f.base, f.live = base, newScan(end)
		for s := range f.view.subscribers {
			s.open(f)
		}
	}
	return f.live
}

// follow runs a scan to its end. The live scan has no pool.
func (f *feed) follow(s *scan, p *scanPool) {
	for f.ctx.Err() == nil {
		if p != nil {
			f.search(s, p)
		}
		source, offset, maxBytes := f.next(s, p)
		if source == nil {
			return
		}
		read := f.hub.cfg.Log.Fetch(f.ctx, source, offset, maxBytes, scanWait)
		if start := logStart(read.Err); start > offset {
			read = api.FetchResult{Read: record.Read{Next: start}}
		}
		if read.Err == nil {
			f.dispatch(s, &read)
		} else {
			wake.Pause(f.ctx, retryPause)
		}
	}
}

// logStart returns the first offset of a log from the error of a read outside it, or 0.
func logStart(err error) record.Offset {
	if e, ok := errors.AsType[*api.Error](err); ok && e.Code == api.CodeOffsetOutOfRange {
		return e.LogStart
	}
	return 0
}

// next returns where and how much a scan reads. It returns no source when a catch-up scan has no cursor left that is
// behind.
func (f *feed) next(s *scan, p *scanPool) (_ *rules.Source, _ record.Offset, maxBytes int) {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	if p == nil {
		return f.source, s.offset, scanBytes
	}
	first := f.live.offset
	for c := range s.cursors {
		if first = min(first, c.position()); first == s.offset {
			break
		}
	}
	maxBytes = scanBytes
	if first-s.offset >= searchRecords {
		maxBytes = candidateBytes
	}
	if s.offset = first; first < f.live.offset {
		return f.source, first, maxBytes
	}
	for c := range s.cursors {
		c.join(f.live)
	}
	if p.scans = slices.DeleteFunc(p.scans, func(other *scan) bool { return other == s }); len(p.scans) == poolScans {
		waiting := p.scans[poolScans-1]
		f.hub.cfg.Go(func() { f.follow(waiting, p) })
	}
	return nil, 0, 0
}

// dispatch offers records to a scan's cursors. No scan passes the live one.
func (f *feed) dispatch(s *scan, read *api.FetchResult) {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	end := max(read.Next, s.offset)
	if s != f.live {
		end = min(end, f.live.offset)
	}
	if len(s.cursors) > 0 {
		f.hub.walk(f.source, read, func(r *record.Record) {
			if r.Offset >= s.offset && r.Offset < end {
				s.offset = r.Offset + 1
				f.match(s, r)
			}
		})
	}
	s.offset = end
	if s != f.live && end == f.live.offset { // at once, because a busy live scan would get ahead again
		for c := range s.cursors {
			c.leave()
			c.join(f.live)
		}
	}
}

func (f *feed) match(s *scan, r *record.Record) {
	name, at := f.source.Name(r.Key), state.Ref{Partition: f.source.ID, Offset: r.Offset}
	if f.source.Hides(name) {
		return
	}
	var m *mqtt.Message
	matchRecord(&f.hub.tree, f.source, r, name, func(sub *subscription) {
		if sub.view != f.view.named {
			return
		}
		c := sub.of.cursors[f]
		if c == nil || c.scan != s || r.Offset < c.from || r.Offset < sub.Since[at.Partition] {
			return
		}
		if m == nil {
			m = decode(f.source, r, name)
		}
		if m != nil {
			options := sub.OptionsAt(at)
			sub.of.offer(c, &options, m, at)
		}
	})
}
