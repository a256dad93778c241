package partition

import (
	"cmp"
	"slices"
	"sort"
	"strconv"

	"github.com/flotilla-log/flotilla/proto/record"
)

// SparseKeeper is a Keeper that can list the records that it needs. The others may then go: see expire.go.
type SparseKeeper interface {
	Keeper
	// ListUnsettled adds the records to needs. It may read commands from the replica, and be called from any goroutine.
	ListUnsettled(r *Replica, needs *Needs) error
	// Rereads reports whether the machine may read a command from the log again after it has applied it.
	Rereads(command []byte) bool
}

// Needs is a set of offsets whose records must stay. It has some ranges, and all offsets from its Tail on. If it would
// exceed its memory, the tail moves down, so it never has fewer offsets than were added.
type Needs struct {
	tail        record.Offset
	ranges      []offsetRange // they ascend and do not touch after normalize
	rangesMax   int
	added       int    // the ranges that were added below the tail
	groupHeader string // see KeepGroupsWhole
}

type offsetRange struct{ from, to record.Offset }

// NewNeeds returns the set of all offsets from tail on. It uses about so many bytes at most.
func NewNeeds(tail record.Offset, memory int64) *Needs {
	const rangeBytes, rangesMin = 32, 16 // append may double a slice
	return &Needs{tail: tail, rangesMax: int(max(memory/rangeBytes, rangesMin))}
}

// Tail is the offset from which everything stays. Callers may skip what lies behind it.
func (n *Needs) Tail() record.Offset { return n.tail }

// KeepFrom adds all offsets from one on.
func (n *Needs) KeepFrom(from record.Offset) { n.tail = min(n.tail, from) }

// KeepGroupsWhole names a header with which a record begins a group in its batch. The value is the group's number of
// records, in decimal. If any of them is needed, all stay.
func (n *Needs) KeepGroupsWhole(header string) { n.groupHeader = header }

// groupEnd follows the last offset of the group that a record begins. Any other record is a group by itself.
func (n *Needs) groupEnd(r *record.Record) record.Offset {
	text, found := r.Header(n.groupHeader)
	if !found || n.groupHeader == "" {
		return r.Offset + 1
	}
	size, _ := strconv.ParseInt(string(text), 10, 32)
	return r.Offset + record.Offset(max(size, 1))
}

// Keep adds the offsets from one up to another.
func (n *Needs) Keep(from, to record.Offset) {
	if from >= min(to, n.tail) {
		return
	}
	n.ranges = append(n.ranges, offsetRange{from, to})
	n.added++
	if len(n.ranges) < n.rangesMax {
		return
	}
	n.normalize()
	if half := n.rangesMax / 2; len(n.ranges) > half {
		n.KeepFrom(n.ranges[half].from)
		n.ranges = n.ranges[:half]
	}
}

// normalize sorts and merges the ranges. The methods below need that.
func (n *Needs) normalize() {
	slices.SortFunc(n.ranges, func(a, b offsetRange) int { return cmp.Compare(a.from, b.from) })
	merged := n.ranges[:0]
	for _, r := range n.ranges {
		if last := len(merged) - 1; last >= 0 && r.from <= merged[last].to {
			merged[last].to = max(merged[last].to, r.to)
		} else {
			merged = append(merged, r)
		}
	}
	n.ranges = merged
}

// first is the lowest offset in the set.
func (n *Needs) first() record.Offset {
	if len(n.ranges) == 0 {
		return n.tail
	}
	return min(n.ranges[0].from, n.tail)
}

// count is the number of offsets in the set from one up to another.
func (n *Needs) count(from, to record.Offset) int64 {
	count := max(to-max(from, n.tail), 0)
	to = min(to, n.tail)
	i := sort.Search(len(n.ranges), func(i int) bool { return n.ranges[i].to > from })
	for ; from < to && i < len(n.ranges) && n.ranges[i].from < to; i++ {
		count += min(n.ranges[i].to, to) - max(n.ranges[i].from, from)
	}
	return int64(count)
}

// needsBefore returns the records that must stay: all from an offset on, all from a Holder's first one on, the
// unsettled ones, and the last one that readers of committed records can get.
func (r *Replica) needsBefore(before record.Offset, k SparseKeeper, memory int64) (*Needs, error) {
	needs := NewNeeds(min(before, r.firstNeeded(&Settings{})), memory)
	if err := k.ListUnsettled(r, needs); err != nil {
		return nil, err
	}
	end := r.Offsets().Stable
	needs.Keep(end-1, end)
	needs.normalize()
	return needs, nil
}
