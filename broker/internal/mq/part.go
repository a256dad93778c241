package mq

import (
	"encoding/binary"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Part returns one partition of a durable queue as a queue of its own, with the same name and settings. Each part has
// its own ID, home and store. Part 0 is the queue itself.
func (q *Queue) Part(partition int32) *Queue {
	if partition == q.Partition {
		return q
	}
	part := *q
	part.Partition = partition
	head := binary.BigEndian.Uint64(q.ID[:]) ^ partMask(q.Partition) ^ partMask(partition)
	binary.BigEndian.PutUint64(part.ID[:], head)
	return &part
}

// partMask is 0 for partition 0. The factor is odd, so all partitions have different masks.
func partMask(partition int32) uint64 { return uint64(partition) * 0x9E3779B97F4A7C15 }

// TopicPartition returns the partition that stores a durable queue, or a part of one.
func (q *Queue) TopicPartition() api.TopicPartition {
	return api.TopicPartition{Topic: q.Topic, Partition: q.Partition}
}
