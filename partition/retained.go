package partition

// RetainedBytes estimates the size of the records from the log start on, without any I/O. A record that is in both
// tiers counts once. A local segment whose first records are deleted counts in proportion to its remaining offsets.
func (r *Replica) RetainedBytes() (n int64) {
	c, from := r.catalog()
	if c.End.Offset > from {
		n, from = c.End.Position-c.Start.Position, c.End.Offset
	}
	for _, seg := range r.log.Segments() {
		if kept := seg.NextOffset - max(from, seg.BaseOffset); kept > 0 {
			n += int64(float64(seg.Bytes) * (float64(kept) / float64(seg.NextOffset-seg.BaseOffset)))
		}
	}
	return n
}
