package dispatch

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/positions"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Queued entries are often scattered over the log: those with random delays, those that consumers have returned, and
// those that wait for one of many Key_Shared consumers. A window for each would read and decode its batch many times,
// so the dispatcher reads them by their positions. Entries were visible when they were queued.

const (
	// positionsMax bounds the positions of a subscription, in bytes.
	positionsMax = 32 << 20
	// scatteredMax is how many entries of each queue one read may have.
	scatteredMax = 32
	// The next denseSample entries are read with an ordinary window if they fill 1/denseShare of their offsets.
	denseSample, denseShare = 8, 4
)

// scattered lists the queued entries that consumers can take next, in the order of the log. The list is empty if they
// lie close together.
func (s *subscription) scattered() []cursor.Range {
	var next, wanted []cursor.Range
	add := func(q *items, c *consumer) {
		if q.Len() == 0 || c == nil || !c.available() {
			return
		}
		count := int64(0)
		q.Ascend(func(it *item) bool {
			next = append(next, it.Range)
			if count < c.permits {
				wanted = append(wanted, it.Range)
			}
			count++
			return count < min(max(c.permits, denseSample), scatteredMax)
		})
	}
	add(s.ready, s.pick())
	for _, c := range s.consumers {
		add(c.waiting, c)
	}
	inLog := func(a, b cursor.Range) int { return cmp.Compare(a.From, b.From) }
	slices.SortFunc(next, inLog)
	if dense(next) {
		return nil
	}
	slices.SortFunc(wanted, inLog)
	return wanted
}

func dense(entries []cursor.Range) bool {
	if len(entries) < denseSample {
		return false
	}
	var filled record.Offset
	for _, r := range entries[:denseSample] {
		filled += r.To - r.From
	}
	return filled*denseShare >= entries[denseSample-1].To-entries[0].From
}

// entryReader reads scattered entries for one dispatcher.
type entryReader struct {
	sub      *subscription
	cache    positions.Cache
	prunedAt time.Time
}

func newEntryReader(s *subscription) *entryReader {
	return &entryReader{sub: s, cache: positions.Cache{Budget: s.leader.account, BytesMax: positionsMax}}
}

// read returns a sparse window with the first of some entries, and with those of the others whose positions are known.
// It returns nil if the first one needs an ordinary window.
func (r *entryReader) read(entries []cursor.Range, maxBytes int) *window {
	l := r.sub.leader
	w := &window{sparse: true, logStart: l.log.Offsets().LogStart}
	if len(entries) == 0 || entries[0].From < w.logStart {
		return nil
	}
	var whole []byte
	if r.cache.At(entries[0].From) == nil && r.cache.Budget.HasSpare() {
		whole = r.scan(entries[0])
	}
	for i, entry := range entries {
		batch := whole
		if i > 0 || batch == nil {
			batch = r.excerpt(entry)
		}
		if batch != nil && w.fill(l.ledger, record.Read{Batches: [][]byte{batch}}) != nil {
			return nil // the ordinary read reports the error
		}
		if len(w.entries) == 0 {
			return nil
		}
		if w.memory >= int64(maxBytes) {
			break
		}
	}
	return w
}

// scan notes the positions around an entry. It returns the entry's batch if that has nothing else.
func (r *entryReader) scan(entry cursor.Range) (whole []byte) {
	r.cache.Add(positions.Scan(r.sub.leader.log, entry.From, func(batch []byte, h record.Header) bool {
		alone := h.BaseOffset == entry.From && h.Next() == entry.To
		if alone {
			whole = bytes.Clone(batch)
		}
		return !alone
	}, func(*record.Record) bool { return true }))
	return whole
}

// excerpt returns a batch with just one entry, or nil.
func (r *entryReader) excerpt(entry cursor.Range) []byte {
	e := r.cache.At(entry.From)
	batch, next, err := e.Read(r.sub.leader.log, entry.From, entry.To, outboxBytes)
	if errors.Is(err, positions.ErrMoved) {
		r.cache.Remove(e.From, e.To)
	}
	if next != entry.To {
		return nil
	}
	return batch
}

// prune frees the positions of acknowledged messages from time to time. It reports whether others are left.
func (r *entryReader) prune() (left bool) {
	if r.cache.Bytes() > 0 && time.Since(r.prunedAt) >= idleAfter {
		r.prunedAt = time.Now()
		s := r.sub
		s.locked(func() {
			r.cache.Retain(func(e *positions.Extent) bool {
				pages := s.pages.From(e.From)
				return s.acked.Missing(e.From) < e.To || len(pages) > 0 && pages[0].From < e.To
			})
		})
		r.cache.Shed()
	}
	return r.cache.Bytes() > 0
}

func (r *entryReader) close() { r.cache.Remove(0, math.MaxInt64) }
