package maintain

import (
	"reflect"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// history returns a table whose snapshot i, counted from 1, has the ID i and is from second i.
func history(n int64) *format.Metadata {
	m := &format.Metadata{Refs: map[string]format.Ref{"main": {SnapshotID: n, Type: "branch"}}}
	for i := range n {
		m.Snapshots = append(m.Snapshots,
			format.Snapshot{ID: i + 1, ParentID: &i, SequenceNumber: i + 1, TimestampMs: 1000 * (i + 1)})
	}
	return m
}

func TestExpire(t *testing.T) {
	branched := history(7)
	branched.Snapshots[5].ParentID = &branched.Snapshots[2].ID
	branched.Refs["audit"] = format.Ref{SnapshotID: 5, Type: "branch"}
	branched.Refs["v1"] = format.Ref{SnapshotID: 2, Type: "tag"}
	for _, c := range []struct {
		name      string
		m         *format.Metadata
		retention time.Duration
		want      []int64
	}{
		{"no snapshots", &format.Metadata{}, 0, nil},
		{"all are recent", history(5), time.Hour, nil},
		{"some are old", history(5), 1997 * time.Second, []int64{1, 2}},
		{"all are old", history(3), 0, []int64{1, 2}},
		{"too many", history(snapshotsMax + 2), time.Hour, []int64{1, 2}},
		{"a branch and a tag", branched, 0, []int64{1, 3, 6}},
	} {
		var want []format.Update
		if c.want != nil {
			want = []format.Update{format.RemoveSnapshots(c.want)}
		}
		if got := Expire(c.m, c.retention, time.Unix(2000, 0)); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
