package e2e

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// kafkaProducer sends batches over one connection to the first broker.
type kafkaProducer struct {
	t    *testing.T
	conn net.Conn
}

func dialKafkaProducer(t *testing.T, c *brokertest.Cluster) kafkaProducer {
	conn, err := net.Dial("tcp", c.Broker(1).KafkaAddr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return kafkaProducer{t, conn}
}

// produce sends batches in one request, so that the broker has each before it knows the outcome of the previous one.
func (p kafkaProducer) produce(topic string, batches [][]byte, want ...error) {
	p.t.Helper()
	req := &kmsg.ProduceRequest{Version: 9, Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: topic}}}
	for _, b := range batches {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Records: b})
	}
	resp, err := brokertest.TryKafkaOn(p.conn, req)
	if err != nil {
		p.t.Fatal(err)
	}
	var got []error
	for _, part := range resp.(*kmsg.ProduceResponse).Topics[0].Partitions {
		got = append(got, kerr.ErrorForCode(part.ErrorCode))
	}
	if !slices.Equal(got, want) {
		p.t.Fatalf("got %v, want %v", got, want)
	}
}

func wantStored(t *testing.T, c *brokertest.Cluster, topic string, want ...string) {
	t.Helper()
	var got []string
	for _, r := range c.ReadAll(topic, 0) {
		if string(r.Value) != foreignValue {
			got = append(got, string(r.Value))
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

// TestKafkaProducerThatIsNotKnown: a partition accepts such a producer at any sequence number, and keeps its order.
func TestKafkaProducerThatIsNotKnown(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	p := dialKafkaProducer(t, c)
	batch := func(sequence int32, value string) []byte {
		return recordtest.Strings([]string{value}, recordtest.Producer(7, 0, sequence))
	}

	c.CreateTopic("retried", 1, 1)
	p.produce("retried", [][]byte{recordtest.Corrupt(batch(5, "a")), batch(6, "b")},
		kerr.CorruptMessage, kerr.NotEnoughReplicas)
	p.produce("retried", [][]byte{batch(7, "c")}, kerr.NotEnoughReplicas)
	p.produce("retried", [][]byte{batch(5, "a"), batch(6, "b"), batch(7, "c")}, nil, nil, nil)
	p.produce("retried", [][]byte{batch(6, "b")}, nil)
	p.produce("retried", [][]byte{batch(9, "gap")}, kerr.OutOfOrderSequenceNumber)
	p.produce("retried", [][]byte{batch(4, "never stored")}, kerr.OutOfOrderSequenceNumber)
	wantStored(t, c, "retried", "a", "b", "c")

	c.CreateTopic("small", 1, 1, "max.message.bytes", "1024")
	p.produce("small", [][]byte{recordtest.Batch(1, 2000, recordtest.Producer(7, 0, 0))}, kerr.MessageTooLarge)
	p.produce("small", [][]byte{batch(1, "a")}, kerr.NotEnoughReplicas)
	p.produce("small", [][]byte{batch(1, "a")}, nil)
	wantStored(t, c, "small", "a")

	if err := c.Broker(1).DeleteTopic(t.Context(), api.DeleteTopicRequest{Name: "small"}); err != nil {
		t.Fatal(err)
	}
	c.CreateTopic("small", 1, 1)
	p.produce("small", [][]byte{batch(2, "b"), batch(3, "c")}, nil, nil)
	wantStored(t, c, "small", "b", "c")

	java := dialKafkaProducer(t, c)
	hello := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "apache-kafka-java", ClientSoftwareVersion: "4.1.0"}
	if _, err := brokertest.TryKafkaOn(java.conn, hello); err != nil {
		t.Fatal(err)
	}
	c.CreateTopic("moved", 1, 1)
	java.produce("moved", [][]byte{batch(6, "b")}, kerr.NotEnoughReplicas) // 5 is on its way to the previous leader
	java.produce("moved", [][]byte{batch(5, "a"), batch(6, "b")}, nil, nil)
	wantStored(t, c, "moved", "a", "b")

	c.CreateTopic("renumbered", 1, 1, "max.message.bytes", "1024")
	java.produce("renumbered", [][]byte{recordtest.Batch(1, 2000, recordtest.Producer(7, 0, 0)), batch(1, "a")},
		kerr.MessageTooLarge, kerr.NotEnoughReplicas)
	a := recordtest.Strings([]string{"a"}, recordtest.Producer(7, 1, 0))
	b := recordtest.Strings([]string{"b"}, recordtest.Producer(7, 1, 1))
	java.produce("renumbered", [][]byte{b}, kerr.NotEnoughReplicas) // the client has not read the refusal of a yet
	java.produce("renumbered", [][]byte{a, b}, nil, nil)
	wantStored(t, c, "renumbered", "a", "b")
}

// TestKafkaProducerResumesOnlyAfterAnUpgrade: the previous release would acknowledge a batch that was overtaken.
func TestKafkaProducerResumesOnlyAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		if cfg.ID == 3 {
			cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.ResumedProducers - 1}
		}
	}})
	req := api.CreateTopicRequest{Name: "t", Assignment: [][]api.BrokerID{{1}}}
	if _, err := c.Broker(1).CreateTopic(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	c.AwaitPreferred("t")
	batches := [][]byte{recordtest.Strings([]string{"a"}, recordtest.Producer(7, 0, 5))}
	dialKafkaProducer(t, c).produce("t", batches, kerr.UnknownProducerID)

	c.Stop(3)
	c.Restart(3, func(cfg *broker.Config) { cfg.Seams.Levels = feature.Supported() })
	c.Eventually("the feature level rises", func() error {
		if level := c.Broker(1).Metadata(nil).Level; level < feature.ResumedProducers {
			return fmt.Errorf("it is %d", level)
		}
		return nil
	})
	dialKafkaProducer(t, c).produce("t", batches, nil)
	wantStored(t, c, "t", "a")
}
