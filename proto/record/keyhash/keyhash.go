// Package keyhash has the rules by which Kafka clients choose the partition of a key.
package keyhash

import (
	"hash/crc32"
	"hash/fnv"

	"github.com/flotilla-log/flotilla/proto/record"
)

// The values of the topic setting key.index.partitioner.
const (
	Murmur2 = "murmur2" // the default of the Java client, franz-go, kafka-python and KafkaJS
	CRC32   = "crc32"   // the default of librdkafka
	FNV1a   = "fnv1a"   // the default of Sarama
	Manual  = "manual"  // the application chooses
)

// Partition returns the partition of a key, or -1 if there are no partitions. Any partitioner other than CRC32 and
// FNV1a stands for Murmur2.
func Partition(partitioner string, key []byte, partitions int32) int32 {
	switch {
	case partitions <= 0:
		return -1
	case partitioner == CRC32:
		return int32(crc32.ChecksumIEEE(key) % uint32(partitions))
	case partitioner == FNV1a:
		h := fnv.New32a()
		_, _ = h.Write(key)
		p := int32(h.Sum32()) % partitions
		return max(p, -p)
	}
	return record.PartitionForKey(key, partitions)
}
