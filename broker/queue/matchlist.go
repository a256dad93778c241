package queue

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// matchList has all offsets between from and to that match a filter. Without a filter it knows nothing, and any record
// may match.
type matchList struct {
	filter   string
	from, to record.Offset
	offsets  []record.Offset
	live     bool          // the matcher will report matches after to
	end      record.Offset // of the log, for the caller
}

// since returns the part from an offset on.
func (l matchList) since(next record.Offset) matchList {
	if l.filter == "" || next < l.from {
		return matchList{from: next, to: next, end: l.end}
	}
	i, _ := slices.BinarySearch(l.offsets, next)
	l.from, l.to, l.offsets = next, max(l.to, next), l.offsets[i:]
	return l
}

// under returns the list if it was made with the filter of these settings, and otherwise one that knows nothing.
func (l matchList) under(s *Settings) matchList {
	if l.filter != s.Filter.Text() {
		return matchList{end: l.end}
	}
	return l
}

// idle says that there is nothing to read until the matcher reports a match.
func (l matchList) idle() bool { return l.live && len(l.offsets) == 0 }

// first is the first offset from next on that may match.
func (l matchList) first(next record.Offset) record.Offset {
	if l = l.since(next); len(l.offsets) > 0 {
		return l.offsets[0]
	}
	return l.to
}

// possible counts the offsets from next on that may match, without the gaps of recoveries.
func (l matchList) possible(next record.Offset, gaps record.Gaps) int64 {
	l = l.since(next)
	unread := gaps.Distance(l.to, l.end)
	if (l.end-gaps.Pass(l.to))%record.RecoveryGap > 0 { // from within a gap that is not known, Distance is too low
		unread = max(unread, 1)
	}
	return int64(len(l.offsets)) + unread
}

// readable counts the offsets that walk would read.
func (l matchList) readable(next record.Offset) int64 {
	if l = l.since(next); l.live {
		return int64(len(l.offsets))
	}
	return int64(len(l.offsets)) + int64(max(l.end-l.to, 0))
}

// dense says that reading the log in sequence costs less than reading each of the next matches.
func dense(offsets []record.Offset) bool {
	const sample, gapMax = 8, 8
	return len(offsets) > sample && offsets[sample]-offsets[0] <= sample*gapMax
}

// walk is like shelf.walk, but skips records that are known not to match. If it passes only such records, it returns
// from: the next advance moves the group, without a write of its own.
func (l matchList) walk(
	ctx context.Context, log Records, s *shelf, from record.Offset, bytes int, visit func(*record.Record) bool,
) (record.Offset, error) {
	if l.filter == "" {
		return s.walk(ctx, log, from, bytes, visit)
	}
	l = l.since(max(from, log.Offsets().LogStart))
	var single finder
	defer single.close()
	for i, offset := range l.offsets {
		if i > 0 {
			from = offset
		}
		var r record.Record
		var found bool // compaction may have removed it
		var err error
		if offset >= s.from && offset < s.to || dense(l.offsets[i:]) {
			r, found, err = s.get(ctx, log, offset, bytes)
			bytes = readBytes
		} else {
			r, found, err = single.find(ctx, log, offset)
		}
		if err != nil || found && !visit(&r) {
			return from, err
		}
	}
	switch {
	case l.idle():
		return from, nil
	case l.live:
		return l.to, nil
	}
	return s.walk(ctx, log, l.to, bytes, visit)
}
