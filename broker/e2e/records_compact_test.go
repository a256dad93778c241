package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
)

// compactingCluster compacts all the time, and checks its files every moment.
func compactingCluster(t *testing.T) *brokertest.Cluster {
	return brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.Compaction.Every = 20 * time.Millisecond
		cfg.Scrub = broker.ScrubConfig{BytesPerSecond: 256 << 20, Every: 100 * time.Millisecond}
		cfg.CompareEvery = 100 * time.Millisecond
	}})
}

// awaitCompacted waits until all replicas of t/0 are compacted up to an offset, and hold the same.
func awaitCompacted(c *brokertest.Cluster, upTo int64) {
	c.T.Helper()
	c.WaitReplicated("t", 0, 1, 2, 3)
	c.Eventually(fmt.Sprint("all replicas are compacted up to ", upTo), func() error {
		for _, id := range c.Running() {
			st, ok := c.Broker(id).LocalReplica(api.TopicPartition{Topic: "t"})
			if !ok || int64(st.Clean) < upTo {
				return fmt.Errorf("broker %d: up to %d (%v)", id, st.Clean, ok)
			}
		}
		return nil
	})
	c.EnsureSame("t", 0)
}

// TestCompactedTopic: what a changelog is to a stream processor. Clients of Kafka and of Flotilla read the newest value
// of each key from a topic that is compacted under them, and reach its end. So they do after a replica was rebuilt from
// the compacted ones.
func TestCompactedTopic(t *testing.T) {
	t.Parallel()
	c := compactingCluster(t)
	c.CreateTopic("t", 1, 3, "cleanup.policy", "compact", "segment.bytes", "65536", "min.cleanable.dirty.ratio", "0.01",
		"delete.retention.ms", "0")
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	defer cancel()
	producer := kafkaClient(t, c, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err := producer.ProduceSync(ctx, &kgo.Record{Value: []byte("no key")}).FirstErr(); !errors.Is(err,
		kerr.InvalidRecord) {
		t.Errorf("a record without a key: %v", err)
	}

	const keys, rounds = 40, 40
	want, last := map[string]string{}, int64(0)
	for round := range rounds {
		var batch []*kgo.Record
		for key := range keys {
			r := &kgo.Record{Key: fmt.Append(nil, key), Value: fmt.Appendf(nil, "%d %s", round, strings.Repeat("x", 1000))}
			if key%10 == 9 && round == rounds/2 {
				r.Value = nil
			}
			if key%10 == 9 && round > rounds/2 {
				continue
			}
			want[string(r.Key)] = string(r.Value)
			batch = append(batch, r)
		}
		results := producer.ProduceSync(ctx, batch...)
		if err := results.FirstErr(); err != nil {
			t.Fatal(err)
		}
		last = results[len(results)-1].Record.Offset
	}
	maps.DeleteFunc(want, func(_, value string) bool { return value == "" })

	check := func() {
		t.Helper()
		readers := map[string]func(each func(offset int64, key, value []byte)){
			"Kafka client": func(each func(int64, []byte, []byte)) {
				reader := kafkaClient(t, c,
					kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().AtStart()}}),
					kgo.FetchMinBytes(1<<20), kgo.FetchMaxWait(time.Second))
				for at := int64(-1); at < last; {
					fetches := reader.PollFetches(ctx)
					if err := fetches.Err(); err != nil {
						t.Fatal(err)
					}
					fetches.EachRecord(func(r *kgo.Record) {
						at = r.Offset
						each(r.Offset, r.Key, r.Value)
					})
				}
			},
			"Go client": func(each func(int64, []byte, []byte)) {
				cl, err := client.New([]string{c.Broker(1).GRPCAddr()})
				if err != nil {
					t.Fatal(err)
				}
				defer cl.Close()
				reader, err := cl.NewConsumer()
				if err != nil {
					t.Fatal(err)
				}
				defer reader.Close()
				if err := reader.Assign(client.Assignment{Topic: "t", Start: client.Earliest()}); err != nil {
					t.Fatal(err)
				}
				for at := int64(-1); at < last; {
					records, err := reader.Poll(ctx)
					if err != nil {
						t.Fatal(err)
					}
					for _, r := range records {
						at = r.Offset
						each(r.Offset, r.Key, r.Value)
					}
				}
			},
		}
		for name, read := range readers {
			got, before, n := map[string]string{}, int64(-1), 0
			read(func(offset int64, key, value []byte) {
				if offset <= before {
					t.Errorf("%s: offset %d after %d", name, offset, before)
				}
				before = offset
				n++
				if got[string(key)] = string(value); value == nil {
					delete(got, string(key))
				}
			})
			if !maps.Equal(got, want) {
				t.Errorf("%s: %d keys with other values than the %d written", name, len(got), len(want))
			}
			if n > keys*rounds/3 {
				t.Errorf("%s: %d records were read of a compacted topic to which %d were written", name, n, last+1)
			}
		}
	}
	awaitCompacted(c, last*3/4)
	check()

	follower := api.BrokerID(1)
	if c.Leader("t", 0) == follower {
		follower = 2
	}
	was, _ := c.Broker(follower).LocalReplica(api.TopicPartition{Topic: "t"})
	h := harm{"CRC of the first frame", ".log", 0,
		func(b []byte) []byte { return append(append(b[:68:68], "????"...), b[72:]...) }}
	// Compaction may replace or remove the file at any moment, so each attempt corrupts the first segment anew.
	c.Eventually("the damage of a compacted segment is found", func() error {
		path, err := replicaFile(c, follower, 0, h) // before the status, so that it is no file of the rebuilt replica
		st, ok := c.Broker(follower).LocalReplica(api.TopicPartition{Topic: "t"})
		if !ok || st.Err != nil || st.LocalID != was.LocalID {
			return nil
		}
		if err != nil {
			return err
		}
		if err := h.tryApply(path); err != nil {
			return err
		}
		return errors.New("nobody has looked yet")
	})
	awaitRebuilt(c, follower, 0, string(was.LocalID), "a compacted replica")
	awaitCompacted(c, last*3/4)
	check()
	if code := alterConfig(c, 1, topicConfig, "t", "cleanup.policy", "delete", false); code != 0 {
		t.Errorf("back to delete: error %d", code)
	}
	c.Eventually("records need no key any more", func() error {
		return producer.ProduceSync(ctx, &kgo.Record{Value: []byte("no key")}).FirstErr()
	})

	if code := alterConfig(c, 1, topicConfig, "t", "cleanup.policy", "compact", false); code != 0 {
		t.Errorf("to compact again: error %d", code)
	}
	keyless := last + 1
	want["0"] = strings.Repeat("y", 30_000)
	for range 10 { // several segments
		r, err := producer.ProduceSync(ctx, &kgo.Record{Key: []byte("0"), Value: []byte(want["0"])}).First()
		if err != nil {
			t.Fatal(err)
		}
		last = r.Offset
	}
	awaitCompacted(c, keyless+1)
	check() // the record without a key has gone
}
