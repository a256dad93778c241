package partition

import (
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// RetainedBytes estimates the size of the records from the log start on, without reading them. A record that is in
// both tiers counts once. A local segment whose first records are deleted counts in proportion to its other offsets.
func (r *Replica) RetainedBytes() (n int64) {
	c, from := r.catalog()
	if c.End.Offset > from {
		n, from = c.End.Position-c.Start.Position, c.End.Offset
	}
	return n + localBytesFrom(r.log.Segments(), from, r.Gaps())
}

// bytesFrom is RetainedBytes from an offset on. The object or page that has the offset counts in proportion.
func (r *Replica) bytesFrom(from record.Offset) (n int64) {
	segments := r.log.Segments() // first: the catalog has what is evicted meanwhile
	c, logStart := r.catalog()
	from = max(from, logStart)
	gaps := r.Gaps()
	if from >= c.LocalStart { // a segment gives a better estimate than a page
		return localBytesFrom(segments, from, gaps)
	}
	for _, e := range c.Entries {
		if e.NextOffset > from {
			whole := raftlog.SegmentInfo{BaseOffset: e.BaseOffset, NextOffset: e.NextOffset, Bytes: e.SegmentBytes}
			n += shareOf(whole, from, e.NextOffset, gaps)
		}
	}
	return n + localBytesFrom(segments, c.End.Offset, gaps)
}

func localBytesFrom(segments []raftlog.SegmentInfo, from record.Offset, gaps record.Gaps) (n int64) {
	for _, seg := range segments {
		if seg.NextOffset > max(from, seg.BaseOffset) {
			n += shareOf(seg, from, seg.NextOffset, gaps)
		}
	}
	return n
}

// shareOf estimates the bytes of a segment's records between two offsets.
func shareOf(seg raftlog.SegmentInfo, from, to record.Offset, gaps record.Gaps) int64 {
	part := gaps.Distance(max(from, seg.BaseOffset), min(to, seg.NextOffset))
	all := max(gaps.Distance(seg.BaseOffset, seg.NextOffset), part, 1)
	return int64(float64(seg.Bytes) * float64(part) / float64(all))
}
