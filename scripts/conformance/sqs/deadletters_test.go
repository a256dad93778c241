package conformance

import (
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

func TestDeadLettersAndDelays(t *testing.T) {
	start(t)
	cfg, err := config.LoadDefaultConfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c := sqs.NewFromConfig(cfg)
	for name, test := range map[string]func(t *testing.T, source, dead *dlqQueue){
		"order.fifo": dlqOrder, "late-delete": dlqLateDelete, "attributes": dlqAttributes,
		"attributes.fifo": dlqAttributes, "deleted-target.fifo": dlqDeletedTarget, "delay": changedDelay,
	} {
		t.Run(name, func(t *testing.T) {
			dead := dlqCreate(t, c, "dead-"+name, map[string]string{})
			policy := `{"deadLetterTargetArn":"` + dead.arn + `","maxReceiveCount":1}`
			test(t, dlqCreate(t, c, name, map[string]string{"RedrivePolicy": policy}), dead)
		})
	}
}

// dlqOrder: a group that fails together keeps its order. A long poll that is already waiting moves it.
func dlqOrder(t *testing.T, source, dead *dlqQueue) {
	for n := range 10 {
		source.send(strconv.Itoa(n))
	}
	source.expect("0123456789", 1)
	source.send("next")
	source.delete(source.expect("next", 600)[0])
	dead.redrive(dead.expect("0123456789", 600))
	source.await("ApproximateNumberOfMessages", "10")
	source.expect("0123456789", 600)
}

func dlqLateDelete(t *testing.T, source, dead *dlqQueue) {
	source.send("slow")
	m := source.expect("slow", 1)[0]
	source.await("ApproximateNumberOfMessages", "1")
	if len(dead.receive(2, 600)) > 0 {
		t.Fatal("the message was moved without a receive")
	}
	source.delete(m)
	source.expectNone()
	dead.expectNone()
}

func dlqAttributes(t *testing.T, source, dead *dlqQueue) {
	source.send("job")
	first := source.expect("job", 600)[0]
	source.release(first)
	source.expectNone()
	letter := dead.expect("job", 600)[0]
	check := func(m types.Message, want map[string]string, later ...string) {
		t.Helper()
		for _, name := range later {
			if want[name] = m.Attributes[name]; want[name] <= first.Attributes[name] {
				t.Errorf("%s is %q, and was %q", name, want[name], first.Attributes[name])
			}
		}
		if !maps.Equal(m.Attributes, want) || len(m.MessageAttributes) != 1 ||
			*m.MD5OfMessageAttributes != *first.MD5OfMessageAttributes {
			t.Errorf("got %v and %v, want %v", m.Attributes, m.MessageAttributes, want)
		}
	}
	want, renewed := maps.Clone(first.Attributes), []string{"SentTimestamp", "ApproximateFirstReceiveTimestamp"}
	want["ApproximateReceiveCount"], want["DeadLetterQueueSourceArn"] = "2", source.arn
	if source.fifo {
		want["MessageDeduplicationId"], renewed = *first.MessageId, append(renewed, "SequenceNumber")
		check(letter, want, "SentTimestamp")
	} else {
		check(letter, want)
	}
	dead.redrive([]types.Message{letter})
	again := source.expect("job", 600)[0]
	check(again, maps.Clone(first.Attributes), renewed...)
	if *letter.MessageId != *first.MessageId || *again.MessageId == *first.MessageId {
		t.Errorf("sent as %s, dead as %s, redriven as %s", *first.MessageId, *letter.MessageId, *again.MessageId)
	}
}

func dlqDeletedTarget(t *testing.T, source, dead *dlqQueue) {
	dead.ok(dead.DeleteQueue(t.Context(), &sqs.DeleteQueueInput{QueueUrl: dead.url}))
	source.set("VisibilityTimeout", "77")
	source.ok(source.TagQueue(t.Context(), &sqs.TagQueueInput{QueueUrl: source.url, Tags: map[string]string{"a": "b"}}))
	source.send("job")
	for range 3 {
		source.release(source.expect("job", 600)[0])
	}
	dead = dlqCreate(t, dead.Client, dead.name, map[string]string{})
	source.receive(1, 0)
	dead.expect("job", 600)
}

func changedDelay(_ *testing.T, q, _ *dlqQueue) {
	q.send("early")
	q.set("DelaySeconds", "900")
	q.expect("early", 600)
	q.set("DelaySeconds", "0")
	q.send("ready") // the leader does not look past it before the next receive
	q.set("DelaySeconds", "900")
	q.send("late")
	q.set("DelaySeconds", "0")
	q.expect("ready", 600)
	q.expectNone()
	q.await("ApproximateNumberOfMessagesDelayed", "1")
}

// dlqQueue is a queue whose methods fail the test on errors.
type dlqQueue struct {
	*sqs.Client
	t         *testing.T
	name, arn string
	url       *string
	fifo      bool
}

func dlqCreate(t *testing.T, c *sqs.Client, name string, attributes map[string]string) *dlqQueue {
	q := &dlqQueue{Client: c, t: t, name: name, fifo: strings.HasSuffix(name, ".fifo")}
	if q.fifo {
		attributes["FifoQueue"], attributes["ContentBasedDeduplication"] = "true", "true"
	}
	out, err := c.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
	q.ok(out, err)
	q.url = out.QueueUrl
	q.arn = q.get("QueueArn")
	return q
}

func (q *dlqQueue) ok(_ any, err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *dlqQueue) get(name types.QueueAttributeName) string {
	out, err := q.GetQueueAttributes(q.t.Context(),
		&sqs.GetQueueAttributesInput{QueueUrl: q.url, AttributeNames: []types.QueueAttributeName{name}})
	q.ok(out, err)
	return out.Attributes[string(name)]
}

func (q *dlqQueue) await(name types.QueueAttributeName, want string) {
	q.t.Helper()
	for end := time.Now().Add(30 * time.Second); q.get(name) != want; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			q.t.Fatalf("%s is %s, want %s", name, q.get(name), want)
		}
	}
}

func (q *dlqQueue) set(name types.QueueAttributeName, value string) {
	q.ok(q.SetQueueAttributes(q.t.Context(),
		&sqs.SetQueueAttributesInput{QueueUrl: q.url, Attributes: map[string]string{string(name): value}}))
	for range 3 { // behind a balancer, each broker has to know
		q.await(name, value)
	}
}

func (q *dlqQueue) send(body string) {
	q.ok(q.SendMessage(q.t.Context(), &sqs.SendMessageInput{QueueUrl: q.url, MessageBody: &body, MessageGroupId: new("g"),
		MessageAttributes: map[string]types.MessageAttributeValue{"n": {DataType: new("Number"), StringValue: new("1")}},
		MessageSystemAttributes: map[string]types.MessageSystemAttributeValue{
			"AWSTraceHeader": {DataType: new("String"), StringValue: new("Root=1-00000001-000000000000000000000001")}},
	}))
}

func (q *dlqQueue) receive(waitSeconds, hideSeconds int32) []types.Message {
	out, err := q.ReceiveMessage(q.t.Context(), &sqs.ReceiveMessageInput{QueueUrl: q.url, MaxNumberOfMessages: 10,
		WaitTimeSeconds: waitSeconds, VisibilityTimeout: hideSeconds, MessageAttributeNames: []string{"All"},
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"}})
	q.ok(out, err)
	return out.Messages
}

// expect receives once. The bodies, joined, must be want.
func (q *dlqQueue) expect(want string, hideSeconds int32) []types.Message {
	q.t.Helper()
	got, messages := "", q.receive(20, hideSeconds)
	for _, m := range messages {
		got += *m.Body
	}
	if got != want {
		q.t.Fatalf("received %q from %s, want %q", got, q.name, want)
	}
	return messages
}

func (q *dlqQueue) expectNone() {
	q.t.Helper()
	if got := q.receive(0, 600); len(got) > 0 {
		q.t.Fatalf("received %q from %s", *got[0].Body, q.name)
	}
}

func (q *dlqQueue) delete(m types.Message) {
	q.ok(q.DeleteMessage(q.t.Context(), &sqs.DeleteMessageInput{QueueUrl: q.url, ReceiptHandle: m.ReceiptHandle}))
}

func (q *dlqQueue) release(m types.Message) {
	q.ok(q.ChangeMessageVisibility(q.t.Context(),
		&sqs.ChangeMessageVisibilityInput{QueueUrl: q.url, ReceiptHandle: m.ReceiptHandle}))
}

// redrive releases messages, and starts a move task.
func (q *dlqQueue) redrive(held []types.Message) {
	for _, m := range held {
		q.release(m)
	}
	q.ok(q.StartMessageMoveTask(q.t.Context(), &sqs.StartMessageMoveTaskInput{SourceArn: &q.arn}))
}
