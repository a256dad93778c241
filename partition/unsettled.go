package partition

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// backlogInterval is for how long a measurement counts. Finding the first unsettled record may take a millisecond.
const backlogInterval = 100 * time.Millisecond

// backlogGuard remembers how much of the log a Keeper or a table holds back from retention.
type backlogGuard struct {
	mu    sync.Mutex // before the machine's, the state's and the log's
	next  time.Time  // when to measure again
	bytes int64      // as measured
	since int64      // bytes let through since
}

// admit lets n bytes through, unless the backlog has reached a limit. It also returns the last measurement.
func (g *backlogGuard) admit(n int, limit int64, measure func() int64) (bytes int64, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now := time.Now(); !now.Before(g.next) || g.since > 0 && g.bytes+g.since >= limit {
		g.next, g.bytes, g.since = now.Add(backlogInterval), measure(), 0
	}
	if g.bytes >= limit {
		return g.bytes, false
	}
	g.since += int64(n)
	return g.bytes, true
}

// checkUnsettled lets n bytes through, or returns ErrQueueFull while the log has reached Settings.UnsettledBytes.
func (r *Replica) checkUnsettled(s *Settings, n int) error {
	if s.UnsettledBytes <= 0 {
		return nil
	}
	measure := func() int64 { return bytesBehind(r.log.Segments(), r.firstNeeded(s)) }
	bytes, ok := r.unsettled.admit(n, s.UnsettledBytes, measure)
	if !ok {
		return fmt.Errorf("%s: %w (%d bytes follow its oldest message, and max.unsettled.bytes is %d)",
			r.cfg.Name, ErrQueueFull, bytes, s.UnsettledBytes)
	}
	return nil
}

// bytesBehind is the size of the segments after the one that has an offset. That one does not count, as nearly all of
// it may be settled.
func bytesBehind(segments []raftlog.SegmentInfo, offset record.Offset) (bytes int64) {
	i := slices.IndexFunc(segments, func(s raftlog.SegmentInfo) bool { return s.NextOffset > offset })
	if i < 0 {
		return 0
	}
	for _, s := range segments[i+1:] {
		bytes += s.Bytes
	}
	return bytes
}

// firstNeeded is the first offset that retention must leave for the Machine, or the largest offset.
func (r *Replica) firstNeeded(s *Settings) record.Offset {
	first := record.Offset(math.MaxInt64)
	if k, ok := r.cfg.Machine.(Keeper); ok && s.KeepUnsettled {
		first = k.Unsettled()
	}
	if h, ok := r.cfg.Machine.(Holder); ok {
		if held, holds := h.Held(); holds {
			first = min(first, held)
		}
	}
	return first
}
