package e2e

import (
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// The backup has the commit marker of one partition, and lacks those of another partition and of the group.
func TestRestoreWritesMissingCommitMarkers(t *testing.T) {
	t.Parallel()
	old := startBackupCluster(t, 1)
	ctx, cancel := old.Context()
	defer cancel()
	old.CreateTopic("slow", 1, 1, "segment.bytes", "65536")
	old.fill("slow", 3) // its active segment now has another name than those of the other partitions
	disk := vfs.NewFaulty(vfs.Unsynced(vfs.OS()))
	old.Stop(1)
	old.Restart(1, func(cfg *broker.Config) {
		writeThrough(cfg)
		cfg.Seams.PartitionFS = disk
	})
	old.CreateTopic("fast", 1, 1)
	const transactionalID, group, groupPartition = "a", "b", 2
	var stale pulsar.TransactionID
	old.Eventually("a Pulsar transaction", func() (err error) {
		stale, err = pulsar.Begin(ctx, old.Broker(1), 0, 10*time.Minute)
		return err
	})
	producer := kafkaClient(t, old.Cluster, kgo.TransactionalID(transactionalID))
	id, epoch, err := producer.ProducerID(ctx)
	old.must(err)
	b, tp := old.Broker(1), client.TopicPartition{Topic: "fast"}
	old.must(producer.BeginTransaction())
	old.must(producer.ProduceSync(ctx, &kgo.Record{Topic: "fast"}, &kgo.Record{Topic: "slow"}).FirstErr())
	ref := api.TransactionRef{TransactionalID: transactionalID, Producer: api.ProducerID{ID: id, Epoch: epoch}}
	old.must(b.CommitTransactionOffsets(ctx, api.TransactionOffsetsRequest{
		TransactionRef: ref, Register: true, Member: api.MemberRef{Group: group, Generation: -1},
		Offsets: []api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: tp.Topic}, Offset: 1}},
	}))

	held := make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	defer release()
	disk.Add(vfs.Rule{Op: vfs.OpWrite, Glob: "*[^1].log", Until: held})
	h, err := inspect.Of(b).Route.LedHere(ctx, api.TopicPartition{Topic: coordinators.Topic, Partition: groupPartition})
	old.must(err)
	h.Open().HoldCommands(held)
	old.must(producer.EndTransaction(ctx, kgo.TryCommit))
	old.until("one marker is written", func() bool { return old.replica(1, "fast").HighWatermark == 2 })
	old.until("the other one is held", func() bool { return disk.Hits() > 0 })
	info := old.backup()
	release()

	c := old.restore(1, info.ID)
	if offsets, err := c.admin().FetchOffsets(ctx, group, tp); err != nil || offsets[tp].Offset != 1 {
		t.Errorf("the group has %v, %v", offsets, err)
	}
	for topic, offset := range map[string]int64{"fast": 0, "slow": 3} {
		c.Produce(topic, 0, "later")
		reader := kafkaClient(t, c.Cluster, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.ConsumeStartOffset(kgo.NewOffset().At(offset)))
		if got := reader.PollFetches(ctx).Records(); len(got) == 0 || got[0].Offset != offset {
			t.Errorf("%s lacks the committed record", topic)
		}
	}
	_, err = c.Broker(1).EndTransaction(ctx, api.EndTransactionRequest{TransactionRef: ref, Commit: true})
	if api.CodeOf(err) != api.CodeUnknownProducer {
		t.Errorf("a producer of the old cluster gets %v", err)
	}
	var fresh pulsar.TransactionID
	c.Eventually("a Pulsar transaction", func() (err error) {
		fresh, err = pulsar.Begin(ctx, c.Broker(1), 0, 10*time.Minute)
		return err
	})
	if err := pulsar.End(ctx, c.Broker(1), stale, true); api.CodeOf(err) != pulsar.CodeNoTransaction {
		t.Errorf("Pulsar transaction %v of the old cluster gets %v beside the new %v", stale, err, fresh)
	}
	c.must(pulsar.CheckOpen(ctx, c.Broker(1), fresh))
}
