package partition

import (
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// RetainedBytes estimates the size of the records from the log start on, without any I/O. A record that is in both
// tiers counts once. A local segment whose first records are deleted counts in proportion to its remaining offsets.
func (r *Replica) RetainedBytes() (n int64) {
	c, from := r.catalog()
	if c.End.Offset > from {
		n, from = c.End.Position-c.Start.Position, c.End.Offset
	}
	for _, seg := range r.log.Segments() {
		if seg.NextOffset > max(from, seg.BaseOffset) {
			n += shareOf(seg, from, seg.NextOffset)
		}
	}
	return n
}

// shareOf estimates the bytes of a segment's records between two offsets.
func shareOf(seg raftlog.SegmentInfo, from, to record.Offset) int64 {
	part := record.Distance(max(from, seg.BaseOffset), min(to, seg.NextOffset))
	all := max(record.Distance(seg.BaseOffset, seg.NextOffset), part, 1)
	return int64(float64(seg.Bytes) * float64(part) / float64(all))
}
