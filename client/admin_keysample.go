package client

import (
	"context"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// SampleKeys reads a few of the last records that a topic had when it was described, to find out how its producers
// hash keys. The sample has what could be read before ctx ended. The call needs the permission to read the topic.
func (a *Admin) SampleKeys(ctx context.Context, t TopicDescription) replay.KeySample {
	ranges := make([]replay.PartitionRange, len(t.Partitions))
	for i, p := range t.Partitions {
		tp := TopicPartition{t.Topic, p.Partition}
		ranges[i] = replay.PartitionRange{Start: record.Offset(p.LogStartOffset), End: record.Offset(p.HighWatermark),
			Read: func(from record.Offset) (record.Read, error) { return a.client.readBatch(ctx, tp, from) }}
	}
	return replay.SampleKeys(ranges)
}
