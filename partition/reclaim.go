package partition

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// fetchPeriod is how long a replica remembers the position of a fetch, at least. It forgets it within two periods.
const fetchPeriod = 30 * time.Second

// recentFetches has the lowest offsets that were fetched in the last two periods with a fetch.
type recentFetches struct {
	mu                sync.Mutex
	current, previous lowestFetch
}

type lowestFetch struct {
	since  time.Time
	offset record.Offset
}

func (f *recentFetches) note(offset record.Offset, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.current.since) >= fetchPeriod {
		f.previous = f.current
		f.current = lowestFetch{now, offset}
	}
	f.current.offset = min(f.current.offset, offset)
}

func (f *recentFetches) lowest(now time.Time) record.Offset {
	f.mu.Lock()
	defer f.mu.Unlock()
	offset := record.Offset(math.MaxInt64)
	for _, period := range [...]lowestFetch{f.current, f.previous} {
		if now.Sub(period.since) < 2*fetchPeriod {
			offset = min(offset, period.offset)
		}
	}
	return offset
}

// NoteFetch records the position of a reader for LowestFetch. It does nothing unless the partition is a queue.
func (r *Replica) NoteFetch(offset record.Offset) {
	if r.settings.Load().KeepUnsettled {
		r.fetches.note(offset, time.Now())
	}
}

// LowestFetch returns the lowest offset that NoteFetch has seen recently, or the largest offset.
func (r *Replica) LowestFetch() record.Offset { return r.fetches.lowest(time.Now()) }

// settled returns the offsets below a limit that neither the Machine nor a table needs. The range may be empty.
func (r *Replica) settled(before record.Offset) (from, to record.Offset) {
	s, offsets := r.settings.Load(), r.Offsets()
	if !s.KeepUnsettled {
		return offsets.LogStart, offsets.LogStart
	}
	return offsets.LogStart, min(before, offsets.End(record.ReadCommitted), r.firstNeeded(s), r.HeldForTable())
}

// SettledBytes estimates the size of the local records that DeleteSettled would delete. Followers answer too.
func (r *Replica) SettledBytes(before record.Offset) (n int64) {
	from, to := r.settled(before)
	for _, seg := range r.log.Segments() {
		count := min(to, seg.NextOffset) - max(from, seg.BaseOffset)
		switch {
		case count <= 0:
		case to >= seg.NextOffset: // the whole file goes, with the records that were deleted earlier
			n += seg.Bytes
		default:
			n += shareOf(seg, from, to, r.Gaps())
		}
	}
	return n
}

// DeleteSettled is DeleteRecords for a queue, and stops at the first record that the Machine or a table needs.
func (r *Replica) DeleteSettled(ctx context.Context, before record.Offset) error {
	if _, err := r.Serving(); err != nil {
		return err
	}
	from, to := r.settled(before)
	if to <= from {
		return nil
	}
	_, err := r.DeleteRecords(ctx, to)
	return err
}

// SealTrimmed seals this replica's active segment if it has at least minBytes and begins with deleted records. The log
// removes only sealed segments, and in a busy queue the log start never reaches the end of the active one.
func (r *Replica) SealTrimmed(minBytes int64) {
	start, _ := r.Bounds()
	segments := r.log.Segments()
	if len(segments) == 0 {
		return
	}
	if active := segments[len(segments)-1]; !active.Sealed && active.Bytes >= minBytes && active.BaseOffset < start {
		r.roll()
	}
}
