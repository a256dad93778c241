package shard

import (
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Check validates the table of another cluster for a topic with that many partitions.
func (t *Table) Check(partitions int) error {
	all := slices.Concat(t.Shards, t.Pending)
	if len(t.Shards) == 0 || len(all) > ListedMax || partitions > PartitionsMax {
		return fmt.Errorf("it has %d shards in %d partitions", len(all), partitions)
	}
	used := make([]bool, partitions)
	use := func(p int32) bool {
		free := p >= 0 && int(p) < partitions && !used[p]
		if free {
			used[p] = true
		}
		return free
	}
	for i, s := range all {
		ordered := s.ID >= 0 && s.ID < 1<<62 && (i == 0 || s.ID > all[i-1].ID)
		parentsFirst := len(s.Parents) <= 2 && !slices.ContainsFunc(s.Parents, func(id ID) bool { return id >= s.ID })
		placed := s.Closed && s.Partition == NoPartition || use(s.Partition)
		ranges := s.First.Compare(s.Last) <= 0 && s.Start >= 0 && (!s.Closed || s.End >= s.Start)
		if !ordered || !parentsFirst || !placed || !ranges {
			return fmt.Errorf("%s is invalid", s.ID)
		}
	}
	for _, s := range t.Spares {
		if free := use(s.Partition); !free || s.End < 0 {
			return fmt.Errorf("the spare partition %d is invalid", s.Partition)
		}
	}
	if !t.coversKeys() || t.Updating() && !t.Finish(make([]record.Offset, len(t.Shards)), 0).coversKeys() {
		return errors.New("its open shards do not cover each hash key once")
	}
	return nil
}

func (t *Table) coversKeys() bool {
	open := t.Open()
	last := Key{}.previous()
	for i, s := range open {
		if s.First.previous() != last || i > 0 && s.First == (Key{}) {
			return false
		}
		last = s.Last
	}
	return CheckCount(len(open)) == nil && last == Key{}.previous()
}

// Epochs returns the shard epochs that the table's partitions must have. It leaves out those of the first shards while
// they are open, and those of pending shards.
func (t *Table) Epochs() map[int32]uint64 {
	epochs := map[int32]uint64{}
	for _, s := range t.Shards {
		if s.Closed && s.Partition != NoPartition {
			epochs[s.Partition] = s.ID.SealedEpoch()
		} else if !s.Closed && len(s.Parents) > 0 {
			epochs[s.Partition] = s.ID.OpenEpoch()
		}
	}
	for _, s := range t.Spares {
		epochs[s.Partition] = t.Shards[len(t.Shards)-1].ID.SealedEpoch()
	}
	return epochs
}

// Adopt returns the table of a promoted mirror, whose partitions have their Epochs and these ends. After a failover, a
// closed shard may end earlier than it did at the source.
func (t *Table) Adopt(ends map[int32]record.Offset) *Table {
	next := t.next()
	next.Copied = false
	for i, s := range next.Shards {
		if s.Closed && s.Partition != NoPartition {
			next.Shards[i].Start, next.Shards[i].End = min(s.Start, ends[s.Partition]), ends[s.Partition]
		}
	}
	for i, s := range next.Spares {
		next.Spares[i].End = ends[s.Partition]
	}
	return next
}
