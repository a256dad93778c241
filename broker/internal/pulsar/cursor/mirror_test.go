package cursor

import (
	"bytes"
	"reflect"
	"testing"
	"time"
)

var scheduled = Cursor{Acked: Set{{0, 3}, {5, 20}, {4096, 4100}}, Data: []byte("{}"), Pages: Pages{
	{Range{8, 20}, 1000, 10, Set{{9, 10}, {15, 16}}}, {Range{4096, 4100}, 2000, 4, nil}}}

func TestUntilSaysNothingAboutLaterOffsets(t *testing.T) {
	want := Cursor{Acked: Set{{0, 3}, {5, 12}}, Data: []byte("{}"), Pages: Pages{{Range{8, 12}, 1000, 4, Set{{9, 10}}}}}
	if got := scheduled.Until(12); !reflect.DeepEqual(got, want) || got.End() != 12 {
		t.Errorf("got %+v", got)
	}
}

// FuzzCopiedCursor: an imported cursor, with its mark, is the same after a checkpoint.
func FuzzCopiedCursor(f *testing.F) {
	f.Add(scheduled.Marshal())
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := Unmarshal(b)
		if err != nil {
			return
		}
		m, restored := NewMachine(), NewMachine()
		m.Apply(Encode(append(c.Events("s"), Event{Kind: MarkCopied, Name: "s"})...), time.Time{}, 1)
		checkpoint, err := m.Checkpoint()
		if err == nil {
			err = restored.Restore(checkpoint)
		}
		if err != nil || !restored.Copied("s") || !bytes.Equal(restored.Cursors()["s"].Marshal(), c.Marshal()) {
			t.Fatalf("%+v became %+v: %v", c, restored.Cursors(), err)
		}
	})
}
