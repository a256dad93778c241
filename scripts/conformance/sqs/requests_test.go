package conformance

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
)

// application is the SDK for Go, and the CLI of the same cluster.
type application struct {
	*sqs.Client
	brokers string
}

func newApplication(t *testing.T, ready addresses, options ...func(*sqs.Options)) application {
	cfg, err := config.LoadDefaultConfig(t.Context())
	wantCode(t, err, "")
	return application{sqs.NewFromConfig(cfg, options...), ready["grpc"][0]}
}

// wantCode ends the test unless err has an error code. The empty code stands for success.
func wantCode(t *testing.T, err error, code string) {
	t.Helper()
	var coded smithy.APIError
	if (err != nil || code != "") && (!errors.As(err, &coded) || coded.ErrorCode() != code) {
		t.Fatalf("want code %q, got %v", code, err)
	}
}

func (a application) cli(t *testing.T, input string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binaryPath(t), append(args, "--brokers", a.brokers)...)
	cmd.Env, cmd.Stdin, cmd.Stderr = []string{}, strings.NewReader(input), os.Stderr
	out, err := cmd.Output()
	wantCode(t, err, "")
	return string(out)
}

func (a application) create(t *testing.T, name string) *string {
	t.Helper()
	in := &sqs.CreateQueueInput{QueueName: &name}
	if strings.HasSuffix(name, ".fifo") {
		in.Attributes = map[string]string{"FifoQueue": "true", "ContentBasedDeduplication": "true"}
	}
	out, err := a.CreateQueue(t.Context(), in)
	wantCode(t, err, "")
	return out.QueueUrl
}

func (a application) find(t *testing.T, name string) *string {
	t.Helper()
	out, err := a.GetQueueUrl(t.Context(), &sqs.GetQueueUrlInput{QueueName: &name})
	wantCode(t, err, "")
	return out.QueueUrl
}

func (a application) set(t *testing.T, queue *string, name, value string) error {
	_, err := a.SetQueueAttributes(t.Context(),
		&sqs.SetQueueAttributesInput{QueueUrl: queue, Attributes: map[string]string{name: value}})
	return err
}

func (a application) wantAttribute(t *testing.T, queue *string, name types.QueueAttributeName, want string) {
	t.Helper()
	out, err := a.GetQueueAttributes(t.Context(),
		&sqs.GetQueueAttributesInput{QueueUrl: queue, AttributeNames: []types.QueueAttributeName{name}})
	if wantCode(t, err, ""); out.Attributes[string(name)] != want {
		t.Fatalf("want %s %q, got %v", name, want, out.Attributes)
	}
}

func (a application) send(t *testing.T, queue *string, body string) error {
	_, err := a.SendMessage(t.Context(),
		&sqs.SendMessageInput{QueueUrl: queue, MessageBody: &body, MessageGroupId: aws.String("g")})
	return err
}

func (a application) wantMessage(t *testing.T, queue *string, body string) types.Message {
	t.Helper()
	out, err := a.ReceiveMessage(t.Context(),
		&sqs.ReceiveMessageInput{QueueUrl: queue, WaitTimeSeconds: 20, MessageAttributeNames: []string{"All"}})
	if wantCode(t, err, ""); len(out.Messages) != 1 || *out.Messages[0].Body != body {
		t.Fatalf("want %.40q, got %+v", body, out.Messages)
	}
	return out.Messages[0]
}

func (a application) testRequests(t *testing.T) {
	for name, test := range map[string]func(*testing.T){
		"similar names": a.testNames, "attribute names": a.testAttributeNames, "sizes": a.testSizes,
		"allow policy": a.testAllowPolicy, "dead-letter types": a.testDeadLetterTypes, "recreated": a.testRecreated,
	} {
		t.Run(name, test)
	}
}

func (a application) testNames(t *testing.T) {
	fifo, standard := a.create(t, "jobs.fifo"), a.create(t, "jobs_fifo")
	wantCode(t, errors.Join(a.send(t, fifo, "dot"), a.send(t, standard, "underscore")), "")
	a.wantMessage(t, standard, "underscore")
	a.wantMessage(t, fifo, "dot")
}

func (a application) testAttributeNames(t *testing.T) {
	q := a.create(t, "tenants")
	sent, err := a.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: q, MessageBody: aws.String("x"),
		MessageAttributes: map[string]types.MessageAttributeValue{
			"flotilla-tenant": {DataType: aws.String("Number"), StringValue: aws.String("7")},
		}})
	wantCode(t, err, "")
	if m := a.wantMessage(t, q, "x"); aws.ToString(m.MD5OfMessageAttributes) != *sent.MD5OfMessageAttributes {
		t.Errorf("the attributes changed to %v", m.MessageAttributes)
	}
}

// testSizes checks that queues from the CLI take the size that they advertise.
func (a application) testSizes(t *testing.T) {
	var text strings.Builder
	for text.Len() < 1<<20 {
		text.WriteString(rand.Text())
	}
	takes := func(q *string, size int) {
		t.Helper()
		a.wantAttribute(t, q, "MaximumMessageSize", fmt.Sprint(size))
		wantCode(t, a.send(t, q, text.String()[:size]), "")
		a.wantMessage(t, q, text.String()[:size])
	}
	a.cli(t, "", "queue", "create", "from-cli")
	takes(a.find(t, "from-cli"), 1<<20)
	a.cli(t, "", "topic", "create", "small", "--set", "queue=true", "--set", "max.message.bytes=65536")
	q := a.find(t, "small")
	takes(q, 60<<10)
	wantCode(t, a.set(t, q, "MaximumMessageSize", "1048576"), "")
	takes(q, 1<<20)

	huge := strings.Repeat("x", 9<<20)
	wantCode(t, a.send(t, q, huge[:1<<20+1]), "InvalidParameterValue")
	wantCode(t, a.send(t, q, huge), "InvalidParameterValue")
	_, err := a.SendMessageBatch(t.Context(), &sqs.SendMessageBatchInput{QueueUrl: q,
		Entries: []types.SendMessageBatchRequestEntry{{Id: aws.String("a"), MessageBody: &huge}}})
	wantCode(t, err, "AWS.SimpleQueueService.BatchRequestTooLong")
}

func quotedARN(queue string) string { return `"arn:aws:sqs:eu-central-1:000000000000:` + queue + `"` }

func redriveInto(queue string) string {
	return `{"maxReceiveCount":3,"deadLetterTargetArn":` + quotedARN(queue) + `}`
}

func (a application) testAllowPolicy(t *testing.T) {
	const allow = "RedriveAllowPolicy"
	dead, listed, other := a.create(t, "guarded"), a.create(t, "listed"), a.create(t, "unlisted")
	byQueue := func(n int) string {
		return `{"redrivePermission":"byQueue","sourceQueueArns":[` +
			strings.Repeat(quotedARN(strings.Repeat("q", 80))+",", n-1) + quotedARN("listed") + `]}`
	}
	wantCode(t, a.set(t, dead, allow, byQueue(10)), "")
	for _, invalid := range []string{
		"{", byQueue(11), `{"redrivePermission":"byQueue"}`, strings.Replace(byQueue(1), "byQueue", "denyAll", 1),
		`{"redrivePermission":"byQueue","sourceQueueArns":["listed"]}`,
	} {
		wantCode(t, a.set(t, dead, allow, invalid), "InvalidParameterValue")
	}
	wantCode(t, a.set(t, dead, allow, `{"redrivePermission":"some"}`), "InvalidAttributeValue")
	a.wantAttribute(t, dead, allow, byQueue(10))
	_, err := a.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("guarded"),
		Attributes: map[string]string{allow: " " + byQueue(10)}})
	wantCode(t, err, "")
	for _, policy := range []string{byQueue(10), `{"redrivePermission":"denyAll"}`} { // denyAll spares existing sources
		wantCode(t, a.set(t, dead, allow, policy), "")
		wantCode(t, a.set(t, listed, "RedrivePolicy", redriveInto("guarded")), "")
		wantCode(t, a.set(t, other, "RedrivePolicy", redriveInto("guarded")), "InvalidParameterValue")
	}
	wantCode(t, a.set(t, dead, allow, ""), "")
	a.wantAttribute(t, dead, allow, "")
	wantCode(t, a.set(t, other, "RedrivePolicy", redriveInto("guarded")), "")
}

func (a application) testDeadLetterTypes(t *testing.T) {
	standard, fifo := a.create(t, "typed"), a.create(t, "typed.fifo")
	wantCode(t, a.set(t, standard, "RedrivePolicy", redriveInto("typed.fifo")), "InvalidParameterValue")
	wantCode(t, a.set(t, fifo, "RedrivePolicy", redriveInto("typed")), "InvalidParameterValue")
	_, err := a.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("mixed"),
		Attributes: map[string]string{"RedrivePolicy": redriveInto("typed.fifo")}})
	wantCode(t, err, "InvalidParameterValue")
	a.cli(t, "", "topic", "create", "mixed", "--set", "queue=true", "--set", "queue.dead.letter.topic=typed.fifo")
	wantCode(t, a.set(t, a.find(t, "mixed"), "RedrivePolicy", redriveInto("typed.fifo")), "")
}

func (a application) testRecreated(t *testing.T) {
	q := a.create(t, "recreated")
	polled := make(chan error, 1)
	go func() {
		out, err := a.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: q, WaitTimeSeconds: 20})
		if err == nil && len(out.Messages) > 0 {
			err = errors.New("the long poll took a message of the new queue")
		}
		polled <- err
	}()
	select {
	case err := <-polled:
		t.Fatalf("the long poll did not wait: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	_, err := a.DeleteQueue(t.Context(), &sqs.DeleteQueueInput{QueueUrl: q})
	wantCode(t, err, "")
	wantCode(t, a.send(t, a.create(t, "recreated"), "new"), "")
	if err := <-polled; err != nil {
		wantCode(t, err, "AWS.SimpleQueueService.NonExistentQueue")
	}
	a.wantMessage(t, q, "new")
}
