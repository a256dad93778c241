package matrix

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/flotilla-log/flotilla/client"
)

const awsRegion = "us-east-1"

func sqsStates() []*state {
	return []*state{sqsStandard(), sqsFIFO(), sqsInFlight(), sqsAttributes(), sqsSubscription()}
}

func (s *session) awsKeys() aws.CredentialsProviderFunc {
	return func(context.Context) (aws.Credentials, error) {
		return aws.Credentials{AccessKeyID: s.user, SecretAccessKey: s.secretKey}, nil
	}
}

// sqsQueue is a client with the URL of one queue.
type sqsQueue struct {
	*sqs.Client
	name, url *string
}

// sqs configures the SDK in code, so it loads no credentials or endpoints from its environment.
func (s *session) sqs(queue string) sqsQueue {
	base := "https://" + s.addr("sqs")
	return sqsQueue{name: &queue, url: new(base + "/000000000000/" + queue), Client: sqs.New(sqs.Options{
		Region: awsRegion, BaseEndpoint: &base, HTTPClient: s.httpClient(), Credentials: s.awsKeys(),
		Retryer: aws.NopRetryer{}})}
}

func (q sqsQueue) create(ctx context.Context, attributes, tags map[string]string) error {
	_, err := q.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: q.name, Attributes: attributes, Tags: tags})
	return err
}

func (q sqsQueue) send(ctx context.Context, body string) error {
	_, err := q.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: q.url, MessageBody: &body})
	return err
}

func (q sqsQueue) receive(ctx context.Context) (bodies []string, _ error) {
	began := time.Now()
	out, err := q.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: q.url, MaxNumberOfMessages: 10,
		WaitTimeSeconds: 1, VisibilityTimeout: int32(lockTime.Seconds())})
	if err != nil {
		return nil, err
	}
	for _, m := range out.Messages {
		bodies = append(bodies, *m.Body)
		_, deleteErr := q.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: q.url, ReceiptHandle: m.ReceiptHandle})
		if says(deleteErr, "receipt handle has expired") && time.Since(began) >= lockTime {
			deleteErr = transient{deleteErr}
		}
		err = errors.Join(err, deleteErr)
	}
	return bodies, err
}

func sqsStandard() *state {
	const id = "sqs-standard"
	return &state{name: "standard queue", id: id,
		declare: func(s *session) error { return s.sqs(id).create(s.ctx, nil, nil) },
		backlog: newBacklog(
			func(s *session) (sendFunc, error) { return s.sqs(id).send, nil },
			func(s *session) (receiveFunc, error) { return s.sqs(id).receive, nil })}
}

// sqsSubscription sends to a plain topic, and receives through a subscription that is a queue.
func sqsSubscription() *state {
	const id, queue = "sqs-source", "sqs-reader"
	declare := func(s *session) error {
		c, err := createPlainTopic(s, id)
		if err != nil {
			return err
		}
		return c.Subscription(id, queue).CreateAsQueue(s.ctx, client.SubscriptionQueueSpec{})
	}
	return &state{name: "queue on a topic", id: id, declare: declare, newest: true, backlog: newBacklog(
		func(s *session) (sendFunc, error) { return s.sqs(id).send, nil },
		func(s *session) (receiveFunc, error) { return s.sqs(queue).receive, nil })}
}

// sqsFIFO repeats its first message before each later one. Without its deduplication ID, it would be delivered again.
// The ID lasts five minutes, which an operation takes only if it hangs.
func sqsFIFO() *state {
	const id = "sqs-ordered.fifo"
	var first []string
	sender := func(s *session) (sendFunc, error) {
		q := s.sqs(id)
		return func(ctx context.Context, body string) error {
			for _, body := range append(first, body) {
				_, err := q.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: q.url, MessageBody: &body,
					MessageGroupId: new("group"), MessageDeduplicationId: &body})
				if err != nil {
					return err
				}
			}
			if first == nil {
				first = []string{body}
			}
			return nil
		}, nil
	}
	return &state{name: "FIFO queue with deduplication IDs", id: id,
		declare: func(s *session) error { return s.sqs(id).create(s.ctx, map[string]string{"FifoQueue": "true"}, nil) },
		backlog: newBacklog(sender, func(s *session) (receiveFunc, error) { return s.sqs(id).receive, nil }).in(logOrder)}
}

// sqsInFlight keeps the receipt handle of a message, which must stay valid.
func sqsInFlight() *state {
	const id, minute, hour = "sqs-in-flight", 60, 3600
	var handle *string
	check := func(s *session) error {
		q := s.sqs(id)
		_, err := q.ChangeMessageVisibility(s.ctx,
			&sqs.ChangeMessageVisibilityInput{QueueUrl: q.url, ReceiptHandle: handle, VisibilityTimeout: hour})
		return err
	}
	declare := func(s *session) error {
		q := s.sqs(id)
		if err := q.create(s.ctx, nil, nil); err != nil {
			return err
		}
		if err := q.send(s.ctx, "in flight"); err != nil {
			return err
		}
		for { // A receive may return nothing although there are messages.
			out, err := q.ReceiveMessage(s.ctx,
				&sqs.ReceiveMessageInput{QueueUrl: q.url, WaitTimeSeconds: 5, VisibilityTimeout: minute})
			if err != nil {
				return err
			}
			if len(out.Messages) > 0 {
				handle = out.Messages[0].ReceiptHandle
				return check(s)
			}
		}
	}
	return &state{name: "receipt handles", id: id, declare: declare, check: check}
}

func sqsAttributes() *state {
	const id = "sqs-attributes"
	tags := map[string]string{"owner": unique()}
	attributes := map[string]string{"VisibilityTimeout": "77", "ReceiveMessageWaitTimeSeconds": "7",
		"MessageRetentionPeriod": "7777"}
	check := func(s *session) error {
		q := s.sqs(id)
		listed, err := q.ListQueueTags(s.ctx, &sqs.ListQueueTagsInput{QueueUrl: q.url})
		if err != nil {
			return err
		}
		in := &sqs.GetQueueAttributesInput{QueueUrl: q.url}
		for name := range attributes {
			in.AttributeNames = append(in.AttributeNames, types.QueueAttributeName(name))
		}
		got, err := q.GetQueueAttributes(s.ctx, in)
		if err != nil {
			return err
		}
		return expect("attributes and tags", fmt.Sprint(got.Attributes, listed.Tags), fmt.Sprint(attributes, tags))
	}
	return &state{name: "attributes and tags", id: id, check: check,
		declare: func(s *session) error { return s.sqs(id).create(s.ctx, attributes, tags) }}
}
