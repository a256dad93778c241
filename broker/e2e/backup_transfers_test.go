package e2e

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/client"
)

// accounts is the number of partitions of "ledger". Each is one account.
const accounts = 4

// runBank books each record of "transfers" as a debit and a credit, in transactions that include its offsets.
func (c *backupCluster) runBank(booked *atomic.Int64) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	seeds := kafkaSeeds(c.Cluster)
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			s, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(seeds...), kgo.TransactionalID("bank"),
				kgo.ConsumerGroup("bank"), kgo.InstanceID("bank"), kgo.ConsumeTopics("transfers"),
				kgo.DefaultProduceTopic("ledger"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
				kgo.MetadataMinAge(50*time.Millisecond), kgo.ProducerLinger(0))
			if err != nil {
				c.t.Error(err)
				return
			}
			for ctx.Err() == nil && book(ctx, s, booked) == nil {
			}
			s.Close()
		}
	})
	stop = func() { cancel(); wg.Wait() }
	c.t.Cleanup(stop)
	return stop
}

func book(ctx context.Context, s *kgo.GroupTransactSession, booked *atomic.Int64) error {
	fetches := s.PollRecords(ctx, 20)
	if err := fetches.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), brokertest.Patience)
	defer cancel()
	if err := s.Begin(); err != nil {
		return err
	}
	var entries []*kgo.Record
	for _, r := range fetches.Records() {
		id, from := fmt.Append(nil, r.Offset), int32(r.Offset%accounts)
		entries = append(entries, &kgo.Record{Partition: from, Key: id, Value: append([]byte("-"), r.Value...)},
			&kgo.Record{Partition: (from + 1) % accounts, Key: id, Value: r.Value})
	}
	committed, err := s.End(ctx, s.ProduceSync(ctx, entries...).FirstErr() == nil)
	if committed {
		booked.Add(int64(len(entries) / 2))
	}
	return err
}

// audit checks that a ledger has the first n transfers, each whole and once, and returns n.
func (c *backupCluster) audit(topic string) (n int64) {
	c.t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	for p := range int32(accounts) { // a transaction that stayed open would hide these
		c.Produce(topic, p, "end")
	}
	reader := kafkaClient(c.t, c.Cluster, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))
	defer reader.Close()
	c.audits[topic]++
	sum, entries := 0, map[string]int{}
	for ends := 0; ends < accounts*c.audits[topic]; {
		fetches := reader.PollFetches(ctx)
		c.must(fetches.Err())
		for _, r := range fetches.Records() {
			if amount, err := strconv.Atoi(string(r.Value)); err != nil {
				ends++
			} else {
				sum += amount
				entries[string(r.Key)]++
			}
		}
	}
	for id := range len(entries) {
		if got := entries[strconv.Itoa(id)]; got != 2 || sum != 0 {
			c.t.Fatalf("%s: the accounts add up to %d, and transfer %d of %d has %d entries", topic, sum, id, len(entries), got)
		}
	}
	return int64(len(entries))
}

func TestBackupKeepsTransfersWhole(t *testing.T) {
	t.Parallel()
	old := startBackupCluster(t, 3)
	old.CreateTopic("transfers", 1, 3)
	old.CreateTopic("ledger", accounts, 3, "segment.bytes", "65536")
	var booked atomic.Int64
	stopBank, sent := old.runBank(&booked), int64(0)
	stopFeed := old.repeat(func(ctx context.Context) {
		if sent < booked.Load()+100 {
			_, _ = old.TryProduce(ctx, "transfers", 0, fmt.Sprint(sent+1), "7", "20", "500")
			sent += 4
		}
	})
	awaitBookings := func() {
		from := booked.Load()
		old.until("more transfers are booked", func() bool { return booked.Load() >= from+20 })
	}
	var earlier []backup.Info
	for range 3 {
		awaitBookings()
		earlier = append(earlier, old.backup())
	}

	victim, acknowledged := old.Leader("ledger", 0), booked.Load()
	survivor := others(old.Cluster, victim)[0]
	finish := old.stalledBackup(survivor)
	old.Crash(victim)
	old.must(finish())
	t.Logf("commit pauses: %v, %v, %v", earlier[0].Pause, earlier[1].Pause, earlier[2].Pause)
	awaitBookings()
	stopFeed()
	stopBank()
	oldEpoch := old.Describe("ledger").GetPartitions()[0].GetLeaderEpoch()
	oldProducer, err := old.Broker(survivor).InitProducer(t.Context())
	old.must(err)

	c := old.restore(2, backup.Latest)
	tp := client.TopicPartition{Topic: "transfers"}
	offsets, err := c.admin().FetchOffsets(t.Context(), "bank", tp)
	c.must(err)
	restored := c.audit("ledger")
	if restored < acknowledged || offsets[tp].Offset != restored {
		t.Fatalf("%d transfers are booked, %d were before the backup, and the group is at %d", restored, acknowledged,
			offsets[tp].Offset)
	}
	total := c.Produce("transfers", 0, "1") + 1
	c.runBank(&booked)
	c.until("the bank resumes", func() bool {
		offsets, _ := c.admin().FetchOffsets(t.Context(), "bank", tp)
		return offsets[tp].Offset == total
	})
	if got := c.audit("ledger"); got != total {
		t.Errorf("%d of %d transfers are booked", got, total)
	}
	producer, err := c.Broker(1).InitProducer(t.Context())
	epoch := c.Describe("ledger").GetPartitions()[0].GetLeaderEpoch()
	if err != nil || producer.ID < oldProducer.ID+1<<31 || epoch <= oldEpoch {
		t.Errorf("producer %d after %d, leader epoch %d after %d: %v", producer.ID, oldProducer.ID, epoch, oldEpoch, err)
	}
	for _, info := range earlier {
		c.must(c.engine(1).RestoreTopic(t.Context(), info.ID, "ledger", info.ID))
		if n := c.audit(info.ID); n == 0 || n > restored {
			t.Errorf("backup %s has %d transfers, and the last one %d", info.ID, n, restored)
		}
	}
}
