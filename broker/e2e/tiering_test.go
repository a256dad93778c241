package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// hangingStore answers no Get while hangs is set.
type hangingStore struct {
	*objectstore.Memory
	hangs atomic.Bool
}

func (s *hangingStore) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if s.hangs.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s.Memory.Get(ctx, name, offset, length)
}

// tieredOrders is a cluster whose topic "orders" keeps only its active segment on disk.
type tieredOrders struct {
	kafkaUser
	store *hangingStore
	tp    api.TopicPartition
	sent  int
}

func startTieredOrders(t *testing.T, brokers int, settings ...string) *tieredOrders {
	t.Parallel()
	store := &hangingStore{Memory: objectstore.NewMemory(1)}
	c := brokertest.Start(t, brokertest.Options{Brokers: brokers, Tune: func(cfg *broker.Config) {
		cfg.Seams.ObjectStore, cfg.Seams.RetentionEvery = store, 20*time.Millisecond
		cfg.Seams.OwnerEvery = 100 * time.Millisecond
	}})
	c.CreateTopic("orders", 1, int32(brokers), append(settings,
		"remote.storage.enable", "true", "local.retention.bytes", "0", "segment.bytes", "65536")...)
	return &tieredOrders{kafkaUser: kafkaUser{c, kafkaClient(t, c)}, store: store, tp: api.TopicPartition{Topic: "orders"}}
}

// tieredValue has a size with which a segment holds three records.
func tieredValue(n int) string { return fmt.Sprintf("%020000d", n) }

func (c *tieredOrders) send(n int) {
	for ; n > 0; n, c.sent = n-1, c.sent+1 {
		c.Produce("orders", 0, tieredValue(c.sent))
	}
}

func (c *tieredOrders) leader() *broker.Broker { return c.Broker(c.Leader("orders", 0)) }

func (c *tieredOrders) awaitEvicted() (l api.ListedOffset) {
	c.T.Helper()
	c.Eventually("the sealed segments are evicted", func() (err error) {
		l, err = c.leader().ListOffset(c.T.Context(), c.tp, api.Position{Kind: api.PositionEarliest})
		if err == nil && int(l.LocalStart) < c.sent-3 {
			err = fmt.Errorf("%+v", l)
		}
		return err
	})
	return l
}

// objects lists what is below the prefixes of partitions.
func (c *tieredOrders) objects() (names []string) {
	for o, err := range c.store.Direct().List(c.T.Context(), "") {
		if c.ok(err); strings.Count(o.Name, "/") == 3 && strings.Contains(o.Name, "/0/") {
			names = append(names, o.Name)
		}
	}
	return names
}

func (c *tieredOrders) awaitObjects(want int) {
	c.T.Helper()
	c.Eventually("unused objects are deleted", func() error {
		if names := c.objects(); len(names) != want {
			return fmt.Errorf("want %d: %v", want, names)
		}
		return nil
	})
}

func (c *tieredOrders) fetch(partitions ...api.FetchPartition) []api.FetchResult {
	results, err := c.leader().Fetch(c.T.Context(), api.FetchRequest{Partitions: partitions, MaxWait: time.Minute})
	c.ok(err)
	return results
}

func TestTieredReplayWhileTheStoreFails(t *testing.T) {
	c := startTieredOrders(t, 3)
	c.CreateTopic("idle", 3, 1) // so that fetches have several partitions
	c.store.SetFaults(objectstore.Faults{Unavailable: 0.1, Truncate: 0.1, LoseResponse: 0.1})
	c.send(60)
	c.awaitEvicted()
	k := kafkaClient(t, c.Cluster, kgo.ConsumeTopics("orders", "idle"), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(20*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))
	ctx, cancel := c.Context()
	defer cancel()
	for next := 0; next < c.sent; {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); ctx.Err() != nil || errors.Is(err, kerr.OffsetOutOfRange) {
			t.Fatalf("at offset %d: %v", next, err)
		}
		for _, r := range fetches.Records() {
			if int(r.Offset) != next || string(r.Value) != tieredValue(next) {
				t.Fatalf("got offset %d, want %d", r.Offset, next)
			}
			if next++; next == 20 {
				c.Crash(c.Leader("orders", 0))
			}
		}
	}
}

func TestOffsetPendingUpload(t *testing.T) {
	c := startTieredOrders(t, 1)
	want := func(when string, offset int64) {
		t.Helper()
		if got := listOffset(c.Cluster, 1, 11, -6, -1, 0); got.ErrorCode != 0 || got.Offset != offset {
			t.Errorf("%s: %+v, want offset %d", when, got, offset)
		}
	}
	want("without records", -1)
	c.send(1)
	want("before the first upload", 0)
	_, err := c.leader().AlterTopic(t.Context(),
		api.AlterTopicRequest{Name: "orders", Set: map[string]string{"remote.storage.enable": "false"}})
	c.ok(err)
	want("without tiering", -1)
}

func TestTieredOffsetsAndEpochs(t *testing.T) {
	c := startTieredOrders(t, 1)
	c.send(10)
	first := termOf(c.Cluster, 1)
	c.awaitEvicted()
	c.Stop(1)
	c.Restart(1)
	c.send(10)
	local := int64(c.awaitEvicted().LocalStart)
	for timestamp, want := range map[int64]int64{0: 0, -1: 20, -2: 0, -4: local, -5: local - 1, -6: local} {
		if got := listOffset(c.Cluster, 1, 11, timestamp, -1, 0); got.ErrorCode != 0 || got.Offset != want {
			t.Errorf("timestamp %d: %+v, want offset %d", timestamp, got, want)
		}
	}
	req := &kmsg.OffsetForLeaderEpochRequest{Version: 4, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "orders",
		Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: first}}}}}
	got := brokertest.AskKafka[*kmsg.OffsetForLeaderEpochResponse](c.Cluster, 1, req).Topics[0].Partitions[0]
	if got.ErrorCode != 0 || got.EndOffset != 10 || got.LeaderEpoch != first {
		t.Errorf("the end of epoch %d: %+v", first, got)
	}
}

func TestTieredOutage(t *testing.T) {
	c := startTieredOrders(t, 1)
	c.CreateTopic("plain", 1, 1)
	c.Produce("plain", 0, "local")
	c.send(10)
	before := c.awaitEvicted()
	c.store.SetDown(true)
	c.send(10)
	if err := c.fetch(api.FetchPartition{TopicPartition: c.tp})[0].Err; api.CodeOf(err) != api.CodeStorageError {
		t.Errorf("a remote read: %v", err)
	}
	if got := c.fetch(api.FetchPartition{TopicPartition: c.tp, Offset: before.LocalStart})[0]; got.Bytes == 0 {
		t.Errorf("records that were not uploaded: %v", got.Err)
	}
	c.store.SetDown(false)
	c.awaitEvicted()

	c.store.hangs.Store(true)
	for offset := range record.Offset(18) { // more than there is room for as late reads
		got := c.fetch(api.FetchPartition{TopicPartition: c.tp, Offset: offset},
			api.FetchPartition{TopicPartition: api.TopicPartition{Topic: "plain"}})
		if got[0].Err != nil || got[1].Bytes == 0 {
			t.Fatalf("the fetch waited for the store: %v; %d local bytes", got[0].Err, got[1].Bytes)
		}
	}
}

func TestTieredCorruptObject(t *testing.T) {
	c := startTieredOrders(t, 1)
	c.send(10)
	c.awaitEvicted()
	name := c.objects()[0]
	flip := func() {
		b, version, err := c.store.Load(t.Context(), name)
		c.ok(err)
		b = slices.Clone(b)
		b[1000] ^= 1
		c.ok(c.store.Replace(t.Context(), name, b, version))
	}
	flip()
	err := c.fetch(api.FetchPartition{TopicPartition: c.tp})[0].Err
	if api.CodeOf(err) != api.CodeStorageError || !strings.Contains(err.Error(), name) {
		t.Fatalf("read: %v", err)
	}
	c.send(1)
	if flip(); len(c.ReadAll("orders", 0)) != 11 {
		t.Error("records are missing after the repair")
	}
}

func TestTieredSeek(t *testing.T) {
	c := startTieredOrders(t, 1, "queue", "true")
	c.send(12)
	b, ctx, ref := c.leader(), t.Context(), api.QueueRef{Queue: "orders"}
	c.ok(b.SeekQueue(ctx, ref, api.QueuePosition{Kind: api.PositionLatest}))
	c.awaitEvicted()
	c.ok(b.SeekQueue(ctx, ref, api.QueuePosition{Kind: api.PositionEarliest}))
	c.store.SetDown(true)
	req := api.ReceiveRequest{QueueRef: ref, Max: 1, Lock: time.Hour}
	if got, err := b.ReceiveMessages(ctx, req); len(got) > 0 || api.CodeOf(err) != api.CodeStorageError {
		t.Fatalf("during the outage: %d messages, %v", len(got), err)
	}
	if _, err := b.CountMessages(ctx, ref); err != nil && !api.CodeOf(err).Retriable() {
		t.Errorf("count during the outage: %v", err)
	}
	c.store.SetDown(false)
	req.Wait = 20 * time.Second
	for n := range c.sent {
		if got, err := b.ReceiveMessages(ctx, req); len(got) != 1 || string(got[0].Value) != tieredValue(n) {
			t.Fatalf("message %d: got %d, %v", n, len(got), err)
		}
	}
}

// Redpanda 9072 leaked objects. TestObjectStoreFromOutageToDeletion covers deleted topics (Pulsar 9962).
func TestTieredObjectsAreDeleted(t *testing.T) {
	c := startTieredOrders(t, 1)
	c.send(4)
	c.awaitEvicted()
	c.store.SetFaults(objectstore.Faults{LoseResponse: 0.5})
	c.send(27)
	c.awaitEvicted()
	c.store.SetFaults(objectstore.Faults{})
	c.awaitObjects(10)
	c.ok(c.alter(kmsg.ConfigResourceTypeTopic, "orders", "remote.storage.enable=false"))
	if c.send(9); len(c.ReadAll("orders", 0)) != 40 {
		t.Error("records are missing with tiering off")
	}
	c.ok(c.alter(kmsg.ConfigResourceTypeTopic, "orders", "retention.bytes=430000"))
	c.awaitObjects(4)
}

func TestTieredSettings(t *testing.T) {
	t.Run("with a store", func(t *testing.T) {
		c := startTieredOrders(t, 1, "retention.ms", "1000")
		for _, setting := range []string{"cleanup.policy=compact", "local.retention.ms=1001", "local.retention.ms=-1"} {
			if err := c.alter(kmsg.ConfigResourceTypeTopic, "orders", setting); !errors.Is(err, kerr.InvalidConfig) {
				t.Errorf("%s: %v", setting, err)
			}
		}
	})
	for level, want := range map[feature.Level]string{feature.Tiering - 1: "level", feature.Tiering: "object store"} {
		t.Run(want, func(t *testing.T) {
			_, err := startKafkaUser(t, level).Broker(1).CreateTopic(t.Context(),
				api.CreateTopicRequest{Name: "orders", Settings: map[string]string{"remote.storage.enable": "True"}})
			if api.CodeOf(err) != api.CodeInvalidConfig || !strings.Contains(err.Error(), want) {
				t.Error(err)
			}
		})
	}
}

// A share group holds back no eviction in a topic that is not a queue.
func TestTieredShareGroup(t *testing.T) {
	c := startTieredOrders(t, 1)
	c.send(12)
	c.awaitEvicted()
	earliest(t, c.Cluster, "late")
	c.store.SetFaults(objectstore.Faults{Unavailable: 0.3, Truncate: 0.3})
	var seen atomic.Int64
	work(t, c.Cluster, "late", "orders", func(r *kgo.Record) kgo.AckStatus {
		seen.Or(1 << r.Offset)
		return kgo.AckAccept
	})
	c.Eventually("all records are delivered", func() error {
		if seen.Load() != 1<<c.sent-1 {
			return fmt.Errorf("offsets %b", seen.Load())
		}
		return nil
	})
}
