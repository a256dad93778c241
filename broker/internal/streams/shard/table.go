// Package shard has a stream's table of shards, and plans its changes. It does no I/O. The JSON encoding of a Table is
// a stored format.
package shard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// The limits of one stream.
const (
	OpenMax       = 256
	PartitionsMax = 1024 // of open and closed shards
	ListedMax     = 4096 // also counts the shards without a partition
	// OnDemandMin is the number of open shards below which idle ones are not merged.
	OnDemandMin = 4
)

// NoPartition is the partition of a shard that one change both creates and closes. Such a shard has no records. It
// exists because clients expect at most two parents and two children.
const NoPartition = -1

// ErrClosed is the cause of a forwarded append's error if its shard is closed. The batch is not stored.
var ErrClosed = errors.New("the shard is closed")

// ID identifies a shard within its stream. IDs are never reused, and a child's is above its parents'.
type ID int64

// String returns the ID as Kinesis writes it.
func (id ID) String() string { return fmt.Sprintf("shardId-%012d", int64(id)) }

// OpenEpoch is the shard epoch of the shard's partition while it takes records.
func (id ID) OpenEpoch() uint64 { return 2*uint64(id) + 2 }

// SealedEpoch is the shard epoch that closes the shard. It is below the OpenEpoch of every later shard.
func (id ID) SealedEpoch() uint64 { return id.OpenEpoch() + 1 }

// Shard holds the records with hash keys from First to Last, at the offsets from Start to before End.
type Shard struct {
	ID        ID            `json:"id"`
	Partition int32         `json:"partition"`
	First     Key           `json:"first"`
	Last      Key           `json:"last"`
	Parents   []ID          `json:"parents,omitempty"` // they may have expired
	Start     record.Offset `json:"start,omitempty"`
	End       record.Offset `json:"end,omitempty"` // only if Closed
	Closed    bool          `json:"closed,omitempty"`
	OpenedMs  int64         `json:"opened_ms,omitempty"`
	ClosedMs  int64         `json:"closed_ms,omitempty"`
}

// Middle returns the first key of the upper half of the shard's range.
func (s Shard) Middle() Key {
	high, low := s.Last.minus(s.First).previous().words()
	return s.Last.minus(keyOf(high>>1, high<<63|low>>1))
}

// Spare is the sealed, empty partition of an expired shard.
type Spare struct {
	Partition int32         `json:"partition"`
	End       record.Offset `json:"end"`
}

// Table lists the shards of a stream. The open ones cover each hash key once. A Table is immutable.
type Table struct {
	Revision  uint64  `json:"revision"`
	CreatedMs int64   `json:"created_ms"`
	OnDemand  bool    `json:"on_demand,omitempty"`
	Shards    []Shard `json:"shards"` // by ID
	// Pending are the shards that a change adds once their parents are sealed.
	Pending []Shard `json:"pending,omitempty"`
	Spares  []Spare `json:"spares,omitempty"`
	// Copied marks the table of a mirror until the promoted cluster has adopted it. It needs feature.MirroredState.
	Copied bool `json:"copied,omitempty"`
}

// New returns a table of n shards with equal ranges.
func New(n int, onDemand bool, nowMs int64) *Table {
	t := &Table{CreatedMs: nowMs, OnDemand: onDemand, Shards: make([]Shard, n)}
	for i := range t.Shards {
		t.Shards[i] = Shard{ID: ID(i), Partition: int32(i), First: boundary(i, n), Last: boundary(i+1, n).previous(),
			OpenedMs: nowMs}
	}
	return t
}

// Updating reports whether a change is in progress.
func (t *Table) Updating() bool { return len(t.Pending) > 0 }

// Find returns nil if the shard is pending, has expired or never existed.
func (t *Table) Find(id ID) *Shard {
	if i, ok := slices.BinarySearchFunc(t.Shards, id, func(s Shard, id ID) int { return cmp.Compare(s.ID, id) }); ok {
		return &t.Shards[i]
	}
	return nil
}

func (t *Table) where(keep func(Shard) bool) (out []Shard) {
	for _, s := range t.Shards {
		if keep(s) {
			out = append(out, s)
		}
	}
	return out
}

// Open returns the open shards in the order of their ranges.
func (t *Table) Open() []Shard {
	open := t.where(func(s Shard) bool { return !s.Closed })
	slices.SortFunc(open, func(a, b Shard) int { return a.First.Compare(b.First) })
	return open
}

// Locate returns the index of a key's shard in the result of Open.
func Locate(open []Shard, k Key) int {
	i, _ := slices.BinarySearchFunc(open, k, func(s Shard, k Key) int { return s.Last.Compare(k) })
	return i
}

// Children returns the shards that continue a closed one.
func (t *Table) Children(id ID) []Shard {
	return t.where(func(s Shard) bool { return slices.Contains(s.Parents, id) })
}

// Closing returns the open shards that the pending ones replace.
func (t *Table) Closing() []Shard {
	return t.where(func(s Shard) bool {
		return !s.Closed && slices.ContainsFunc(t.Pending, func(c Shard) bool { return slices.Contains(c.Parents, s.ID) })
	})
}

// next returns a copy for the next revision.
func (t *Table) next() *Table {
	next := *t
	next.Revision++
	next.Shards, next.Spares = slices.Clone(t.Shards), slices.Clone(t.Spares)
	return &next
}

// WithOnDemand returns the table with automatic scaling on or off.
func (t *Table) WithOnDemand(on bool) *Table {
	next := t.next()
	next.OnDemand = on
	return next
}

// Finish returns the table after the change in progress. ends has the end of each shard of Closing.
func (t *Table) Finish(ends []record.Offset, nowMs int64) *Table {
	next := t.next()
	nowMs = max(nowMs, t.Shards[len(t.Shards)-1].OpenedMs) // another broker's clock may have been ahead
	for i, parent := range t.Closing() {
		s := next.Find(parent.ID)
		s.Closed, s.End, s.ClosedMs = true, ends[i], nowMs
	}
	for _, s := range t.Pending {
		if s.OpenedMs = nowMs; s.Closed {
			s.ClosedMs = nowMs
		}
		next.Shards = append(next.Shards, s)
	}
	next.Pending = nil
	return next
}

// Expire returns the table without the closed shards for which expired is true, or nil if there are none. A shard stays
// as long as a parent does, so that readers can follow each key from its oldest record.
func (t *Table) Expire(expired func(Shard) bool) *Table {
	next := t.next()
	next.Shards = next.Shards[:0]
	for _, s := range t.Shards {
		if !s.Closed || !expired(s) || slices.ContainsFunc(s.Parents, func(id ID) bool { return next.Find(id) != nil }) {
			next.Shards = append(next.Shards, s)
		} else if s.Partition != NoPartition {
			next.Spares = append(next.Spares, Spare{s.Partition, s.End})
		}
	}
	if len(next.Shards) == len(t.Shards) {
		return nil
	}
	return next
}
