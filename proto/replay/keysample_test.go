package replay

import (
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
)

// hashedTopic has a billion batches of one record in each of 50 partitions. Its keys are hashed over the first few.
func hashedTopic(hash string, hashedOver int32, valueBytes int, reads *int) []PartitionRange {
	ranges := make([]PartitionRange, 50)
	for p := range hashedOver {
		ranges[p] = PartitionRange{End: 1e9, Read: func(from record.Offset) (record.Read, error) {
			*reads++
			r := record.Record{Value: make([]byte, valueBytes)}
			for i := 0; r.Key == nil || keyhash.Partition(hash, r.Key, hashedOver) != p; i++ {
				r.Key = fmt.Append(nil, from, i)
			}
			b := record.NewBuilder(record.BuilderOptions{BaseOffset: from})
			if err := b.Append(r); err != nil {
				return record.Read{}, err
			}
			batch, err := b.Build()
			return record.Read{Batches: [][]byte{batch}, Next: from + 1}, err
		}}
	}
	return ranges
}

func TestSampleKeys(t *testing.T) {
	for _, stored := range hashes {
		reads := 0
		sample := SampleKeys(hashedTopic(stored.name, 50, 1, &reads))
		if reads != samplePartitionsMax*readsMax {
			t.Errorf("%d reads", reads)
		}
		for _, used := range hashes {
			warning, better := sample.Check(used.name)
			if (warning == "") != (used == stored) || warning != "" && better != stored.name {
				t.Errorf("%s in a topic of %s: %q, %q", used.name, stored.name, warning, better)
			}
		}
	}
	grown := SampleKeys(hashedTopic(keyhash.Murmur2, 7, 1, new(int)))
	if warning, better := grown.Check(keyhash.Murmur2); warning == "" || better != "" {
		t.Errorf("a topic that has gained partitions: %q, %q", warning, better)
	}
	reads := 0
	SampleKeys(hashedTopic(keyhash.CRC32, 50, sampleBytesMax, &reads))
	if reads != 1 {
		t.Errorf("%d reads of large batches", reads)
	}
}
