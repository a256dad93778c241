package metadata

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
)

// The topic settings of reads by key (feature.KeyIndex).
const (
	KeyIndex       = "key.index"
	KeyPartitioner = "key.index.partitioner"
)

var parseKeyPartitioner = matching("murmur2|crc32|fnv1a|manual", "murmur2, crc32, fnv1a or manual")

// KeyPartitioner returns key.index.partitioner, or "" if the topic has no key index.
func (t *Topic) KeyPartitioner() string {
	if t.Settings[KeyIndex] != "true" {
		return ""
	}
	return cmp.Or(t.Settings[KeyPartitioner], keyhash.Murmur2)
}

// PartitionForKey returns the partition to which brokers send a key.
func (t *Topic) PartitionForKey(key []byte) int32 {
	return keyhash.Partition(t.KeyPartitioner(), key, int32(len(t.Partitions)))
}

// CheckFixedPartitions refuses to add partitions to a topic with a key index.
func (t *Topic) CheckFixedPartitions() error {
	if t.KeyPartitioner() == "" {
		return nil
	}
	return api.Errorf(api.CodeInvalidPartitions,
		"topic %q has %s=true: adding partitions would separate keys from their history", t.Name, KeyIndex)
}
