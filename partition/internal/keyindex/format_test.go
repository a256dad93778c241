package keyindex

import (
	"bytes"
	"errors"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/crc"
)

// fixture is a run of format version 1, with the offsets 100 to 199.
func fixture(t testing.TB) []byte {
	b, err := os.ReadFile("testdata/v1.run")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestVersion1(t *testing.T) {
	b, c := fixture(t), Chunk{Next: 100, To: 500}
	for i := range b {
		b[i] ^= 0x10
		if !errors.Is(c.AddEncoded(b), errCorrupt) || !errors.Is(c.AddEncoded(b[:i]), errCorrupt) {
			t.Fatalf("corruption at byte %d was not noticed", i)
		}
		b[i] ^= 0x10
	}
	want := sorted([]Entry{{Hash([]byte("a")), 100}, {Hash([]byte("b")), 150}, {Hash([]byte("a")), 199}})
	if err := c.AddEncoded(b); err != nil || c.Next != 200 || !slices.Equal(c.Entries, want) {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestRunWithMoreBlocksThanFences(t *testing.T) {
	const blocks = fencesMax + 101
	b := bytes.NewBuffer(make([]byte, 0, (blocks+100)*blockBytes))
	w := newWriter(b, footer{To: blocks})
	for o := range record.Offset(blocks) {
		w.add(Entry{uint64(o / 3), o})
		w.endBlock()
	}
	finished := w.finish()
	src := bytes.NewReader(b.Bytes())
	r, err := openRun(src, src.Size())
	if finished != nil || err != nil || r.Stride != 2 {
		t.Fatal(finished, err)
	}
	reader := blockReader{run: r, src: src}
	for o := record.Offset(0); o+3 <= blocks; o += 3 {
		for backward, want := range map[bool][]record.Offset{false: {o, o + 1, o + 2}, true: {o + 2, o + 1, o}} {
			if got, err := reader.find(Query{uint64(o / 3), 0, blocks, backward, 9}); !slices.Equal(got, want) {
				t.Fatalf("got %v, want %v: %v", got, want, err)
			}
		}
	}
}

// FuzzRun gives its input valid checksums, to reach the decoders behind them.
func FuzzRun(f *testing.F) {
	b := fixture(f)
	f.Add(b[:64], b[blockBytes:len(b)-crcSize], Hash([]byte("a")))
	f.Fuzz(func(t *testing.T, block, trailer []byte, hash uint64) {
		b := le.AppendUint32(append(make([]byte, blockBytes), trailer...), crc.Sum(trailer))
		copy(b[:blockBytes], block)
		src := bytes.NewReader(b)
		r, err := openRun(src, src.Size())
		if err != nil {
			return
		}
		le.PutUint32(b, r.blockSum(0, b[:blockBytes]))
		found, _ := (&blockReader{run: r, src: src}).find(Query{hash, 0, math.MaxInt64, hash%2 == 0, 100})
		if slices.ContainsFunc(found, func(o record.Offset) bool { return o < r.From || o >= r.To }) {
			t.Fatalf("%v is outside of %+v", found, r.footer)
		}
		c, again := Chunk{Next: r.From, To: r.To}, Chunk{Next: r.From, To: r.To}
		if c.AddEncoded(b) != nil {
			return
		}
		if err := again.AddEncoded(c.Encode(r.From)); err != nil || !slices.Equal(again.Entries, sorted(c.Entries)) {
			t.Fatalf("%v became %v: %v", c.Entries, again.Entries, err)
		}
	})
}
