package e2e

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	ownids "github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// foreignValue marks the records that a test writes under the broker's producer IDs.
const foreignValue = "foreign"

// useNextIDs writes under the next producer IDs of the only broker, as a client could with a leader of an earlier
// release. Each ID gets that many batches.
func useNextIDs(t *testing.T, c *brokertest.Cluster, topic string, batches ...int32) {
	t.Helper()
	last, err := c.Broker(1).InitProducer(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range batches {
		for sequence := range n {
			batch := recordtest.Strings([]string{foreignValue},
				recordtest.Producer(ownids.OwnID(last.ID+1+int64(i)), 0, sequence))
			req := api.AppendRequest{TopicPartition: api.TopicPartition{Topic: topic}, Batch: batch}
			if _, err := c.Broker(1).Append(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestProducerIDsOfTheBroker(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true})
	b := c.Broker(1)
	appendKey := func(topic, value string, last, producer int64) error {
		_, err := pb.NewKeysClient(c.Any()).AppendKey(t.Context(), &pb.AppendKeyRequest{Topic: topic, Key: []byte("k"),
			ExpectedLastOffset: &last, ProducerId: producer,
			Records: &pb.Records{Records: []*pb.Record{{Value: []byte(value)}}}})
		return err
	}

	t.Run("relay", func(t *testing.T) {
		c.CreateTopic("relayed", 1, 1)
		useNextIDs(t, c, "relayed", 1, 7)
		for _, value := range []string{"a", "b"} {
			outcome := make(chan error, 1)
			req := api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "relayed"},
				Batch: recordtest.Strings([]string{value})}
			anywhere.Append(t.Context(), b, req, func(_ api.AppendResult, err error) { outcome <- err })
			if err := <-outcome; err != nil {
				t.Fatal(err)
			}
		}
		wantStored(t, c, "relayed", "a", "b")
	})
	t.Run("AMQP", func(t *testing.T) {
		p := dialConfirming(t, c, 1)
		p.declare("queue", amqp.Table{})
		c.Leader("queue", 0)
		useNextIDs(t, c, "queue", 1, 7)
		p.send("queue", "+", "a")
		p.send("queue", "++", "b", "c")
		wantStored(t, c, "queue", "a", "b", "c")
	})
	t.Run("conditional append", func(t *testing.T) {
		c.CreateTopic("keyed", 1, 1, "key.index", "true")
		useNextIDs(t, c, "keyed", 1)
		if err := appendKey("keyed", "a", int64(keys.NoOffset), 0); err == nil {
			t.Fatal("the append has passed for a duplicate")
		}
		if err := appendKey("keyed", "a", int64(keys.NoOffset), 0); err != nil {
			t.Fatal(err)
		}
		wantStored(t, c, "keyed", "a")
	})
	t.Run("clients", func(t *testing.T) {
		for _, topic := range []string{"relayed", "queue", "keyed"} {
			tp := api.TopicPartition{Topic: topic}
			producers, err := b.Producers(t.Context(), tp)
			if err != nil || len(producers) == 0 {
				t.Fatalf("%s has the producers %v: %v", topic, producers, err)
			}
			for _, p := range producers {
				fencing := func() []byte { return recordtest.Batch(1, 1, recordtest.Producer(p.ID, p.Epoch+1, 0)) }
				dialKafkaProducer(t, c).produce(topic, [][]byte{fencing()}, kerr.ClusterAuthorizationFailed)
				_, err := pb.NewLogClient(c.Any()).Produce(t.Context(),
					&pb.ProduceRequest{Topic: topic, Payload: &pb.ProduceRequest_Batch{Batch: fencing()}})
				for _, err := range []error{err, appendKey(topic, "b", 0, p.ID)} {
					if status.Code(err) != codes.PermissionDenied {
						t.Errorf("a gRPC call as producer %d: %v", p.ID, err)
					}
				}
				err = b.WriteMarker(t.Context(), tp, api.TransactionMarker{Producer: p.ProducerID})
				if api.CodeOf(err) != api.CodeClusterNotAuthorized {
					t.Errorf("a marker for producer %d: %v", p.ID, err)
				}
			}
		}
		if err := b.AbortTransaction(t.Context(), "__mq-1-0"); api.CodeOf(err) != api.CodeTransactionalIDNotAuthorized {
			t.Errorf("aborting the broker's transaction: %v", err)
		}
	})
}

// No producer has started before the quorum is lost, so the broker has only the IDs that it reserved at its start.
func TestProducersStartWithoutMetadataQuorum(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("events", 1, 1)
	leader := c.Leader("events", 0)
	for _, id := range others(c, leader) {
		c.Crash(id)
	}
	ctx, cancel := c.Context()
	defer cancel()

	kafka, err := kgo.NewClient(kgo.SeedBrokers(c.Broker(leader).KafkaAddr()))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	stored, err := kafka.ProduceSync(ctx, &kgo.Record{Topic: "events", Value: []byte("Kafka")}).First()
	if err != nil || stored.ProducerID < 0 {
		t.Fatalf("the Kafka producer has stored %+v: %v", stored, err)
	}
	if _, err := pb.NewLogClient(c.Conn(leader)).InitProducer(ctx, &pb.InitProducerRequest{}); err != nil {
		t.Errorf("the Go client gets no producer ID: %v", err)
	}
}
