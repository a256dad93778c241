package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// smallDisk has more free space than twice the reserve, and less than the partition needs.
type smallDisk struct{ vfs.FS }

func (smallDisk) FreeBytes(string) (int64, error) { return 256 << 10, nil }

func TestRepairOfCompactedPartitionLeavesSmallSpare(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.DiskReserve, cfg.ReplaceAfter, cfg.Compaction.Every = 64<<10, time.Second, 20*time.Millisecond
		if cfg.ID == 4 {
			cfg.Seams.PartitionFS = smallDisk{cfg.Seams.PartitionFS}
		}
	}})
	c.CreateTopic("t", 1, 3, "cleanup.policy", "compact", "segment.bytes", "65536")
	producer := kafkaClient(t, c, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 20 {
		r := &kgo.Record{Key: fmt.Append(nil, i), Value: make([]byte, 50<<10)}
		if err := producer.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	c.Eventually("the replicas are compacted", func() error {
		for _, id := range c.Running() {
			if s, _ := c.Broker(id).LocalReplica(api.TopicPartition{Topic: "t"}); s.Clean == 0 {
				return fmt.Errorf("that of broker %d is not", id)
			}
		}
		return nil
	})
	c.Add(4)
	c.Stop(3)
	c.Eventually("the repair has chosen the only spare", func() error {
		if on := c.Broker(1).Metadata([]string{"t"}).Topics[0].Partitions[0].Replicas; !slices.Contains(on, 4) {
			return fmt.Errorf("the replicas are on %v", on)
		}
		return nil
	})
	c.Add(5)
	c.WaitReplicated("t", 0, 1, 2, 5)
	c.EnsureSame("t", 0)
}
