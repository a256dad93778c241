package archive

import (
	"encoding/hex"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/crc"
	"github.com/flotilla-log/flotilla/raftlog"
)

const far = 1 << 40

// next is an object of 10 records that continues the catalog.
func next(c *Catalog, term, nonce uint64) Entry {
	return Entry{Term: term, Nonce: nonce, Position: c.End.Position, Newest: 7, ObjectInfo: raftlog.ObjectInfo{
		FirstIndex: c.End.Index + 1, LastIndex: c.End.Index + 5, PrevTerm: 1, LastTerm: 2, BaseOffset: c.End.Offset,
		NextOffset: c.End.Offset + 10, MaxTimestamp: 6, FirstAborted: -1, SegmentBytes: 100, Size: 400, Checksum: 9}}
}

func filled(n int) *Catalog {
	c := new(Catalog)
	for range n {
		c.Archive(next(c, 3, 0xabc), 3, 0, far)
	}
	return c
}

// Redpanda PR 9620 listed a segment twice; KAFKA-15168 and Redpanda 16732 had overlaps and holes.
func TestArchiveMustContinueTheCatalog(t *testing.T) {
	for name, change := range map[string]func(*Entry){
		"the same object again": func(e *Entry) { *e = filled(1).Entries[0] },
		"overlapping offsets":   func(e *Entry) { e.BaseOffset-- },
		"overlapping indexes":   func(e *Entry) { e.FirstIndex-- },
		"a hole":                func(e *Entry) { e.BaseOffset++ },
		"no records":            func(e *Entry) { e.NextOffset = e.BaseOffset },
		"uncommitted records":   func(e *Entry) { e.NextOffset = far + 1 },
		"an earlier term":       func(e *Entry) { e.Term-- },
		"a page out of turn":    func(e *Entry) { e.Level = 1 },
	} {
		c := filled(1)
		e := next(c, 3, 1)
		if change(&e); c.Archive(e, 3, 0, far) || !reflect.DeepEqual(c, filled(1)) {
			t.Errorf("%s was accepted", name)
		}
	}
	c := filled(1)
	e := next(c, 3, 1)
	if e.BaseOffset += 2; !c.Archive(e, 3, e.BaseOffset, far) {
		t.Error("a hole below the log start was refused")
	}
	if c.Evict(far); c.LocalStart != 20 || c.Forget(c.End, 19) {
		t.Errorf("evicted what is not archived, or forgot what is not trimmed: %+v", c)
	}
}

// Uploads fail, leaders change and the log is trimmed. No snapshot calls an object garbage that is listed later, and
// the next leader finds everything that is not listed.
func TestGarbageAgainstModel(t *testing.T) {
	rng, store, term := rand.New(rand.NewPCG(1, 1)), map[string][]byte{}, uint64(1)
	r := Reader{Load: func(e Entry) ([]byte, error) { return store[e.Name()], nil }}
	snapshots := map[uint64]Reader{}
	for step := range 1700 {
		e, content := r.NextPage(term, rng.Uint64())
		if content == nil {
			e = next(&r.Catalog, term, rng.Uint64())
		}
		if store[e.Name()] = content; rng.IntN(8) > 0 && !r.Archive(e, term, 0, far) {
			t.Fatalf("%s was refused", e.Name())
		}
		if step%400 == 100 {
			logStart := record.Offset(step + 5)
			to, err := r.Skip(func(e Entry) bool { return e.NextOffset <= logStart })
			if err != nil || to.Offset != logStart-5 || !r.Forget(to, logStart) {
				t.Fatalf("log start %d: %+v, %v", logStart, to, err)
			}
			term++
			snapshots[term] = r
		}
	}
	if len(r.Entries) > 2*PageEntries+2 || r.Entries[0].Level != 2 {
		t.Fatalf("%d entries, from level %d", len(r.Entries), r.Entries[0].Level)
	}
	listed, at := map[string]bool{"notes.txt": true}, r.Start
	for e, err := range r.All(func(Entry) bool { return true }) {
		if listed[e.Name()] = true; err != nil || e.Level == 0 && e.BaseOffset != at.Offset {
			t.Fatalf("after %+v: %+v, %v", at, e, err)
		} else if e.Level == 0 {
			at = e.End()
		}
	}
	if store["notes.txt"] = nil; at != r.End {
		t.Fatalf("the objects end at %+v, not %+v", at, r.End)
	}
	for name := range store {
		if garbage, err := r.Garbage(name, term+1); err != nil || garbage == listed[name] {
			t.Fatalf("%s: garbage %v, listed %v, %v", name, garbage, listed[name], err)
		}
		for then, old := range snapshots {
			if garbage, _ := old.Garbage(name, then); garbage && listed[name] {
				t.Fatalf("the leader of term %d would delete %s", then, name)
			}
		}
	}
}

func TestStoredFormats(t *testing.T) {
	c := filled(1)
	c.Evict(10)
	page, _ := filled(PageEntries+1).NextPage(4, 0xdef)
	for _, v := range [][2]any{
		{hex.EncodeToString(c.Append(nil)), "0000000a14c80114020000020a020406f82a0014010c0e00c801a00612"},
		{page.Name(), "00000000000000000001-00000000000000000160-4-0000000000000def.1"},
		{page.Checksum, uint32(0xb1a0fd21)},
	} {
		if v[0] != v[1] {
			t.Errorf("got %#v, want %#v", v[0], v[1])
		}
	}
}

func FuzzCatalog(f *testing.F) {
	_, page := filled(PageEntries+1).NextPage(4, 1)
	f.Add(page)
	f.Add(filled(3).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if list, err := decodePage(b, Entry{Level: 1, ObjectInfo: raftlog.ObjectInfo{Checksum: crc.Sum(b)}}); err == nil {
			e, content := newPage(list, 1, 1)
			if again, err := decodePage(content, e); err != nil || !reflect.DeepEqual(again, list) {
				t.Fatalf("the page changes when it is written again: %v", err)
			}
		}
		var c, again Catalog
		if c.Decode(b) == nil && (again.Decode(c.Append(nil)) != nil || !reflect.DeepEqual(c, again)) {
			t.Fatal("the catalog changes when it is written again")
		}
	})
}
