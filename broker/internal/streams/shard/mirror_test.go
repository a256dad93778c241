package shard

import (
	"encoding/json"
	"maps"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

// splitting returns a table in which shard 0 of two is being split.
func splitting(t testing.TB) *Table {
	table := New(2, false, 1)
	p := table.Plan()
	if err := p.Split(0, table.Shards[0].Middle()); err != nil {
		t.Fatal(err)
	}
	next, _, err := p.Begin(2)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func TestCheckRefusesInvalidTables(t *testing.T) {
	if err := splitting(t).Check(4); err != nil {
		t.Fatal(err)
	}
	for name, spoil := range map[string]func(*Table){
		"no shards":            func(t *Table) { t.Shards = nil },
		"a missing partition":  func(t *Table) { t.Pending[1].Partition = 4 },
		"a shared partition":   func(t *Table) { t.Spares = []Spare{{Partition: 1}} },
		"a repeated ID":        func(t *Table) { t.Shards[1].ID = 0 },
		"a gap":                func(t *Table) { t.Shards = t.Shards[:1] },
		"a gap after a change": func(t *Table) { t.Pending = t.Pending[:1] },
	} {
		table := splitting(t)
		spoil(table)
		if table.Check(4) == nil {
			t.Errorf("a table with %s is accepted", name)
		}
	}
}

func TestSparesAreSealedBelowLaterShards(t *testing.T) {
	table := splitting(t).Finish([]record.Offset{9}, 2).Expire(func(Shard) bool { return true })
	want := map[int32]uint64{0: ID(3).SealedEpoch(), 2: ID(2).OpenEpoch(), 3: ID(3).OpenEpoch()}
	if got := table.Epochs(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := table.Adopt(map[int32]record.Offset{0: 7}).Spares[0].End; got != 7 {
		t.Errorf("the spare partition ends at %d", got)
	}
}

// FuzzCopiedTable: a valid table stays valid when it is adopted.
func FuzzCopiedTable(f *testing.F) {
	seed, _ := json.Marshal(splitting(f))
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		var table Table
		if json.Unmarshal(b, &table) != nil || table.Check(4) != nil {
			return
		}
		ends := map[int32]record.Offset{}
		for p := range table.Epochs() {
			ends[p] = 5
		}
		if err := table.Adopt(ends).Check(4); err != nil {
			t.Fatal(err)
		}
	})
}
