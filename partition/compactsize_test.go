package partition

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// The producer's blocks span several equal values, and the broker's default blocks do not.
func TestCompactionBoundsRecompressedBatches(t *testing.T) {
	const count, decompressed = 5, 64 << 20
	sizes := map[record.Compression]int{record.Snappy: 40 << 10, record.LZ4: 50 << 10, record.Zstd: 1100 << 10}
	for codec, size := range sizes {
		t.Run(codec.String(), func(t *testing.T) {
			value := make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{}).Read(value)
			produced, err := record.Recompress(recordtest.Batch(count, 0,
				recordtest.Keys(func(i int) []byte { return []byte{byte(max(i, 1))} }),
				recordtest.Values(func(int) []byte { return value })), codec, decompressed)
			if err == nil {
				produced, err = record.Shrink(produced, decompressed)
			}
			if err == nil {
				err = record.ValidateRecords(produced, decompressed, true) // all Kafka clients can read it
			}
			if err != nil {
				t.Fatal(err)
			}
			grown, _, err := record.Filter(produced, decompressed, func(r *record.Record) bool { return r.Offset > 0 })
			if err != nil || len(grown) < 2*len(produced) {
				t.Fatalf("the batch should grow: from %d to %d bytes, %v", len(produced), len(grown), err)
			}
			if _, err := fitBatch(grown, size/2, size/2, decompressed); !errors.Is(err, ErrTooLarge) {
				t.Errorf("above the limit: %v", err)
			}

			r := &Replica{cfg: Config{Limits: Limits{StateBytes: decompressed}}}
			r.settings.Store(&Settings{MaxMessageBytes: len(produced)})
			c := &compactor{r: r, keys: newOffsetMap(0, count, 1<<10)}
			committed := func(record.Header) bool { return false }
			if _, err := c.noteKeys(produced, committed); err != nil {
				t.Fatal(err)
			}
			c.end = count
			out, err := c.edit(produced, committed)
			if err != nil || len(out) > len(produced) || !record.Intact(out) {
				t.Fatalf("compacted from %d to %d bytes: %v", len(produced), len(out), err)
			}
			left, err := record.Decode(out, decompressed)
			if err != nil || len(left) != count-1 {
				t.Fatalf("%d records are left: %v", len(left), err)
			}
			for i, got := range left {
				if int(got.Offset) != i+1 || !bytes.Equal(got.Value, value) {
					t.Errorf("record %d has changed", i+1)
				}
			}
		})
	}
}
