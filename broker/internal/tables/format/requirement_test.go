package format

import (
	"errors"
	"testing"
	"time"

	"github.com/apache/iceberg-go"
)

func TestANewSpecRequiresTheLastPartitionID(t *testing.T) {
	base := newTable().Metadata
	updates := SetSpec(base, iceberg.PartitionSpec{})
	changed := *base
	changed.LastPartitionID++
	c := NewCommit(must(ParseMetadata(must(base.Encode()))), updates)
	if _, err := Apply(&Table{Metadata: &changed}, c, time.Now()); !errors.Is(err, ErrConflict) {
		t.Errorf("got %v", err)
	}

	changed.LastPartitionID = 0
	c = NewCommit(must(ParseMetadata(must(changed.Encode()))), updates)
	if _, err := Apply(&Table{Metadata: &changed}, c, time.Now()); err != nil {
		t.Errorf("in a catalog that does not count the IDs, got %v", err)
	}
}

func TestAnExpiryRequiresEachRef(t *testing.T) {
	base := after(after(newTable(), 0, AddSnapshot(snapshot(1, 1, 0))...), 0, AddSnapshot(snapshot(2, 2, 0))...)
	base = after(base, 0, SetRef("audit", Ref{SnapshotID: 2, Type: Tag}))
	moved := after(base, 0, SetRef("audit", Ref{SnapshotID: 1, Type: Tag}))
	c := NewCommit(base.Metadata, []Update{RemoveSnapshots([]int64{1})})
	must(Apply(base, c, time.Now()))
	if _, err := Apply(moved, Commit{Requirements: c.Requirements}, time.Now()); !errors.Is(err, ErrConflict) {
		t.Errorf("got %v", err)
	}
}
