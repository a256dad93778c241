package raftlog

// Uncache lets the operating system drop from its page cache what is durable of the entries before an index, in the
// segments that have entries from another index on. It is for entries that nobody is likely to read. They can still be
// read, from the disk.
func (l *Log) Uncache(from, before Index) {
	for s, end := range l.durableEnds(from, before) {
		if h := l.files.get(s); h != nil {
			h.file.Uncache(end)
			l.files.release(h)
		}
	}
}

// durableEnds returns, for each segment that Uncache covers, the position up to which it may be dropped.
func (l *Log) durableEnds(from, before Index) map[*segment]int64 {
	ends := map[*segment]int64{}
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range l.segs {
		switch {
		case s.last < from || s.header.first >= before:
		case s.last < before:
			ends[s] = s.synced
		case s.points != nil:
			ends[s] = min(s.synced, int64(s.points.byIndex(before).pos))
		}
	}
	return ends
}

// Unneeded says that nobody is likely to read the entries up to an index. They leave the tail cache as newer ones come,
// but for a few kilobytes. It does not wait. It also ends the loans of BorrowBatch up to that index.
func (l *Log) Unneeded(upTo Index) { l.tail.unneeded.Store(uint64(upTo)) }
