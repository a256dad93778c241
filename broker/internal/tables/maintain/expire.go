package maintain

import (
	"cmp"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// snapshotsMax bounds the metadata file, which every commit writes and every query reads.
const snapshotsMax = 1000

// Expire returns the updates that remove the snapshots that are older than retention, or nil. It also removes the
// oldest ones beyond 1,000. It keeps those that a branch or a tag names, and those that only other branches than main
// have.
func Expire(m *format.Metadata, retention time.Duration, now time.Time) []format.Update {
	kept, cutoff := protected(m), now.Add(-retention).UnixMilli()
	oldestFirst := slices.SortedStableFunc(slices.Values(m.Snapshots), func(a, b format.Snapshot) int {
		return cmp.Compare(a.SequenceNumber, b.SequenceNumber)
	})
	var ids []int64
	for _, s := range oldestFirst {
		tooMany := len(m.Snapshots)-len(ids) > snapshotsMax
		if !kept[s.ID] && (tooMany || s.TimestampMs < cutoff) {
			ids = append(ids, s.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return []format.Update{format.RemoveSnapshots(ids)}
}

func protected(m *format.Metadata) map[int64]bool {
	byID := make(map[int64]*format.Snapshot, len(m.Snapshots))
	for i := range m.Snapshots {
		byID[m.Snapshots[i].ID] = &m.Snapshots[i]
	}
	parent := func(s *format.Snapshot) *format.Snapshot {
		if s.ParentID == nil {
			return nil
		}
		return byID[*s.ParentID]
	}
	kept, visited := map[int64]bool{}, map[int64]bool{}
	if s := m.Current(); s != nil {
		kept[s.ID] = true
	}
	for s := m.Current(); s != nil && !visited[s.ID]; s = parent(s) {
		visited[s.ID] = true
	}
	for _, ref := range m.Refs {
		kept[ref.SnapshotID] = true
		if ref.Type != "branch" {
			continue
		}
		for s := byID[ref.SnapshotID]; s != nil && !visited[s.ID]; s = parent(s) {
			visited[s.ID], kept[s.ID] = true, true
		}
	}
	return kept
}
