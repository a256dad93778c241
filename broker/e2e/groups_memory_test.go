package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
)

// One coordinator partition can use the whole pool, and its followers count it. A full pool is an error that Kafka
// clients report.
func TestGroupsOfOnePartitionFillThePool(t *testing.T) {
	t.Parallel()
	const partitions, poolBytes = 4, 16 << 20
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		withMetrics(cfg)
		cfg.FitMemory(8 * poolBytes)
		cfg.OffsetsPartitions = partitions
	}})
	c.CreateTopic("orders", 16, 1)
	var offsets []api.OffsetCommit
	for p := range int32(16) {
		tp := api.TopicPartition{Topic: "orders", Partition: p}
		offsets = append(offsets, api.OffsetCommit{TopicPartition: tp, Metadata: strings.Repeat("m", 4096)})
	}
	// The characters 0 and 4 are multiples of the partitions, so all these names have the same coordinator.
	name := func(i int) string { return strings.ReplaceAll(fmt.Sprintf("%b", i), "1", "4") }
	// join needs more room than a commit.
	join := func(group string) error {
		at, _ := coordinator(c, group)
		return (&kafkaMember{c: c, at: at, group: group}).join(strings.Repeat("t", 30_000), "a", "b", "c")
	}
	ctx, stored := pool.WithUser(t.Context(), api.Anonymous), 0
	c.Eventually("a new group is refused", func() error {
		at, _ := coordinator(c, name(0))
		for ; stored < 1000; stored++ {
			err := c.Broker(at).CommitOffsets(ctx, api.MemberRef{Group: name(stored), Generation: -1}, offsets)
			if api.CodeOf(err) == api.CodeStorageFull {
				break
			} else if err != nil {
				return err
			}
		}
		if err := join(name(stored)); fmt.Sprint(err) != "error 44" { // POLICY_VIOLATION
			stored++
			return fmt.Errorf("the join got %v", err)
		}
		return nil
	})
	c.Stop(1)
	c.Restart(1)
	c.Eventually("each broker counts the groups once", func() error {
		for _, id := range c.Running() {
			used := metricsOf(c, id)[`flotilla_memory_pool_used_bytes{pool="groups"}`]
			if used < poolBytes*0.7 || used > poolBytes*1.2 {
				return fmt.Errorf("broker %d counts %v bytes", id, used)
			}
		}
		return nil
	})
}
