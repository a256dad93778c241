package cursor

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Scheduled messages on a page count as acknowledged in Cursor.Acked, and are held all the same.
func TestEachHeld(t *testing.T) {
	m := NewMachine()
	c := Cursor{Acked: Set{{0, 5}, {6, 100}}, Pages: Pages{{Range: Range{20, 30}, DueMs: 1, Count: 2}}}
	if err := m.Apply(Encode(c.Events("a")...), time.Now(), 1); err != nil {
		t.Fatal(err)
	}
	var got []Range
	m.EachHeld(func(from, to record.Offset) { got = append(got, Range{from, to}) })
	if want := []Range{{5, 6}, {100, math.MaxInt64}, {20, 30}}; !slices.Equal(got, want) {
		t.Errorf("it holds %v, want %v", got, want)
	}
}

func TestCompactionHoldsAllFromItsOldestMessageOn(t *testing.T) {
	m := NewMachine()
	c := Cursor{Acked: Set{{0, 5}, {6, 100}}}
	if err := m.Apply(Encode(c.Events(pulsar.CompactionSubscription)...), time.Now(), 1); err != nil {
		t.Fatal(err)
	}
	var got []Range
	m.EachHeld(func(from, to record.Offset) { got = append(got, Range{from, to}) })
	if want := []Range{{5, math.MaxInt64}}; !slices.Equal(got, want) {
		t.Errorf("it holds %v, want %v", got, want)
	}
}
