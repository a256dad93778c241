package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

func init() {
	register("sqs-standard", sqsStandard)
	register("sqs-fifo", sqsFIFO)
}

const sqsRegion, sqsVisibility = "us-east-1", 3 * time.Second

// sqsStandard sends messages, some with a delay. Workers give up on every tenth, which must reach the dead-letter
// queue. Other messages may end up there too, when deliveries are lost with a broker.
func sqsStandard(ctx context.Context, w *workload) error {
	dead, err := createSQSQueue(ctx, w, "mails-dead", nil)
	if err != nil {
		return err
	}
	q, err := createSQSQueue(ctx, w, "mails", map[string]string{"RedrivePolicy": fmt.Sprintf(
		`{"deadLetterTargetArn":"arn:aws:sqs:%s:000000000000:mails-dead","maxReceiveCount":3}`, sqsRegion)})
	if err != nil {
		return err
	}
	l := w.ledger()
	r, deleted, deadLetters := l.reader("received"), w.counter("deleted"), w.counter("dead letters")
	w.send(125*time.Millisecond, func(n int) error {
		delaySeconds := []int32{0, 0, 0, 1, 0, 0, 4}[n%7]
		body, acknowledged := l.next("", time.Duration(delaySeconds)*time.Second)
		tenant := []*string{nil, new("noisy"), new("noisy"), new("quiet")}[n%4]
		in := &sqs.SendMessageInput{MessageBody: &body, DelaySeconds: delaySeconds, MessageGroupId: tenant}
		return q.send(in, acknowledged)
	})
	for range 2 {
		q.work(func(ctx context.Context, m types.Message, asked time.Time) error {
			if strings.HasSuffix(*m.Body, "0") {
				_, err := q.api.ChangeMessageVisibility(ctx,
					&sqs.ChangeMessageVisibilityInput{QueueUrl: q.url, ReceiptHandle: m.ReceiptHandle})
				return err
			}
			r.received(*m.Body, *m.MessageId, asked)
			err := q.delete(ctx, m)
			if err == nil {
				deleted.Add(1)
			}
			return err
		})
	}
	dead.work(func(ctx context.Context, m types.Message, asked time.Time) error {
		r.received(*m.Body, *m.MessageId, asked)
		deadLetters.Add(1)
		return dead.delete(ctx, m)
	})
	return nil
}

// sqsFIFO sends to several message groups, and sends some messages twice with one deduplication ID. Each message must
// arrive in the order of its group, and never again after it was deleted.
func sqsFIFO(ctx context.Context, w *workload) error {
	q, err := createSQSQueue(ctx, w, "orders.fifo", map[string]string{"FifoQueue": "true"})
	if err != nil {
		return err
	}
	l := w.ledger()
	r := l.reader("received", inOrder, storedOnce)
	w.send(125*time.Millisecond, func(n int) error {
		group := fmt.Sprint("group-", n%4)
		body, acknowledged := l.next(group, 0)
		in := &sqs.SendMessageInput{MessageBody: &body, MessageGroupId: &group, MessageDeduplicationId: &body}
		if err := q.send(in, acknowledged); err != nil || n%5 != 0 {
			return err
		}
		return q.send(in, func() {})
	})
	for range 2 {
		q.work(func(ctx context.Context, m types.Message, asked time.Time) error {
			r.received(*m.Body, *m.MessageId, asked)
			err := q.delete(ctx, m)
			if err == nil {
				r.settled(*m.MessageId)
			}
			return err
		})
	}
	return nil
}

type sqsQueue struct {
	w   *workload
	api *sqs.Client
	url *string
}

// newSQSClient configures the SDK in code, so it loads no credentials or endpoints from its environment.
func newSQSClient(w *workload) *sqs.Client {
	transport := &http.Transport{TLSClientConfig: w.serverTLS.Clone(), MaxIdleConnsPerHost: 4}
	w.cleanup(transport.CloseIdleConnections)
	return sqs.New(sqs.Options{
		Region:       sqsRegion,
		BaseEndpoint: new(w.scheme("http") + w.sqs.Addr()),
		HTTPClient:   &http.Client{Transport: transport},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: appUser, SecretAccessKey: w.secretKey}, nil
		}),
		Retryer: w.awsRetryer(retry.NewStandard(func(o *retry.StandardOptions) {
			o.MaxBackoff, o.RateLimiter = 500*time.Millisecond, ratelimit.None
		})),
	})
}

// awsRetryer returns the SDK's default in the ordinary run.
func (c *cluster) awsRetryer(tuned aws.Retryer) aws.Retryer {
	if c.ordinary {
		return retry.NewStandard()
	}
	return tuned
}

// createSQSQueue creates a queue that must be empty in the end.
func createSQSQueue(ctx context.Context, w *workload, name string, attributes map[string]string) (*sqsQueue, error) {
	q := &sqsQueue{w: w, api: newSQSClient(w)}
	w.atEnd(empty(w.client.Queue(name)))
	return q, eventually(ctx, func(ctx context.Context) error {
		out, err := q.api.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
		if err == nil {
			q.url = out.QueueUrl
		}
		return err
	})
}

// send retries until the message is acknowledged.
func (q *sqsQueue) send(in *sqs.SendMessageInput, acknowledged func()) error {
	in.QueueUrl = q.url
	return q.w.retry(func(ctx context.Context) error {
		_, err := q.api.SendMessage(ctx, in)
		if err == nil {
			acknowledged()
		}
		return err
	})
}

// work starts a worker that long-polls. It abandons the rest of a batch after an error.
func (q *sqsQueue) work(handle func(ctx context.Context, m types.Message, asked time.Time) error) {
	q.w.loop(200*time.Millisecond, func(int) error {
		ctx, cancel := context.WithTimeout(q.w.ctx, attemptTimeout)
		defer cancel()
		asked := time.Now()
		out, err := q.api.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: q.url, MaxNumberOfMessages: 10,
			WaitTimeSeconds: 2, VisibilityTimeout: int32(sqsVisibility.Seconds())})
		if err != nil {
			return err
		}
		for _, m := range out.Messages {
			if err := handle(ctx, m, asked); err != nil {
				return err
			}
		}
		return nil
	})
}

func (q *sqsQueue) delete(ctx context.Context, m types.Message) error {
	_, err := q.api.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: q.url, ReceiptHandle: m.ReceiptHandle})
	return err
}
