package conformance

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

// groupQueue is a queue whose messages stay in flight until they are deleted.
type groupQueue struct {
	t    *testing.T
	c    *sqs.Client
	url  *string
	fifo bool
}

func newGroupQueue(t *testing.T, name string) *groupQueue {
	cfg, err := config.LoadDefaultConfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	q := &groupQueue{t: t, c: sqs.NewFromConfig(cfg), fifo: strings.HasSuffix(name, ".fifo")}
	attributes := map[string]string{"VisibilityTimeout": "3600"}
	if q.fifo {
		attributes["FifoQueue"], attributes["ContentBasedDeduplication"] = "true", "true"
	}
	out, err := q.c.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
	if err != nil {
		t.Fatal(err)
	}
	q.url = out.QueueUrl
	return q
}

// fill sends messages with the bodies GROUP/0, GROUP/1 and so on.
func (q *groupQueue) fill(group string, count int) {
	for n := 0; n < count; {
		in := &sqs.SendMessageBatchInput{QueueUrl: q.url}
		for ; n < count && len(in.Entries) < 10; n++ {
			id := strconv.Itoa(n)
			in.Entries = append(in.Entries,
				types.SendMessageBatchRequestEntry{Id: &id, MessageBody: new(group + "/" + id), MessageGroupId: &group})
		}
		if out, err := q.c.SendMessageBatch(q.t.Context(), in); err != nil || len(out.Failed) > 0 {
			q.t.Errorf("%+v, %v", out, err)
			return
		}
	}
}

func (q *groupQueue) send(in sqs.SendMessageInput) {
	q.t.Helper()
	in.QueueUrl = q.url
	if _, err := q.c.SendMessage(q.t.Context(), &in); err != nil {
		q.t.Fatal(err)
	}
}

func (q *groupQueue) receive() types.Message {
	q.t.Helper()
	out, err := q.c.ReceiveMessage(q.t.Context(), &sqs.ReceiveMessageInput{QueueUrl: q.url, WaitTimeSeconds: 10})
	if err != nil || len(out.Messages) != 1 {
		q.t.Fatalf("no message: %v", err)
	}
	return out.Messages[0]
}

func (q *groupQueue) delete(m types.Message) {
	q.t.Helper()
	in := &sqs.DeleteMessageInput{QueueUrl: q.url, ReceiptHandle: m.ReceiptHandle}
	if _, err := q.c.DeleteMessage(q.t.Context(), in); err != nil {
		q.t.Fatal(err)
	}
}

func (q *groupQueue) expectCounts(visible, inFlight, delayed int) {
	q.t.Helper()
	out, err := q.c.GetQueueAttributes(q.t.Context(),
		&sqs.GetQueueAttributesInput{QueueUrl: q.url, AttributeNames: []types.QueueAttributeName{"All"}})
	if err != nil {
		q.t.Fatal(err)
	}
	for suffix, want := range map[string]int{"": visible, "NotVisible": inFlight, "Delayed": delayed} {
		if name := "ApproximateNumberOfMessages" + suffix; out.Attributes[name] != strconv.Itoa(want) {
			q.t.Errorf("%s is %s, want %d", name, out.Attributes[name], want)
		}
	}
}

func TestMessageGroups(t *testing.T) {
	start(t)
	t.Run("new FIFO group behind busy ones", func(t *testing.T) {
		q := newGroupQueue(t, "deep.fifo")
		var senders sync.WaitGroup
		for sender := range 10 {
			senders.Go(func() {
				for group := range 10 {
					q.fill(strconv.Itoa(10*sender+group), 300)
				}
			})
		}
		senders.Wait()
		q.fill("new", 1)
		for range 101 {
			if body := *q.receive().Body; !strings.HasSuffix(body, "/0") {
				t.Fatalf("%s is not the first message of its group", body)
			}
		}
		q.expectCounts(29_900, 101, 0)
	})
	t.Run("fair queue", func(t *testing.T) {
		q := newGroupQueue(t, "fair")
		q.fill("noisy", 2000)
		q.fill("quiet", 1)
		for range 2 {
			m := q.receive()
			if q.delete(m); *m.Body == "quiet/0" {
				return
			}
		}
		t.Error("the quiet group's message was not among the first two")
	})
	t.Run("duplicates count once", func(t *testing.T) {
		q := newGroupQueue(t, "counts.fifo")
		sendFive := func() {
			for n := range 5 {
				q.send(sqs.SendMessageInput{MessageBody: new(strconv.Itoa(n)), MessageGroupId: new("g"),
					MessageDeduplicationId: new("same")})
			}
		}
		sendFive()
		q.expectCounts(1, 0, 0)
		m := q.receive()
		q.fill("other", 1)
		sendFive()
		q.expectCounts(1, 1, 0)
		q.delete(m)
		q.expectCounts(1, 0, 0)
	})
	t.Run("delayed message behind a backlog", func(t *testing.T) {
		q := newGroupQueue(t, "counts")
		for _, delay := range []int32{0, 0, 0, 900} {
			q.send(sqs.SendMessageInput{MessageBody: new(strings.Repeat("x", 100<<10)), DelaySeconds: delay})
		}
		q.expectCounts(3, 0, 1)
		q.receive()
		q.expectCounts(2, 1, 1)
	})
}
