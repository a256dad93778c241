package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// panicking is a cluster of one broker, with all listeners, into which a test injects panics.
type panicking struct {
	*brokertest.Cluster
	next atomic.Pointer[[2]string]
}

func startPanicking(t *testing.T) *panicking {
	c := &panicking{}
	c.Cluster = brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMetrics(cfg)
		withSQS(cfg)
		withPubSub(cfg)
		cfg.Compaction.Every, cfg.Seams.RetentionEvery = 20*time.Millisecond, 50*time.Millisecond
		cfg.Scrub = broker.ScrubConfig{BytesPerSecond: 256 << 20, Every: 100 * time.Millisecond}
		cfg.Seams.BeforeTask = func(task, subject string) {
			at := c.next.Load()
			if at != nil && at[0] == task && strings.HasSuffix(subject, at[1]) && c.next.CompareAndSwap(at, nil) {
				panic(panics.ErrInjected)
			}
		}
	}})
	return c
}

// inject makes the next piece of work panic that has the task, and a subject with the suffix.
func (c *panicking) inject(task, suffix string) { c.next.Store(&[2]string{task, suffix}) }

func (c *panicking) awaitCount(task string, n float64) {
	c.T.Helper()
	eventually(c.Cluster, fmt.Sprintf("flotilla_recovered_panics_total{task=%q}", task), is(n))
}

func (c *panicking) awaitProblem(text string) {
	c.T.Helper()
	c.Eventually("the status has "+text, func() error {
		st, err := c.Broker(1).Status(c.T.Context())
		for _, p := range st.Problems {
			if strings.Contains(p.Problem, text) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("it has %v", st.Problems))
	})
}

// exchange sends one request on a new stream and waits for one response.
func exchange[Req, Resp any, S interface {
	Send(Req) error
	Recv() (Resp, error)
}](ctx context.Context, open func(context.Context, ...grpc.CallOption) (S, error), req Req) func() error {
	return func() error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := open(ctx)
		if err == nil {
			err = stream.Send(req)
		}
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
}

// Each request fails while its handler panics, and succeeds afterwards. The broker then has to stop cleanly.
func TestPanicInRequestHandler(t *testing.T) {
	t.Parallel()
	c := startPanicking(t)
	c.CreateTopic("orders", 1, 1)
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	defer cancel()
	kafka := func(req kmsg.Request) func() error {
		return func() error { _, err := c.TryKafka(1, req); return err }
	}
	get := func(url string) func() error {
		return func() error {
			resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + url)
			if err != nil {
				return err
			}
			return resp.Body.Close()
		}
	}
	metadata := kafka(&kmsg.MetadataRequest{Version: 4})
	produce := kafka(&kmsg.ProduceRequest{Version: 7, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batchOf(t, 0, "x")}}}}})
	create := kafka(&kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 60_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}}})
	log := pb.NewLogClient(c.Conn(1))
	read := func() error { _, err := log.Read(ctx, &pb.ReadRequest{Topic: "orders"}); return err }
	produceStream := exchange(ctx, log.ProduceStream,
		&pb.ProduceRequest{Topic: "orders", Payload: &pb.ProduceRequest_Batch{Batch: batchOf(t, 0, "x")}})
	ps := newPubSubClient(t, c.Cluster, 1)
	ps.create(ctx, &pubsubpb.Subscription{})
	getTopic := func() error { _, err := ps.GetTopic(ctx, &pubsubpb.GetTopicRequest{Topic: ordersTopic}); return err }

	counts := map[string]float64{}
	for _, step := range []struct {
		task, subject string
		request       func() error
	}{
		{panics.Kafka, "read", metadata}, {panics.Kafka, "decode", metadata}, {panics.Kafka, "admit", metadata},
		{panics.Kafka, "Metadata", metadata}, {panics.Kafka, "encode", metadata}, {panics.Kafka, "Produce", produce},
		{panics.Kafka, "Produce result", produce}, {panics.Kafka, "topic change", create},
		{panics.GRPC, "decode", read}, {panics.GRPC, "/Read", read}, {panics.GRPC, "encode", read},
		{panics.GRPC, "/ProduceStream", produceStream}, {panics.GRPC, "Produce result", produceStream},
		{panics.Background, "read", read},
		{panics.PubSub, "/GetTopic", getTopic},
		{panics.SQS, "GET", get(c.Broker(1).SQSAddr() + "/?Action=ListQueues")},
		{panics.Console, "GET", get(c.Broker(1).MetricsAddr() + "/topics")},
		{panics.Metrics, "GET", get(c.Broker(1).MetricsAddr() + "/metrics")},
	} {
		c.inject(step.task, step.subject)
		if err := step.request(); err == nil || ctx.Err() != nil {
			t.Fatalf("%s %s: got %v, want a prompt failure", step.task, step.subject, err)
		}
		counts[step.task]++
		c.awaitCount(step.task, counts[step.task])
		c.awaitProblem(fmt.Sprintf("task %s, count %v", step.task, counts[step.task]))
		c.Eventually(step.task+" "+step.subject+" works again", step.request)
	}

	c.inject(panics.GRPC, "Fetch requests")
	if exchange(ctx, log.Fetch, &pb.FetchRequest{})() == nil || ctx.Err() != nil {
		t.Error("a Fetch stream has outlived its reader")
	}
	c.awaitCount(panics.GRPC, counts[panics.GRPC]+1)
	c.inject(panics.PubSub, "StreamingPull requests")
	pull := ps.stream(ctx, 1)
	c.Eventually("a StreamingPull ends with its reader", func() error {
		if _, err := pull.Recv(); err == nil || ctx.Err() != nil {
			return errors.New("it is open")
		}
		return nil
	})
	c.inject(panics.Peer, "broker.problems")
	c.awaitProblem("task peer")
	browse(c.Cluster, 1, nil).shows("/", "recovered panic")
}

// The task stays suspended for one partition, which keeps serving. It goes on for other partitions.
func TestPanicSuspendsTask(t *testing.T) {
	t.Parallel()
	for task, settings := range map[string][]string{
		panics.Compaction: {"segment.bytes", "65536", "cleanup.policy", "compact"},
		panics.Retention:  {"segment.bytes", "65536", "retention.bytes", "65536"},
		panics.Scrub:      nil,
	} {
		t.Run(task, func(t *testing.T) {
			t.Parallel()
			const records = 6
			c := startPanicking(t)
			c.inject(task, "bad/0")
			producer := kafkaClient(t, c.Cluster, kgo.ProducerBatchCompression(kgo.NoCompression()),
				kgo.MetadataMinAge(50*time.Millisecond))
			for _, topic := range []string{"bad", "good"} {
				c.CreateTopic(topic, 1, 1, settings...)
				for range records {
					r := &kgo.Record{Topic: topic, Key: []byte("k"), Value: make([]byte, 40<<10)}
					if err := producer.ProduceSync(t.Context(), r).FirstErr(); err != nil {
						t.Fatal(err)
					}
				}
			}
			awaitWork := func(topic string) {
				if task == panics.Scrub {
					c.inject(task, topic+"/0") // it fires only if the partition is scrubbed
				}
				c.Eventually(task+" runs for "+topic, func() error {
					st, open := c.Broker(1).LocalReplica(api.TopicPartition{Topic: topic})
					if task == panics.Scrub && c.next.Load() == nil || open && st.Bytes < records*40<<10 {
						return nil
					}
					return fmt.Errorf("it has %d bytes", st.Bytes)
				})
			}
			c.awaitCount(task, 1)
			c.awaitProblem(task + " is suspended")
			eventually(c.Cluster, "flotilla_suspended_tasks", is(1))
			awaitWork("good")
			if got := len(c.ReadAll("bad", 0)); got != records {
				t.Errorf("%d of %d records are left", got, records)
			}
			alter := api.AlterTopicRequest{Name: "bad", Set: map[string]string{"segment.ms": "86400000"}}
			if _, err := c.Broker(1).AlterTopic(t.Context(), alter); err != nil {
				t.Fatal(err)
			}
			awaitWork("bad")
		})
	}
}

func TestPanicReopensReplica(t *testing.T) {
	t.Parallel()
	for _, task := range []string{panics.Service, panics.Replica} {
		t.Run(task, func(t *testing.T) {
			t.Parallel()
			c := startPanicking(t)
			c.CreateTopic("jobs", 1, 1, "queue", "true")
			c.Produce("jobs", 0, "job")
			c.inject(task, "jobs/0")
			delivered := func() error {
				got, err := c.Broker(1).ReceiveMessages(t.Context(),
					api.ReceiveRequest{QueueRef: api.QueueRef{Queue: "jobs"}, Max: 1, Lock: time.Second})
				if err == nil && (len(got) != 1 || string(got[0].Value) != "job") {
					return fmt.Errorf("got %v", got)
				}
				return err
			}
			_ = delivered() // it starts the queue's goroutines, and must return although one of them panics
			c.awaitCount(task, 1)
			eventually(c.Cluster, "flotilla_replica_failures_total", is(1))
			c.Eventually("the message is delivered", delivered)
		})
	}
}
