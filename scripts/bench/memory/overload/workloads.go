package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	logTopic     = "log"
	queueField   = `"QueueUrl":"http://127.0.0.1/000000000000/jobs"`
	pubsubTopic  = "projects/test/topics/events"
	subscription = "projects/test/subscriptions/workers"
	// fetchBytes is what readers of the log ask for, always from its start.
	fetchBytes = 16 << 20
	// readPause keeps readers from taking all processor time from the writers.
	readPause = 2 * time.Second
)

// workload is one kind of request. A write stores the value with the given ID.
type workload struct {
	name  string
	reads bool
	do    func(s *session, ctx context.Context, id string) error

	mu                      sync.Mutex
	succeeded, late, failed int
	lastError               string
}

func workloads() []*workload {
	return []*workload{
		{name: "gRPC produce", do: (*session).produce},
		{name: "gRPC produce stream", do: (*session).produceStream},
		{name: "gRPC read", do: (*session).read, reads: true},
		{name: "Kafka produce", do: (*session).kafkaProduce},
		{name: "Kafka fetch", do: (*session).kafkaFetch, reads: true},
		{name: "SQS send", do: (*session).sqsSend},
		{name: "SQS receive", do: (*session).sqsReceive, reads: true},
		{name: "Pub/Sub publish", do: (*session).publish},
		{name: "Pub/Sub pull", do: (*session).pull, reads: true},
		{name: "Pub/Sub REST publish", do: (*session).restPublish},
		{name: "Pub/Sub REST pull", do: (*session).restPull, reads: true},
		{name: "console produce", do: (*session).consoleProduce},
		{name: "console records", do: (*session).consoleRecords, reads: true},
	}
}

func (w *workload) run(ctx context.Context, r *rig, partition int, stalls bool, half time.Time) {
	s := &session{rig: r, partition: int32(partition), broker: r.leaders[partition], stalls: stalls}
	defer s.close()
	for {
		id := r.ledger.newID()
		err := w.do(s, ctx, id)
		if err == nil && !w.reads {
			r.ledger.acknowledged.Store(id, nil)
		}
		if ctx.Err() != nil {
			return
		}
		if !errors.Is(err, errEmpty) {
			if w.count(err, time.Now().After(half)); err != nil {
				s.nextBroker()
			}
		}
		if w.reads {
			time.Sleep(readPause)
		}
	}
}

func (w *workload) count(err error, late bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.failed, w.lastError = w.failed+1, err.Error()
	} else if w.succeeded++; late {
		w.late++
	}
}

var errEmpty = errors.New("the response has no records")

func expectData(bytes int, err error) error {
	if err == nil && bytes < 64<<10 {
		return errEmpty
	}
	return err
}

func (r *rig) createTopics(ctx context.Context, c *client.Client) error {
	t, err := c.Admin().CreateTopic(ctx, client.TopicSpec{Name: logTopic, Partitions: brokers})
	for i, p := range t.Partitions {
		r.leaders[i] = int(p.Replicas[0] - 1)
	}
	s := &session{rig: r}
	defer s.close()
	_, queueErr := s.callSQS(ctx, "CreateQueue", `{"QueueName":"jobs"}`)
	_, topicErr := s.callREST(ctx, http.MethodPut, pubsubTopic, "{}")
	_, subscriptionErr := s.callREST(ctx, http.MethodPut, subscription, `{"topic":"`+pubsubTopic+`"}`)
	return errors.Join(err, queueErr, topicErr, subscriptionErr)
}

func (s *session) produceRequest(id string) *pb.ProduceRequest {
	return &pb.ProduceRequest{Topic: logTopic, Partition: s.partition,
		Payload: &pb.ProduceRequest_Records{Records: &pb.Records{Records: []*pb.Record{{Value: valueOf(id)}}}}}
}

func (s *session) produce(ctx context.Context, id string) error {
	_, err := s.log(ctx).Produce(ctx, s.produceRequest(id))
	return err
}

func (s *session) produceStream(ctx context.Context, id string) error {
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.log(ctx).ProduceStream(call)
	if err != nil {
		return err
	}
	_ = stream.Send(s.produceRequest(id)) // Recv returns the error
	resp, err := stream.Recv()
	if resp.GetError() != nil {
		return errors.New(resp.ErrorMessage)
	}
	return err
}

func (s *session) read(ctx context.Context, _ string) error {
	resp, err := s.log(ctx).Read(ctx, &pb.ReadRequest{Topic: logTopic, Partition: s.partition, MaxBytes: fetchBytes})
	return expectData(len(resp.GetData().GetBatches()), err)
}

func kafkaError(code int16) error {
	if code != 0 {
		return fmt.Errorf("error code %d", code)
	}
	return nil
}

func (s *session) kafkaProduce(ctx context.Context, id string) error {
	b := record.NewBuilder(record.BuilderOptions{Compression: record.LZ4})
	if err := b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: valueOf(id)}); err != nil {
		return err
	}
	batch, err := b.Build()
	if err != nil {
		return err
	}
	resp, err := s.askKafka(ctx, &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: logTopic,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: s.partition, Records: batch}}}}})
	if err != nil {
		return err
	}
	return kafkaError(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

func (s *session) kafkaFetch(ctx context.Context, _ string) error {
	resp, err := s.askKafka(ctx, &kmsg.FetchRequest{Version: 6, ReplicaID: -1, MaxBytes: fetchBytes,
		Topics: []kmsg.FetchRequestTopic{{Topic: logTopic,
			Partitions: []kmsg.FetchRequestTopicPartition{{Partition: s.partition, PartitionMaxBytes: fetchBytes}}}}})
	if err != nil {
		return err
	}
	p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
	return expectData(len(p.RecordBatches), kafkaError(p.ErrorCode))
}

func (s *session) callSQS(ctx context.Context, action string, body ...string) (int, error) {
	return s.request(ctx, http.MethodPost, s.sqs[s.broker], awsjson.SQS.Header(action), body...)
}

func (s *session) sqsSend(ctx context.Context, id string) error {
	_, err := s.callSQS(ctx, "SendMessage", `{`+queueField+`,"MessageBody":"`, id, filler, `"}`)
	return err
}

func (s *session) sqsReceive(ctx context.Context, _ string) error {
	return expectData(s.callSQS(ctx, "ReceiveMessage",
		`{`+queueField+`,"MaxNumberOfMessages":10,"VisibilityTimeout":10,"WaitTimeSeconds":5}`))
}

func (s *session) publish(ctx context.Context, id string) error {
	_, err := pubsubpb.NewPublisherClient(s.channel(ctx, s.pubsub)).Publish(ctx,
		&pubsubpb.PublishRequest{Topic: pubsubTopic, Messages: []*pubsubpb.PubsubMessage{{Data: valueOf(id)}}})
	return err
}

func (s *session) pull(ctx context.Context, _ string) error {
	resp, err := pubsubpb.NewSubscriberClient(s.channel(ctx, s.pubsub)).Pull(ctx,
		&pubsubpb.PullRequest{Subscription: subscription, MaxMessages: 10})
	return expectData(len(resp.GetReceivedMessages())*len(filler), err)
}

func (s *session) callREST(ctx context.Context, method, path string, body ...string) (int, error) {
	return s.request(ctx, method, s.pubsub[s.broker]+"/v1/"+path, http.Header{}, body...)
}

func (s *session) restPublish(ctx context.Context, id string) error {
	_, err := s.callREST(ctx, http.MethodPost, pubsubTopic+":publish",
		`{"messages":[{"data":"`, base64.StdEncoding.EncodeToString([]byte(id)), filler64, `"}]}`)
	return err
}

func (s *session) restPull(ctx context.Context, _ string) error {
	return expectData(s.callREST(ctx, http.MethodPost, subscription+":pull", `{"maxMessages":10}`))
}

func (s *session) consoleProduce(ctx context.Context, id string) error {
	_, err := s.request(ctx, http.MethodPost, s.cluster.MetricsAddr(s.broker)+"/produce",
		http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, "topic="+logTopic+"&value=", id, filler)
	return err
}

// consoleRecords puts the ID in the address to bypass the console's cache.
func (s *session) consoleRecords(ctx context.Context, id string) error {
	return expectData(s.request(ctx, http.MethodGet,
		s.cluster.MetricsAddr(s.broker)+"/records?from=oldest&topic="+logTopic+"&id="+id, http.Header{}))
}
