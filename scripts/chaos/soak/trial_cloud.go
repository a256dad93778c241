package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"cloud.google.com/go/pubsub/v2"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	kinesistypes "github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	sqstypes "github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

var (
	sqsDriver = driver{name: "sqs", queue: true, sizeMax: 1e6, create: createWorkQueue, write: (*flow).writeSQS,
		read: (*flow).readSQS}
	pubSubDriver = driver{name: "pubsub", queue: true, sizeMax: 10e6, create: createSubscription,
		write: (*flow).writePubSub, read: (*flow).readPubSub}
	kinesisDriver = driver{name: "kinesis", backlogMax: queuedMax, sizeMax: 1e6, create: createStream,
		write: (*flow).writeKinesis, read: (*flow).readKinesis}
)

// inRequests divides messages of one size by the limits of a request, and sends one part after the other.
func inRequests(messagesMax, bytesMax int, send sender) sender {
	return func(messages []outgoing) error {
		for part := range slices.Chunk(messages, min(messagesMax, bytesMax/len(messages[0].body))) {
			if err := send(part); err != nil {
				return err
			}
		}
		return nil
	}
}

const sqsBatch = 10

func (f *flow) queueURL() *string {
	return new(f.scheme("http") + f.sqs.Addr() + "/000000000000/" + f.name)
}

func createWorkQueue(ctx context.Context, f *flow) error {
	_, err := newSQSClient(f.workload).CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: &f.name})
	return err
}

func (f *flow) writeSQS(_ int, use func(sender) error) error {
	api := newSQSClient(f.workload)
	return use(inRequests(sqsBatch, 1e6, func(messages []outgoing) error {
		in := &sqs.SendMessageBatchInput{QueueUrl: f.queueURL()}
		acknowledge := map[string]func(){}
		for i, m := range messages {
			id := strconv.Itoa(i)
			in.Entries = append(in.Entries,
				sqstypes.SendMessageBatchRequestEntry{Id: &id, MessageBody: new(string(m.body))})
			acknowledge[id] = m.acknowledged
		}
		out, err := api.SendMessageBatch(f.ctx, in)
		if err != nil {
			return err
		}
		for _, entry := range out.Successful {
			acknowledge[*entry.Id]()
		}
		return firstFailure(out.Failed)
	}))
}

func firstFailure(failed []sqstypes.BatchResultErrorEntry) error {
	if len(failed) == 0 {
		return nil
	}
	return errors.New(*failed[0].Code)
}

// pollInTurn calls poll for a reader until the flow ends, and pauses only after an error.
func (f *flow) pollInTurn(poll func() error) {
	f.loop(0, func(int) error {
		err := poll()
		if err != nil {
			_ = measure.Pause(f.ctx, retryPause)
		}
		return err
	})
}

func (f *flow) readSQS() error {
	for reader := range f.traffic.readers {
		api := newSQSClient(f.workload)
		f.pollInTurn(func() error {
			out, err := api.ReceiveMessage(f.ctx, &sqs.ReceiveMessageInput{QueueUrl: f.queueURL(), WaitTimeSeconds: 20,
				MaxNumberOfMessages: int32(f.prefetchCount(sqsBatch))})
			if err != nil || len(out.Messages) == 0 {
				return err
			}
			in := &sqs.DeleteMessageBatchInput{QueueUrl: f.queueURL()}
			for i, m := range out.Messages {
				f.deliver(reader, []byte(*m.Body), *m.MessageId)
				in.Entries = append(in.Entries,
					sqstypes.DeleteMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), ReceiptHandle: m.ReceiptHandle})
			}
			f.work(reader)
			deleted, err := api.DeleteMessageBatch(f.ctx, in)
			if err != nil {
				return err
			}
			return firstFailure(deleted.Failed)
		})
	}
	return nil
}

// resource returns the name of the flow's Pub/Sub topic or subscription.
func (f *flow) resource(collection string) string {
	return fmt.Sprintf("projects/%s/%s/%s", pubsubProject, collection, f.name)
}

func createSubscription(ctx context.Context, f *flow) error {
	c, err := newPubSubClient(ctx, f.workload)
	if err != nil {
		return err
	}
	err = createResource(ctx, func(ctx context.Context) (any, error) {
		return c.TopicAdminClient.CreateTopic(ctx, &pb.Topic{Name: f.resource("topics")})
	})
	if err != nil {
		return err
	}
	return createResource(ctx, func(ctx context.Context) (any, error) {
		return c.SubscriptionAdminClient.CreateSubscription(ctx,
			&pb.Subscription{Name: f.resource("subscriptions"), Topic: f.resource("topics")})
	})
}

func (f *flow) writePubSub(_ int, use func(sender) error) error {
	const overhead = 1000 // the library's limit of 10 MB includes the rest of a request
	c, err := newPubSubClient(f.ctx, f.workload)
	if err != nil {
		return err
	}
	publisher := c.Publisher(f.resource("topics"))
	defer publisher.Stop()
	return use(func(messages []outgoing) (first error) {
		var results []*pubsub.PublishResult
		for _, m := range messages {
			data := m.body[:min(len(m.body), pubsub.MaxPublishRequestBytes-overhead)]
			results = append(results, publisher.Publish(f.ctx, &pubsub.Message{Data: data}))
		}
		for i, result := range results {
			_, err := result.Get(f.ctx)
			if err == nil {
				messages[i].acknowledged()
			} else if first == nil {
				first = err
			}
		}
		return first
	})
}

func (f *flow) readPubSub() error {
	for reader := range f.traffic.readers {
		c, err := newPubSubClient(f.ctx, f.workload)
		if err != nil {
			return err
		}
		s := c.Subscriber(f.resource("subscriptions"))
		if f.smallPrefetch {
			s.ReceiveSettings.MaxOutstandingMessages = 10 // each refill waits for the library's timer of 100 ms
		}
		f.pollInTurn(func() error {
			return s.Receive(f.ctx, func(_ context.Context, m *pubsub.Message) {
				f.deliver(reader, m.Data, m.ID)
				f.work(reader)
				m.Ack()
			})
		})
	}
	return nil
}

func createStream(ctx context.Context, f *flow) error {
	_, err := newKinesisClient(f.workload).CreateStream(ctx,
		&kinesis.CreateStreamInput{StreamName: &f.name, ShardCount: new(int32(1))})
	if errors.As(err, new(*kinesistypes.ResourceInUseException)) { // an earlier attempt succeeded
		return nil
	}
	return err
}

func (f *flow) writeKinesis(_ int, use func(sender) error) error {
	api := newKinesisClient(f.workload)
	return use(inRequests(500, 5e6, func(messages []outgoing) error {
		in := &kinesis.PutRecordsInput{StreamName: &f.name}
		for _, m := range messages {
			in.Records = append(in.Records, kinesistypes.PutRecordsRequestEntry{PartitionKey: &m.key, Data: m.body})
		}
		out, err := api.PutRecords(f.ctx, in)
		if err != nil {
			return err
		}
		for i, r := range out.Records {
			if r.ErrorCode == nil {
				messages[i].acknowledged()
			} else {
				err = errors.New(*r.ErrorCode)
			}
		}
		return err
	}))
}

func (f *flow) readKinesis() error {
	const idlePause = 200 * time.Millisecond
	for reader := range f.traffic.readers {
		api := newKinesisClient(f.workload)
		from := &kinesis.GetShardIteratorInput{StreamName: &f.name, ShardId: new("shardId-000000000000"),
			ShardIteratorType: kinesistypes.ShardIteratorTypeTrimHorizon, StartingSequenceNumber: f.checkpoints[reader]}
		if f.checkpoints[reader] != nil {
			from.ShardIteratorType = kinesistypes.ShardIteratorTypeAfterSequenceNumber
		}
		var start *kinesis.GetShardIteratorOutput
		err := eventually(f.ctx, func(ctx context.Context) (err error) {
			start, err = api.GetShardIterator(ctx, from)
			return err
		})
		if err != nil {
			return err
		}
		in := &kinesis.GetRecordsInput{ShardIterator: start.ShardIterator}
		if f.smallPrefetch {
			in.Limit = new(int32(10))
		}
		f.pollInTurn(func() error {
			out, err := api.GetRecords(f.ctx, in)
			if err != nil {
				return err
			}
			in.ShardIterator = out.NextShardIterator
			for _, r := range out.Records {
				f.deliver(reader, r.Data, *r.SequenceNumber)
				f.checkpoints[reader] = r.SequenceNumber
			}
			if len(out.Records) == 0 {
				return measure.Pause(f.ctx, idlePause)
			}
			f.work(reader)
			return nil
		})
	}
	return nil
}
