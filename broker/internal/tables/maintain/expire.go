package maintain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// snapshotsMax bounds the metadata file, which every commit writes and every query reads.
const snapshotsMax = 1000

// expiredMax bounds the snapshots that one commit removes. A catalog goes through all snapshots for each of them.
const expiredMax = 1000

// snapshotsWarned is well below the number of snapshots that fill format.MetadataBytesMax.
const snapshotsWarned = 20_000

// Expire returns the updates that remove the snapshots that are older than retention, or nil. It also removes the
// oldest ones beyond 1,000. It keeps those that a branch or a tag names. It also keeps all that the retention of the
// table or of a branch covers, however many those are.
//
// Each update has one snapshot, because Iceberg's Java library accepted no more until March 2025.
func Expire(m *format.Metadata, retention time.Duration, now time.Time) []format.Update {
	own, err := m.Retention()
	if err != nil || !m.GCEnabled() {
		return nil
	}
	kept, cutoff := protected(m, own, now), now.Add(-retention).UnixMilli()
	oldestFirst := slices.SortedStableFunc(slices.Values(m.Snapshots), func(a, b format.Snapshot) int {
		return cmp.Compare(a.SequenceNumber, b.SequenceNumber)
	})
	var updates []format.Update
	for _, s := range oldestFirst {
		tooMany := len(m.Snapshots)-len(updates) > snapshotsMax
		if !kept[s.ID] && (tooMany || s.TimestampMs < cutoff) {
			updates = append(updates, format.RemoveSnapshots([]int64{s.ID}))
		}
	}
	return updates[:min(len(updates), expiredMax)]
}

// ExpiryWarning says what an operator must change so that a table's snapshots expire, or returns "".
func ExpiryWarning(m *format.Metadata) string {
	if _, err := m.Retention(); err != nil {
		return "no snapshots expire: " + err.Error()
	}
	if len(m.Snapshots) > snapshotsWarned {
		return fmt.Sprintf("the table keeps over %d snapshots, and commits fail when its metadata reaches %d MiB: "+
			"check %s, history.expire.* and its branches and tags",
			snapshotsWarned, format.MetadataBytesMax>>20, format.GCProperty)
	}
	return ""
}

// protected returns the snapshots that no setting of the topic can expire.
func protected(m *format.Metadata, table format.Retention, now time.Time) map[int64]bool {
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
	for _, ref := range m.Refs {
		kept[ref.SnapshotID] = true
		if ref.Type != "branch" {
			continue
		}
		for s := byID[ref.SnapshotID]; s != nil && !visited[s.ID]; s = parent(s) {
			visited[s.ID] = true
		}
		branch, s := table.Of(ref), byID[ref.SnapshotID]
		for newer := range int64(len(m.Snapshots)) { // The bound ends a cycle of parents.
			if s == nil || newer >= branch.Count && !isRecent(s, branch, now) {
				break
			}
			kept[s.ID] = true
			s = parent(s)
		}
	}
	// A staged or rolled-back snapshot is on no branch.
	for id, s := range byID {
		if !visited[id] && isRecent(s, table, now) {
			kept[id] = true
		}
	}
	return kept
}

func isRecent(s *format.Snapshot, r format.Retention, now time.Time) bool {
	return r.AgeMs > 0 && now.UnixMilli()-s.TimestampMs <= r.AgeMs
}
