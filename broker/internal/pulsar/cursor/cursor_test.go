package cursor

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestSetMatchesABitmap(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var set Set
		var model [128]bool
		for range 40 {
			from := record.Offset(rng.IntN(100))
			r := Range{from, from + record.Offset(rng.IntN(8))}
			var missing int64
			for o := r.From; o < r.To; o++ {
				if !model[o] {
					model[o], missing = true, missing+1
				}
			}
			counted, touches, before := set.CountMissing(r, record.Gaps{}), set.Touches(r), len(set)
			if set.Add(r); counted != missing || r.From < r.To && touches != (len(set) <= before) {
				t.Fatalf("seed %d: adding %v gave %v: %d missing, touches %t", seed, r, set, counted, touches)
			}
			for o := range 110 {
				if got, want := int(set.Missing(record.Offset(o))), o+slices.Index(model[o:], false); got != want {
					t.Fatalf("seed %d: %v lacks %d after %d, want %d", seed, set, got, o, want)
				}
			}
		}
	}
}

func TestAddAllEqualsAddingEachRange(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		draw := func() (s Set) {
			for range rng.IntN(100) {
				from := record.Offset(rng.IntN(1000))
				s.Add(Range{from, from + record.Offset(rng.IntN(12))})
			}
			return s
		}
		got, other := draw(), draw()
		want := slices.Clone(got)
		for _, r := range other {
			want.Add(r)
		}
		got.AddAll(other)
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}

var example = Encode(Event{Put, "a", Cursor{Acked: Before(3)}}, Event{Kind: Put, Name: "b"},
	Event{Acknowledge, "a", Cursor{Acked: Set{{3, 4}, {7, 9}}}}, Event{SetProperties, "a", Cursor{Data: []byte("{}")}},
	Event{Kind: Delete, Name: "b"}, Event{Acknowledge, "b", Cursor{Acked: Before(1)}},
	Event{SetProducers, "", Cursor{Data: []byte("p")}})

func TestStoredFormat(t *testing.T) {
	m := NewMachine()
	if b, _ := m.Checkpoint(); b != nil {
		t.Fatalf("an unused machine has the checkpoint %q", b)
	}
	m.Apply(example, time.Time{}, 1)
	b, _ := m.Checkpoint()
	if held, _ := m.Held(); held != 4 || string(b) != "\xb1\x02\x05\x00\x00\x01p\x01\x01a\x02\x00\x04\x03\x02\x02{}" {
		t.Fatalf("holds %d, checkpoint %q", held, b)
	}
	m.Apply([]byte{header + 1}, time.Time{}, 2)
	if _, err := m.Checkpoint(); !errors.Is(err, wire.ErrNewerFormat) {
		t.Fatalf("after a newer command: %v", err)
	}
}

const pagedExample = "\xb1\x01\x06\x01a\x01\x00\x09\x00\x01\x04\x03\x63\x02\x01\x05\x01"

// Later releases must read this command.
func TestStoredPages(t *testing.T) {
	m := NewMachine()
	m.Apply(example, time.Time{}, 1)
	m.Apply([]byte(pagedExample), time.Time{}, 2)
	want := Cursor{Before(9), []byte("{}"), Pages{{Range{4, 7}, 99, 2, Set{{5, 6}}}}}
	if held, _ := m.Held(); held != 4 || m.PagesSize() != 2 || !reflect.DeepEqual(m.Cursors()["a"], want) {
		t.Fatalf("holds %d with %+v", held, m.Cursors())
	}
}

func FuzzCommand(f *testing.F) {
	f.Add(example)
	f.Add([]byte(pagedExample))
	f.Add([]byte(prepareExample))
	f.Add([]byte(resolveExample))
	f.Fuzz(func(t *testing.T, cmd []byte) {
		m, restored := NewMachine(), NewMachine()
		m.Apply(example, time.Time{}, 1)
		before := m.Cursors()
		if m.Apply(cmd, time.Time{}, 2) != nil {
			if !reflect.DeepEqual(before, m.Cursors()) {
				t.Fatal("a refused command changed the state")
			}
			return
		}
		b, _ := m.Checkpoint()
		err := restored.Restore(b)
		if again, _ := restored.Checkpoint(); err != nil || !bytes.Equal(b, again) || m.Ranges() != restored.Ranges() {
			t.Fatalf("%x was restored as %x: %v", b, again, err)
		}
	})
}
