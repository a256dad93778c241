package maintain

import (
	"maps"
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
		{"a branch and a tag", branched, 0, []int64{1, 3, 4, 6}},
		{"a recent branch", branched, 1996 * time.Second, []int64{1, 3}},
	} {
		var want []format.Update
		for _, id := range c.want {
			want = append(want, format.RemoveSnapshots([]int64{id}))
		}
		if got := Expire(c.m, c.retention, time.Unix(2000, 0)); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestExpireHonoursTheTable(t *testing.T) {
	const gc, age, count = format.GCProperty, format.SnapshotAgeProperty, format.SnapshotCountProperty
	type properties = map[string]string
	type refs = map[string]format.Ref
	branch := func(head int64, count *int, ageMs *int64) format.Ref {
		return format.Ref{SnapshotID: head, Type: format.Branch, MinSnapshotsToKeep: count, MaxSnapshotAgeMs: ageMs}
	}
	for name, c := range map[string]struct {
		properties properties
		refs       refs
		want       []int64
	}{
		"gc is off":        {properties{gc: "false"}, nil, nil},
		"gc is malformed":  {properties{gc: "1"}, nil, nil},
		"gc is on":         {properties{gc: "TRUE"}, nil, []int64{1, 2, 3, 4}},
		"age":              {properties{age: "7000"}, nil, []int64{1, 2}},
		"largest age":      {properties{age: "9223372036854775807"}, nil, nil},
		"negative age":     {properties{age: "-1"}, nil, nil},
		"count":            {properties{count: "2"}, nil, []int64{1, 2, 3}},
		"malformed count":  {properties{count: "all"}, nil, nil},
		"age and count":    {properties{age: "7000", count: "4"}, nil, []int64{1}},
		"count of main":    {properties{count: "5"}, refs{"main": branch(5, new(3), nil)}, []int64{1, 2}},
		"age of main":      {properties{age: "1"}, refs{"main": branch(5, nil, new(int64(8000)))}, []int64{1}},
		"shared ancestors": {nil, refs{"audit": branch(3, new(2), nil)}, []int64{1, 4}},
		"inherited count":  {properties{count: "2"}, refs{"audit": branch(2, nil, nil)}, []int64{3}},
		"side branch":      {nil, refs{"main": branch(1, nil, nil), "audit": branch(5, new(2), nil)}, []int64{2, 3}},
		"on no branch":     {properties{age: "6000"}, refs{"main": branch(2, nil, nil)}, []int64{1, 3}},
	} {
		m := history(5)
		m.Properties = c.properties
		maps.Copy(m.Refs, c.refs)
		var got []int64
		for _, u := range Expire(m, 0, time.Unix(10, 0)) {
			got = append(got, u.SnapshotIDs...)
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestTheLongerRetentionApplies(t *testing.T) {
	m := history(snapshotsWarned + 1)
	m.Properties = map[string]string{format.SnapshotAgeProperty: "86400000"}
	if got := Expire(m, 0, time.Unix(86400, 0)); got != nil || ExpiryWarning(m) == "" {
		t.Errorf("beyond the limit of snapshots, got %d updates and the warning %q", len(got), ExpiryWarning(m))
	}
	m = history(5)
	m.Properties = map[string]string{format.SnapshotAgeProperty: "1"}
	if got := Expire(m, time.Hour, time.Unix(10, 0)); got != nil {
		t.Errorf("within the topic's retention, got %v", got)
	}
}

func TestALongHistoryExpiresInParts(t *testing.T) {
	got := Expire(history(3*expiredMax), 0, time.Unix(86400, 0))
	if len(got) != expiredMax || got[0].SnapshotIDs[0] != 1 {
		t.Errorf("got %d updates, or not the oldest snapshots", len(got))
	}
}
