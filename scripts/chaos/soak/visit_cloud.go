package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"cloud.google.com/go/pubsub/v2"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
)

// viaSQS deletes its queue while the message is in flight.
func (v visit) viaSQS(ctx context.Context) error {
	api := newSQSClient(v.workload)
	q, err := api.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: &v.id, Tags: map[string]string{v.id: v.id}})
	if err != nil {
		return err
	}
	if _, err := api.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: q.QueueUrl, MessageBody: &v.id}); err != nil {
		return err
	}
	out, err := api.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: q.QueueUrl, WaitTimeSeconds: 15})
	if err != nil {
		return err
	}
	if len(out.Messages) != 1 {
		return fmt.Errorf("received %d messages", len(out.Messages))
	}
	_, err = api.DeleteQueue(ctx, &sqs.DeleteQueueInput{QueueUrl: q.QueueUrl})
	return errors.Join(err, v.expect(*out.Messages[0].Body))
}

func (v visit) viaKinesis(ctx context.Context) error {
	k := newKinesisClient(v.workload)
	_, err := k.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: &v.id, ShardCount: new(int32(1))})
	if err != nil {
		return err
	}
	put, err := k.PutRecord(ctx, &kinesis.PutRecordInput{StreamName: &v.id, PartitionKey: &v.id, Data: []byte(v.id)})
	if err != nil {
		return err
	}
	it, err := k.GetShardIterator(ctx, &kinesis.GetShardIteratorInput{StreamName: &v.id, ShardId: put.ShardId,
		ShardIteratorType: types.ShardIteratorTypeTrimHorizon})
	if err != nil {
		return err
	}
	out, err := k.GetRecords(ctx, &kinesis.GetRecordsInput{ShardIterator: it.ShardIterator})
	if err != nil {
		return err
	}
	if len(out.Records) != 1 {
		return fmt.Errorf("read %d records", len(out.Records))
	}
	_, err = k.DeleteStream(ctx, &kinesis.DeleteStreamInput{StreamName: &v.id})
	return errors.Join(err, v.expect(string(out.Records[0].Data)))
}

// viaPubSub deletes a filtered subscription while its stream is open.
func (v visit) viaPubSub(ctx context.Context) error { return v.withSubscription(ctx, v.pullOnStream) }

// viaPubSubLibrary receives as applications do: the library opens a stream again when it ends with UNAVAILABLE.
func (v visit) viaPubSubLibrary(ctx context.Context) error {
	return v.withSubscription(ctx, v.receiveOne)
}

// withSubscription creates a filtered subscription with one message, and deletes it after read.
func (v visit) withSubscription(
	ctx context.Context, read func(context.Context, *pubsub.Client, string) error,
) (err error) {
	const topic = "projects/" + pubsubProject + "/topics/" + lastingNews
	c, err := newPubSubClient(ctx, v.workload)
	if err != nil {
		return err
	}
	api, name := c.SubscriptionAdminClient, "projects/"+pubsubProject+"/subscriptions/"+v.id
	_, err = api.CreateSubscription(ctx,
		&pb.Subscription{Name: name, Topic: topic, Filter: fmt.Sprintf("attributes.visitor = %q", v.id)})
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, api.DeleteSubscription(v.ctx, &pb.DeleteSubscriptionRequest{Subscription: name}))
	}()
	_, err = c.TopicAdminClient.Publish(ctx, &pb.PublishRequest{Topic: topic,
		Messages: []*pb.PubsubMessage{{Data: []byte(v.id), Attributes: map[string]string{"visitor": v.id}}}})
	if err != nil {
		return err
	}
	return read(ctx, c, name)
}

func (v visit) receiveOne(ctx context.Context, c *pubsub.Client, name string) error {
	receiving, stop := context.WithCancel(ctx)
	defer stop()
	var first sync.Once
	var data string
	err := c.Subscriber(name).Receive(receiving, func(_ context.Context, m *pubsub.Message) {
		first.Do(func() { data = string(m.Data) })
		m.Ack()
		stop()
	})
	return cmp.Or(err, ctx.Err(), v.expect(data))
}

func (v visit) pullOnStream(ctx context.Context, c *pubsub.Client, name string) error {
	stream, err := c.SubscriptionAdminClient.StreamingPull(ctx)
	if err != nil {
		return err
	}
	err = stream.Send(&pb.StreamingPullRequest{Subscription: name, ClientId: v.id, StreamAckDeadlineSeconds: 10})
	for err == nil {
		var out *pb.StreamingPullResponse
		out, err = stream.Recv()
		if len(out.GetReceivedMessages()) > 0 {
			return v.expect(string(out.ReceivedMessages[0].Message.Data))
		}
	}
	return err
}
