package partition

import (
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// blockedShare separates a few old messages from a backlog: at most one record in so many is unsettled.
const blockedShare = 10

// BacklogCounter is a Keeper or Holder that can count the records that it needs.
type BacklogCounter interface {
	// TotalBacklog is an upper bound on the records before an offset that any reader has not settled. The readers
	// of the Keeper count only if keeps is set. It may be called from any goroutine.
	TotalBacklog(before record.Offset, keeps bool) int64
}

// RetentionBlocked returns the oldest unsettled offset, and the size of the local segments that stay behind it although
// retention has released them. The size is 0 unless nearly all of their records are settled. It only looks at memory.
func (r *Replica) RetentionBlocked() (oldest record.Offset, bytes int64) {
	counter, ok := r.cfg.Machine.(BacklogCounter)
	if !ok {
		return 0, 0
	}
	s, segments, now := r.settings.Load(), r.log.Segments(), r.believedNow()
	released := retainedFrom(segments, s, now)
	if s.Tiering.Enabled && s.KeepUnsettled {
		released = max(released, retainedFrom(segments, s.local(), now))
	}
	if released == 0 {
		return 0, 0
	}
	oldest = max(r.firstNeeded(s), r.Offsets().LogStart)
	bytes, records := sizeBetween(segments, oldest, released, r.Gaps())
	if bytes == 0 || counter.TotalBacklog(released, s.KeepUnsettled) > records/blockedShare {
		return 0, 0
	}
	return oldest, bytes
}

// sizeBetween measures the segments that begin after one offset and end by another. The records include those that
// expiry has removed, and which were therefore settled.
func sizeBetween(segments []raftlog.SegmentInfo, after, to record.Offset, gaps record.Gaps) (bytes, records int64) {
	for _, seg := range segments {
		if seg.BaseOffset > after && seg.NextOffset <= to && seg.Sealed {
			bytes += seg.Bytes
			records += gaps.Distance(seg.BaseOffset, seg.NextOffset)
		}
	}
	return bytes, records
}
