package replay

import (
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
)

// The bounds of SampleKeys.
const (
	samplePartitionsMax   = 8
	sampleOffsetsMax      = 32      // before the end of each partition
	sampleBytesMax        = 1 << 20 // no read begins after this many
	sampleDecodedBytesMax = 8 << 20 // of one batch
)

// hashes are the partitioners of the common clients.
var hashes = [...]struct{ name, client string }{
	{keyhash.Murmur2, "the Java client"}, {keyhash.CRC32, "librdkafka"}, {keyhash.FNV1a, "Sarama"},
}

// PartitionRange is the part of a partition that SampleKeys may read. End is exclusive.
type PartitionRange struct {
	Start, End record.Offset
	Read       record.ReadFunc
}

// KeySample says which hashes explain the partitions of some records.
type KeySample struct {
	records int              // that have a key
	matches [len(hashes)]int // the records that are where each hash puts them
	bytes   int              // that were read
}

// SampleKeys reads a few recent records of a topic. partitions has all of its partitions, in order. The cost does not
// depend on the size of the topic. A partition that cannot be read adds nothing to the sample.
func SampleKeys(partitions []PartitionRange) (s KeySample) {
	sampled := 0
	for i, p := range partitions {
		if p.Start >= 0 && p.Start < p.End && sampled < samplePartitionsMax {
			s.read(p, int32(i), int32(len(partitions)))
			sampled++
		}
	}
	return s
}

var errSampled = errors.New("sampled")

func (s *KeySample) read(p PartitionRange, partition, partitions int32) {
	from := max(p.Start, p.End-sampleOffsetsMax)
	visit := func(r *record.Record) error {
		if r.Offset >= p.End {
			return errSampled
		}
		if r.Offset >= from && len(r.Key) > 0 { // librdkafka sends an empty key to any partition
			s.add(r.Key, partition, partitions)
		}
		return nil
	}
	for reads := 0; reads < readsMax && from < p.End && s.bytes < sampleBytesMax; reads++ {
		res, err := p.Read(from)
		if err != nil {
			return
		}
		for _, batch := range res.Batches {
			s.bytes += len(batch)
		}
		err = walk(res.Batches, sampleDecodedBytesMax, visit)
		if res.Release != nil {
			res.Release()
		}
		if err != nil || res.Next <= from {
			return
		}
		from = res.Next
	}
}

func (s *KeySample) add(key []byte, partition, partitions int32) {
	s.records++
	for i, h := range hashes {
		if keyhash.Partition(h.name, key, partitions) == partition {
			s.matches[i]++
		}
	}
}

// Check returns a warning if a hash of package keyhash would put a sampled key into another partition. Any other name
// stands for murmur2. better is the hash that explains the most records, if that is more than three in four.
func (s KeySample) Check(hash string) (warning, better string) {
	used, best := 0, 0
	for i, h := range hashes {
		if h.name == hash {
			used = i
		}
		if s.matches[i] > s.matches[best] {
			best = i
		}
	}
	if s.matches[used] == s.records {
		return "", ""
	}
	warning = fmt.Sprintf("%d of %d recent records are not in the partition that %s chooses for their key, so new "+
		"records and tombstones may miss the earlier ones", s.records-s.matches[used], s.records, hashes[used].name)
	if s.matches[best] == s.matches[used] || 4*s.matches[best] <= 3*s.records {
		return warning + "; the topic has gained partitions, or its producers choose them in other ways", ""
	}
	h := hashes[best]
	return fmt.Sprintf("%s; %s, the hash of %s, fits %d", warning, h.name, h.client, s.matches[best]), h.name
}

// MoveWarning is not empty if a record with a key returns to its topic, but to another partition.
func (in *Imported) MoveWarning(topic string, partition int32) string {
	returns := in.Topic == topic && in.Partition >= 0
	if !returns || len(in.Record.Key) == 0 || in.Partition == partition {
		return ""
	}
	return fmt.Sprintf("key %.60q was exported from partition %d and goes to partition %d, which breaks its order",
		in.Record.Key, in.Partition, partition)
}
