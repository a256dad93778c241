package state

import (
	"encoding/hex"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestHoldsFollowTheCatalog(t *testing.T) {
	var holds Holds
	var c catalog.Catalog
	version := uint64(10)
	write := func(w api.ObjectWrite) {
		t.Helper()
		version++
		var err error
		c, err = c.Apply(catalog.Cluster(), version, catalog.Writes([]api.ObjectWrite{w}))
		if err != nil {
			t.Fatal(err)
		}
	}
	want := func(log Log, next record.Offset) {
		t.Helper()
		if got := holds.Next(c, log); got != next {
			t.Errorf("%+v: the next offset is %d, want %d", log, got, next)
		}
	}
	id := [16]byte{0xab}
	at := func(next ...record.Offset) Table {
		return Table{ClusterID: "here", TopicID: hex.EncodeToString(id[:]), Next: next}
	}
	log := Log{"here", "flights", id, 1}
	want(log, 0)
	write(Kind.Put("flights", at(5, 7)))
	want(log, 7)
	want(Log{"here", "flights", id, 2}, 0)
	want(Log{"restored", "flights", id, 1}, 0)
	want(Log{"here", "flights", [16]byte{1}, 1}, 0)
	if n := testing.AllocsPerRun(10, func() { holds.Next(c, log) }); n != 0 {
		t.Errorf("a known version costs %v allocations", n)
	}
	write(Kind.Put("flights", at(5, 9)))
	want(log, 9)

	write(Kind.Delete("flights"))
	want(log, 0)
	write(Kind.Put("gates", at(3)))
	want(Log{"here", "gates", id, 0}, 3)
	if len(holds.byTopic) != 1 {
		t.Errorf("a dropped table is still cached: %v", holds.byTopic)
	}
}
