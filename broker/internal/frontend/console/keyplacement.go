package console

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// keySampleTime bounds the reads of keyPlacementNotes.
const keySampleTime = 2 * time.Second

// keyPlacementNotes warns if a topic's producers do not hash keys as the console does. It reads nothing if the user may
// not read the topic, or if a key index decides the partitions.
func keyPlacementNotes(ctx context.Context, b Broker, topic string, key []byte) []string {
	ctx, cancel := context.WithTimeout(ctx, keySampleTime)
	defer cancel()
	t, err := topicToWrite(ctx, whole(b), topic)
	if err != nil || len(t.Partitions) == 1 || t.KeyPartitioner != "" && t.KeyPartitioner != keyhash.Manual {
		return nil
	}
	if err := requirePermission(ctx, b, api.OpRead, api.ResourceTopic, topic); err != nil {
		return nil
	}
	d, err := b.DescribeTopic(ctx, topic)
	if err != nil {
		return nil
	}
	ranges := make([]replay.PartitionRange, len(d.Partitions))
	for i, p := range d.Partitions {
		ranges[i] = replay.PartitionRange{Start: p.LogStart, End: p.HighWatermark,
			Read: anywhere.ReadFunc(ctx, b, api.TopicPartition{Topic: topic, Partition: p.Partition})}
	}
	warning, better := replay.SampleKeys(ranges).Check(keyhash.Murmur2)
	if warning == "" {
		return nil
	}
	if better != "" {
		warning += fmt.Sprintf(". To follow that hash, choose partition %d",
			keyhash.Partition(better, key, int32(len(ranges))))
	}
	return []string{warning + "."}
}
