package conformance

import (
	"errors"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// These tests show that consumers find their positions, although leader epochs and markers differ from Kafka's.

// eachConsumer runs a subtest for each client library that consumes.
func eachConsumer(t *testing.T, test func(t *testing.T, name string, cl client)) {
	t.Setenv("NODE_PATH", cache("js", "node_modules"))
	t.Run("franz-go", func(t *testing.T) { test(t, "franz-go", franz{}) })
	t.Run("sarama", func(t *testing.T) { test(t, "sarama", saramaClient{}) })
	for _, i := range []installed{java(), confluent(), kafkaPython(), kafkaJS()} {
		t.Run(i.name, func(t *testing.T) { test(t, i.name, i.orSkip(t)) })
	}
}

// readsExactly has a group read a topic, and requires the records with the numbers from one to before another.
func readsExactly(t *testing.T, c *cluster, cl client, group, topic string, from, to int) {
	var seen readings
	m := cl.join(t, c, group, topic, &seen)
	eventually(t, "the group has read the topic", func() error { return seen.complete(from, to) })
	if err := errors.Join(m.stop(), seen.exactly(from, to)); err != nil {
		t.Error(err)
	}
}

// TestUnsetLeaderEpoch resumes from an offset that a tool has committed with leader epoch 0.
func TestUnsetLeaderEpoch(t *testing.T) {
	const topic = "epochs"
	c := startCluster(t)
	c.createTopic(t, topic, 1)
	send(t, c, franz{}, topic, "none", 0, 10)
	eachConsumer(t, func(t *testing.T, group string, cl client) {
		offsets := kadm.Offsets{topic: {0: {Topic: topic, At: 5}}}
		if err := c.adm.CommitAllOffsets(testContext(t), group, offsets); err != nil {
			t.Fatal(err)
		}
		readsExactly(t, c, cl, group, topic, 5, 10)
	})
}

// TestConsumersPassMarkers reads transactions whose records are older than their markers. Each has added partition 1,
// and only the last has written to it.
func TestConsumersPassMarkers(t *testing.T) {
	const topic, transactions = "markers", 4
	c := startCluster(t)
	c.createTopic(t, topic, 2)
	p := c.client(t, kgo.TransactionalID(topic), kgo.MaxVersions(kversion.V3_0_0()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range transactions {
		ctx := testContext(t)
		r := &kgo.Record{Topic: topic, Partition: int32(i / (transactions - 1)), Key: []byte(key(i)),
			Value: []byte(value(i)), Timestamp: time.UnixMilli(stagedAt(i))}
		if err := errors.Join(p.BeginTransaction(), p.ProduceSync(ctx, r).FirstErr()); err != nil {
			t.Fatal(err)
		}
		add := kmsg.AddPartitionsToTxnRequest{TransactionalID: topic, ProducerID: r.ProducerID,
			ProducerEpoch: r.ProducerEpoch,
			Topics:        []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{1}}}}
		_, err := add.RequestWith(ctx, p)
		if err := errors.Join(err, p.EndTransaction(ctx, kgo.TryCommit)); err != nil {
			t.Fatal(err)
		}
	}
	eachConsumer(t, func(t *testing.T, group string, cl client) {
		readsExactly(t, c, cl, group, topic, 0, transactions)
		if r, err := cl.seek(t, c, topic, 0, "time", stagedAt(2)-1); err != nil || r.value != value(2) {
			t.Errorf("the seek by time has found %+v: %v", r, err)
		}
	})
}

// TestRetentionOfACommit has sarama ask for a longer retention than the brokers', whose minimum is a minute.
func TestRetentionOfACommit(t *testing.T) {
	const topic = "retained"
	c := startWith(t, nil, "--offsets-retention", "1m")
	c.createTopic(t, topic, 1)
	commit := func(group string, retention time.Duration) {
		cfg := saramaConfig(c)
		cfg.Version, cfg.Consumer.Offsets.Retention = sarama.V2_0_0_0, retention
		cl, err := sarama.NewClient(c.seeds(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		offsets, err := sarama.NewOffsetManagerFromClient(group, cl)
		if err != nil {
			t.Fatal(err)
		}
		defer offsets.Close() // commits
		partition, err := offsets.ManagePartition(topic, 0)
		if err != nil {
			t.Fatal(err)
		}
		partition.MarkOffset(1, "")
	}
	hasTopics := func(group string, want int) error {
		fetched, err := c.adm.FetchOffsets(testContext(t), group)
		return errors.Join(err, expect("topics with offsets", len(fetched), want))
	}
	commit("kept", time.Hour)
	others := []string{"a", "b", "c", "d", "e", "f"} // some have the same coordinator
	for _, group := range others {
		commit(group, 0)
	}
	<-time.After(time.Minute) // nothing can expire before
	for _, group := range others {
		eventually(t, "the offsets of the other groups expire", func() error { return hasTopics(group, 0) })
	}
	if err := hasTopics("kept", 1); err != nil {
		t.Error(err)
	}
}
