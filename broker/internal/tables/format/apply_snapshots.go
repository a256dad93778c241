package format

import (
	"fmt"
	"maps"
	"slices"
)

func (b *builder) addSnapshot(s *Snapshot) error {
	switch {
	case s == nil || s.ManifestList == "":
		return errIncomplete
	case s.ID == noSnapshot:
		return fmt.Errorf("a snapshot cannot have the ID %d", s.ID)
	case b.SnapshotByID(s.ID) != nil:
		return fmt.Errorf("%w: the snapshot %d exists", ErrConflict, s.ID)
	case s.SequenceNumber <= b.LastSequenceNumber:
		return fmt.Errorf("%w: the sequence number %d is not above %d", ErrConflict, s.SequenceNumber,
			b.LastSequenceNumber)
	case s.SchemaID != nil && b.SchemaByID(*s.SchemaID) == nil:
		return fmt.Errorf("the snapshot's schema %d does not exist", *s.SchemaID)
	}
	own := *s
	own.Summary = maps.Clone(s.Summary)
	b.Snapshots = append(b.Snapshots, own)
	b.added[s.ID] = s.TimestampMs
	b.LastSequenceNumber = s.SequenceNumber
	b.LastUpdatedMs = max(b.LastUpdatedMs, s.TimestampMs)
	return nil
}

// removeSnapshots ignores unknown IDs. It refuses the snapshot of a ref, which may be newer than the commit.
func (b *builder) removeSnapshots(ids []int64) error {
	gone := make(map[int64]bool, len(ids))
	for _, id := range ids {
		gone[id] = true
	}
	for name, ref := range b.Refs {
		if gone[ref.SnapshotID] {
			return fmt.Errorf("%w: the ref %.100q names the snapshot %d", ErrConflict, name, ref.SnapshotID)
		}
	}
	b.Snapshots = slices.DeleteFunc(b.Snapshots, func(s Snapshot) bool { return gone[s.ID] })
	b.Statistics = slices.DeleteFunc(b.Statistics, func(f StatisticsFile) bool { return gone[f.SnapshotID] })
	b.PartitionStatistics = slices.DeleteFunc(b.PartitionStatistics,
		func(f PartitionStatisticsFile) bool { return gone[f.SnapshotID] })
	// The earlier entries go too. A query for a time in a gap of the log would get the wrong snapshot.
	for i, entry := range slices.Backward(b.SnapshotLog) {
		if gone[entry.SnapshotID] {
			b.SnapshotLog = b.SnapshotLog[i+1:]
			break
		}
	}
	return nil
}

// logHead adds a new head of main to the snapshot log, whose times never go back.
func (b *builder) logHead(base *Metadata) {
	head, exists := b.Refs[MainBranch]
	old, existed := base.Refs[MainBranch]
	if !exists || existed && old.SnapshotID == head.SnapshotID {
		return
	}
	at, isNew := b.added[head.SnapshotID]
	if !isNew {
		at = b.LastUpdatedMs
	}
	if n := len(b.SnapshotLog); n > 0 {
		at = max(at, b.SnapshotLog[n-1].TimestampMs)
	}
	b.SnapshotLog = append(b.SnapshotLog, SnapshotLogEntry{head.SnapshotID, at})
	b.LastUpdatedMs = max(b.LastUpdatedMs, at)
}
