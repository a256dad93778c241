package e2e

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/client"
)

func withSQS(cfg *broker.Config) { cfg.SQSAddr = "127.0.0.1:0" }

// sqsClient asks one broker as AWS's SDKs do.
type sqsClient struct {
	t            *testing.T
	url          string
	http         *http.Client
	user, secret string // empty: it does not sign
}

type object = map[string]any

func (c *sqsClient) ask(ctx context.Context, action string, in object) (status int, out object) {
	c.t.Helper()
	sqs := awsjson.Client{Service: awsjson.SQS, URL: c.url, HTTP: c.http}
	if c.user != "" {
		sqs.Sign = c.sign
	}
	resp, err := sqs.Do(ctx, action, in)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err == nil {
		err = json.Unmarshal(b, &out)
	}
	if err != nil {
		c.t.Fatalf("%s: %v: %s", action, err, b)
	}
	return resp.StatusCode, out
}

// sign writes the headers of AWS Signature Version 4.
func (c *sqsClient) sign(req *http.Request, body []byte) error {
	hash := func(b []byte) string {
		sum := sha256.Sum256(b)
		return hex.EncodeToString(sum[:])
	}
	const signed = "host;x-amz-date;x-amz-target"
	now := time.Now().UTC().Format("20060102T150405Z")
	scope := now[:8] + "/eu-central-1/sqs/aws4_request"
	canonical := fmt.Sprintf("POST\n/\n\nhost:%s\nx-amz-date:%s\nx-amz-target:%s\n\n%s\n%s", req.URL.Host, now,
		req.Header.Get("X-Amz-Target"), signed, hash(body))
	key := []byte("AWS4" + c.secret)
	for _, part := range append(strings.Split(scope, "/"),
		"AWS4-HMAC-SHA256\n"+now+"\n"+scope+"\n"+hash([]byte(canonical))) {
		m := hmac.New(sha256.New, key)
		m.Write([]byte(part))
		key = m.Sum(nil)
	}
	req.Header.Set("X-Amz-Date", now)
	req.Header.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x",
		c.user, scope, signed, key))
	return nil
}

func (c *sqsClient) must(ctx context.Context, action string, in object) object {
	c.t.Helper()
	status, out := c.ask(ctx, action, in)
	if status != http.StatusOK {
		c.t.Fatalf("%s %v: status %d, %v", action, in, status, out)
	}
	return out
}

// TestSQS: a job that comes by SQS passes through all brokers, the dead-letter queue, and its own queue again.
func TestSQS(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: withSQS})
	ctx, cancel := c.Context()
	defer cancel()
	at := func(id api.BrokerID) *sqsClient {
		return &sqsClient{t: t, url: "http://" + c.Broker(id).SQSAddr(), http: http.DefaultClient}
	}
	at(1).must(ctx, "CreateQueue", object{"QueueName": "dead"})
	url := at(2).must(ctx, "CreateQueue", object{"QueueName": "jobs", "Attributes": object{
		"RedrivePolicy": `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:dead","maxReceiveCount":"1"}`,
	}})["QueueUrl"]
	if want := at(2).url + "/000000000000/jobs"; url != want {
		t.Fatalf("the URL is %v, not %s", url, want)
	}
	sent := time.Now()
	id := at(3).must(ctx, "SendMessage", object{"QueueUrl": url, "MessageBody": "a job", "DelaySeconds": 1})["MessageId"]
	redriven := false // then it has a new ID
	receive := func(queue string, by api.BrokerID, in object) object {
		t.Helper()
		in["QueueUrl"], in["WaitTimeSeconds"], in["MessageSystemAttributeNames"] = queue, 20, []string{"All"}
		list, _ := at(by).must(ctx, "ReceiveMessage", in)["Messages"].([]any)
		if len(list) != 1 || list[0].(object)["Body"] != "a job" || (list[0].(object)["MessageId"] != id) != redriven {
			t.Fatalf("received %v, not %v", list, id)
		}
		return list[0].(object)
	}
	job := receive("jobs", 1, object{"VisibilityTimeout": 600})
	if took := time.Since(sent); took < 990*time.Millisecond { // times of messages are whole milliseconds
		t.Errorf("the message was given out after %s", took)
	}
	at(2).must(ctx, "ChangeMessageVisibility",
		object{"QueueUrl": url, "ReceiptHandle": job["ReceiptHandle"], "VisibilityTimeout": 0})
	at(2).must(ctx, "ReceiveMessage", object{"QueueUrl": url}) // moves it
	dead := receive("dead", 3, object{})
	if from := dead["Attributes"].(object)["DeadLetterQueueSourceArn"]; from != "arn:aws:sqs:us-east-1:000000000000:jobs" {
		t.Errorf("the dead letter comes from %v", from)
	}
	// An operator has it tried again.
	at(2).must(ctx, "ChangeMessageVisibility",
		object{"QueueUrl": "dead", "ReceiptHandle": dead["ReceiptHandle"], "VisibilityTimeout": 0})
	at(3).must(ctx, "StartMessageMoveTask", object{"SourceArn": "arn:aws:sqs:us-east-1:000000000000:dead"})
	redriven = true
	job = receive("jobs", 2, object{})
	at(1).must(ctx, "DeleteMessage", object{"QueueUrl": url, "ReceiptHandle": job["ReceiptHandle"]})
	for {
		tasks := at(1).must(ctx, "ListMessageMoveTasks",
			object{"SourceArn": "arn:aws:sqs:us-east-1:000000000000:dead"})["Results"].([]any)
		if task := tasks[0].(object); task["Status"] == "COMPLETED" && task["ApproximateNumberOfMessagesMoved"] == 1.0 {
			break
		} else if task["Status"] != "RUNNING" || ctx.Err() != nil {
			t.Fatalf("the task is %v", task)
		}
	}
	for _, queue := range []string{"jobs", "dead"} {
		if n, err := c.Broker(1).CountMessages(ctx, api.QueueRef{Queue: queue}); err != nil || n != (api.QueueCounts{}) {
			t.Errorf("in %s there are %+v, %v", queue, n, err)
		}
	}
}

// fifoWith makes a FIFO queue with one message, in the group "a". It returns the client that has done so.
func fifoWith(ctx context.Context, t *testing.T, c *brokertest.Cluster, queue, body string) *sqsClient {
	s := &sqsClient{t: t, url: "http://" + c.Broker(1).SQSAddr(), http: http.DefaultClient}
	s.must(ctx, "CreateQueue", object{"QueueName": queue, "Attributes": object{"FifoQueue": "true"}})
	s.must(ctx, "SendMessage", object{"QueueUrl": queue, "MessageBody": body, "MessageGroupId": "a",
		"MessageDeduplicationId": "1"})
	return s
}

// TestSQSAndKafka: SQS receives what Kafka has produced, and Kafka replays what SQS has sent and deleted.
func TestSQSAndKafka(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withSQS})
	ctx, cancel := c.Context()
	defer cancel()
	const queue = "jobs.fifo"
	s := fifoWith(ctx, t, c, queue, "by SQS")
	err := kafkaClient(t, c, kgo.DefaultProduceTopic(queue)).
		ProduceSync(ctx, kgo.KeyStringRecord("b", "another group"), kgo.KeyStringRecord("a", "by Kafka")).FirstErr()
	if err != nil {
		t.Fatal(err)
	}
	list, _ := s.must(ctx, "ReceiveMessage", object{"QueueUrl": queue, "MaxNumberOfMessages": 2,
		"WaitTimeSeconds": 20, "VisibilityTimeout": 600})["Messages"].([]any)
	if len(list) != 2 || list[0].(object)["Body"] != "by SQS" || list[1].(object)["Body"] != "by Kafka" {
		t.Fatalf("received %v", list)
	}
	s.must(ctx, "DeleteMessage", object{"QueueUrl": queue, "ReceiptHandle": list[0].(object)["ReceiptHandle"]})
	read := kafkaClient(t, c, kgo.ConsumeTopics(queue)).PollRecords(ctx, 1)
	if r := read.Records(); len(r) != 1 || string(r[0].Key) != "a" || string(r[0].Value) != "by SQS" {
		t.Errorf("consumed %v, %v", r, read.Err())
	}
}

// TestSQSRetention: only a queue that was given a MessageRetentionPeriod drops an old message.
func TestSQSRetention(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withSQS})
	ctx, cancel := c.Context()
	defer cancel()
	s := &sqsClient{t: t, url: "http://" + c.Broker(1).SQSAddr(), http: http.DefaultClient}
	for first, attributes := range map[string]object{"old": {}, "new": {"MessageRetentionPeriod": "3600"}} {
		queue := first + "-first"
		s.must(ctx, "CreateQueue", object{"QueueName": queue, "Attributes": attributes})
		old := kgo.KeyStringRecord("a", "old")
		old.Timestamp = time.Now().AddDate(0, 0, -20)
		producer := kafkaClient(t, c, kgo.DefaultProduceTopic(queue))
		if err := producer.ProduceSync(ctx, old, kgo.KeyStringRecord("a", "new")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		list, _ := s.must(ctx, "ReceiveMessage", object{"QueueUrl": queue, "WaitTimeSeconds": 20})["Messages"].([]any)
		if len(list) != 1 || list[0].(object)["Body"] != first {
			t.Errorf("received %v from %s", list, queue)
		}
	}
}

// TestSQSRedriveFIFO: a dead letter that is sent back at once is no duplicate of the message that it was, nor is it one
// of its earlier self when it dies again.
func TestSQSRedriveFIFO(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withSQS})
	ctx, cancel := c.Context()
	defer cancel()
	sqs := &sqsClient{t: t, url: "http://" + c.Broker(1).SQSAddr(), http: http.DefaultClient}
	const dead = "arn:aws:sqs:us-east-1:000000000000:dead.fifo"
	sqs.must(ctx, "CreateQueue", object{"QueueName": "dead.fifo", "Attributes": object{"FifoQueue": "true"}})
	sqs.must(ctx, "CreateQueue", object{"QueueName": "jobs.fifo", "Attributes": object{"FifoQueue": "true",
		"RedrivePolicy": `{"deadLetterTargetArn":"` + dead + `","maxReceiveCount":"1"}`}})
	sqs.must(ctx, "SendMessage", object{"QueueUrl": "jobs.fifo", "MessageBody": "a job", "MessageGroupId": "g",
		"MessageDeduplicationId": "once"})
	for range 2 {
		for _, queue := range []string{"jobs.fifo", "dead.fifo"} {
			list, _ := sqs.must(ctx, "ReceiveMessage", object{"QueueUrl": queue, "WaitTimeSeconds": 20,
				"MessageSystemAttributeNames": []string{"All"}})["Messages"].([]any)
			if len(list) != 1 || list[0].(object)["Body"] != "a job" {
				t.Fatalf("received %v from %s", list, queue)
			}
			sqs.must(ctx, "ChangeMessageVisibility", object{"QueueUrl": queue, "VisibilityTimeout": 0,
				"ReceiptHandle": list[0].(object)["ReceiptHandle"]})
			sqs.must(ctx, "ReceiveMessage", object{"QueueUrl": "jobs.fifo"}) // moves it
		}
		sqs.must(ctx, "StartMessageMoveTask", object{"SourceArn": dead})
		for moved := false; !moved; {
			tasks := sqs.must(ctx, "ListMessageMoveTasks", object{"SourceArn": dead})["Results"].([]any)
			moved = tasks[0].(object)["Status"] == "COMPLETED"
		}
	}
}

// TestSQSOwnDeadLetters: a queue that is its own dead-letter queue keeps a message that fails, and makes no copies.
// It is its own source, and a move task can empty it.
func TestSQSOwnDeadLetters(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withSQS})
	ctx, cancel := c.Context()
	defer cancel()
	sqs := &sqsClient{t: t, url: "http://" + c.Broker(1).SQSAddr(), http: http.DefaultClient}
	const arn = "arn:aws:sqs:us-east-1:000000000000:"
	to := func(queue string) string { return `{"deadLetterTargetArn":"` + arn + queue + `","maxReceiveCount":1}` }
	sqs.must(ctx, "CreateQueue", object{"QueueName": "dead"})
	sqs.must(ctx, "CreateQueue", object{"QueueName": "jobs", "Attributes": object{"RedrivePolicy": to("jobs")}})
	for _, policy := range []string{to("dead"), "", to("jobs"), "", to("dead"), to("jobs")} {
		sqs.must(ctx, "SetQueueAttributes", object{"QueueUrl": "jobs", "Attributes": object{"RedrivePolicy": policy}})
		all := sqs.must(ctx, "GetQueueAttributes", object{"QueueUrl": "jobs", "AttributeNames": []string{"All"}})
		if got, _ := all["Attributes"].(object)["RedrivePolicy"].(string); got != policy {
			t.Fatalf("the policy is %q, want %q", got, policy)
		}
	}
	sqs.must(ctx, "SendMessage", object{"QueueUrl": "jobs", "MessageBody": "a job"})
	for range 3 {
		list, _ := sqs.must(ctx, "ReceiveMessage", object{"QueueUrl": "jobs", "WaitTimeSeconds": 20})["Messages"].([]any)
		if len(list) != 1 {
			t.Fatalf("received %v", list)
		}
		sqs.must(ctx, "ChangeMessageVisibility", object{"QueueUrl": "jobs", "VisibilityTimeout": 0,
			"ReceiptHandle": list[0].(object)["ReceiptHandle"]})
	}
	if jobs, dead := c.ReadAll("jobs", 0), c.ReadAll("dead", 0); len(jobs) != 1 || len(dead) != 0 {
		t.Errorf("the queue has %d records, and the former dead-letter queue %d", len(jobs), len(dead))
	}
	sources := sqs.must(ctx, "ListDeadLetterSourceQueues", object{"QueueUrl": "jobs"})["queueUrls"].([]any)
	if len(sources) != 1 || sources[0] != sqs.url+"/000000000000/jobs" {
		t.Errorf("its sources are %v", sources)
	}
	sqs.must(ctx, "StartMessageMoveTask", object{"SourceArn": arn + "jobs", "DestinationArn": arn + "dead"})
	moved, _ := sqs.must(ctx, "ReceiveMessage", object{"QueueUrl": "dead", "WaitTimeSeconds": 20})["Messages"].([]any)
	if len(moved) != 1 || moved[0].(object)["Body"] != "a job" {
		t.Errorf("moved %v", moved)
	}
}

// TestSQSDeleteFIFO: a receipt handle does not delete a message that is visible again. A deletion can be repeated.
func TestSQSDeleteFIFO(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withSQS})
	ctx, cancel := c.Context()
	defer cancel()
	const queue = "jobs.fifo"
	s := fifoWith(ctx, t, c, queue, "a job")
	receive := func(seconds int) object {
		got := s.must(ctx, "ReceiveMessage", object{"QueueUrl": queue, "WaitTimeSeconds": 20, "VisibilityTimeout": seconds})
		return object{"QueueUrl": queue, "ReceiptHandle": got["Messages"].([]any)[0].(object)["ReceiptHandle"]}
	}
	expired := receive(0)
	c.Eventually("the message is visible", func() error {
		if n, err := c.Broker(1).CountMessages(ctx, api.QueueRef{Queue: queue}); err != nil || n.Ready != 1 {
			return fmt.Errorf("there are %+v, %w", n, err)
		}
		return nil
	})
	if status, out := s.ask(ctx, "DeleteMessage", expired); status != http.StatusBadRequest {
		t.Errorf("with a handle that has expired: status %d, %v", status, out)
	}
	good := receive(600)
	s.must(ctx, "DeleteMessage", good)
	s.must(ctx, "DeleteMessage", good)
}

// TestSQSSignatures: on a secured cluster, a client is whom its key belongs to, and may do what that user may.
func TestSQSSignatures(t *testing.T) {
	t.Parallel()
	dir := newAuthority(t)
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withSQS(cfg)
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(dir, fmt.Sprint(cfg.ID)), brokers
	}})
	c.CreateTopic("jobs", 1, 1, "queue", "true")
	c.CreateTopic("secrets", 1, 1, "queue", "true")
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c, client.WithTLSDir(filepath.Join(dir, "1")))
	secret, err := cl.Admin().SetPasswordAndKey(ctx, "ada", "rope")
	if err != nil {
		t.Fatal(err)
	}
	allow := api.ACL{Type: api.ResourceTopic, Name: "jobs", Pattern: api.PatternLiteral, Principal: "User:ada", Host: "*",
		Operation: api.OpWrite, Permission: api.Allow}
	if err := c.Broker(1).CreateACLs(ctx, []api.ACL{allow})[0]; err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(dir, "1", "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "broker-1.flotilla.internal",
		MinVersion: tls.VersionTLS12}}
	defer transport.CloseIdleConnections()
	url := "https://" + c.Broker(1).SQSAddr()
	for _, try := range []struct {
		user, secret, queue string
		status              int
	}{
		{"ada", secret, "jobs", http.StatusOK},
		{"ada", secret, "secrets", http.StatusForbidden},
		{"ada", "wrong", "jobs", http.StatusForbidden},
		{"bob", secret, "jobs", http.StatusForbidden},
		{"", "", "jobs", http.StatusForbidden},
	} {
		a := &sqsClient{t: t, url: url, http: &http.Client{Transport: transport}, user: try.user, secret: try.secret}
		if status, out := a.ask(ctx, "SendMessage", object{"QueueUrl": try.queue, "MessageBody": "x"}); status != try.status {
			t.Errorf("%q sends to %s: status %d, %v", try.user, try.queue, status, out)
		}
	}
}

// TestSQSFIFOHasOnePartition: with more of them, a group's messages would overtake one another, and duplicates pass.
func TestSQSFIFOHasOnePartition(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withSQS})
	ctx, cancel := c.Context()
	defer cancel()
	const queue = "jobs.fifo"
	s := fifoWith(ctx, t, c, queue, "a job")
	_, err := c.Broker(1).CreatePartitions(ctx, api.CreatePartitionsRequest{Name: queue, Total: 3})
	if api.CodeOf(err) != api.CodeInvalidPartitions {
		t.Errorf("adding partitions: %v", err)
	}
	for _, group := range []string{"a", "b", "c", "d"} {
		s.must(ctx, "SendMessage", object{"QueueUrl": queue, "MessageBody": "a job", "MessageGroupId": group,
			"MessageDeduplicationId": "1"})
	}
	got, err := c.Broker(1).ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: api.QueueRef{Queue: queue}, Max: 10})
	if err != nil || len(got) != 1 {
		t.Errorf("%d messages with the same ID, %v", len(got), err)
	}
}

// TestSQSChangesInTurn: each change goes to another broker, as behind a load balancer, and builds on the one before.
func TestSQSChangesInTurn(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: withSQS})
	ctx, cancel := c.Context()
	defer cancel()
	at := func(i int) *sqsClient {
		return &sqsClient{t: t, url: "http://" + c.Broker(api.BrokerID(1+i%3)).SQSAddr(), http: http.DefaultClient}
	}
	at(0).must(ctx, "CreateQueue", object{"QueueName": "jobs"})
	for i := range 6 {
		at(i).must(ctx, "AddPermission", object{"QueueUrl": "jobs", "Label": fmt.Sprint("l", i),
			"AWSAccountIds": []string{"111122223333"}, "Actions": []string{"SendMessage"}})
	}
	for i := range 6 {
		at(i).must(ctx, "RemovePermission", object{"QueueUrl": "jobs", "Label": fmt.Sprint("l", 5-i)})
	}
}

// TestSQSDelayAndAWrongClockAtTheStart: a broker whose clock is a year ahead gets a message with a delay before it has
// compared that clock.
func TestSQSDelayAndAWrongClockAtTheStart(t *testing.T) {
	t.Parallel()
	w := newWrongStart(t, withSQS)
	ctx, cancel := w.Context()
	defer cancel()
	if _, err := w.Broker(2).CreateTopic(ctx, api.CreateTopicRequest{Name: "jobs", Assignment: [][]api.BrokerID{{2}},
		Settings: map[string]string{"queue": "true"}}); err != nil {
		t.Fatal(err)
	}
	w.restart(ctx)
	defer time.AfterFunc(time.Second, w.answer).Stop() // a broker that does not wait has the time to do harm
	a := &sqsClient{t: t, url: "http://" + w.Broker(1).SQSAddr(), http: http.DefaultClient}
	w.Eventually("a message is sent", func() error {
		in := object{"QueueUrl": a.url + "/000000000000/jobs", "MessageBody": "job", "DelaySeconds": 1}
		if status, out := a.ask(ctx, "SendMessage", in); status != http.StatusOK {
			return fmt.Errorf("status %d, %v", status, out)
		}
		return nil
	})
	if got := receive(t, w.Cluster, 2, 1, brokertest.Patience/2, time.Hour); len(got) != 1 {
		t.Error("the message is not given out")
	}
}

func TestSQSMoveTaskQueueTypes(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withSQS})
	ctx, cancel := c.Context()
	defer cancel()
	sqs := &sqsClient{t: t, url: "http://" + c.Broker(1).SQSAddr(), http: http.DefaultClient}
	const arn = "arn:aws:sqs:us-east-1:000000000000:"
	for suffix, set := range map[string]object{"": {}, ".fifo": {"FifoQueue": "true"}} {
		sqs.must(ctx, "CreateQueue", object{"QueueName": "dead" + suffix, "Attributes": set})
		set["RedrivePolicy"] = `{"deadLetterTargetArn":"` + arn + "dead" + suffix + `","maxReceiveCount":1}`
		sqs.must(ctx, "CreateQueue", object{"QueueName": "jobs" + suffix, "Attributes": set})
	}
	for same, other := range map[string]string{"": ".fifo", ".fifo": ""} {
		move := object{"SourceArn": arn + "dead" + same, "DestinationArn": arn + "jobs" + other}
		if status, out := sqs.ask(ctx, "StartMessageMoveTask", move); status != http.StatusBadRequest {
			t.Errorf("%v: status %d, %v", move, status, out)
		}
		move["DestinationArn"] = arn + "jobs" + same
		sqs.must(ctx, "StartMessageMoveTask", move)
	}
}

// AWS reports the messages that have been moved so far, and a task stores its count only every few seconds.
func TestSQSCancelledMoveTaskReportsItsCount(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withSQS})
	ctx, cancel := c.Context()
	defer cancel()
	sqs := &sqsClient{t: t, url: "http://" + c.Broker(1).SQSAddr(), http: http.DefaultClient}
	const arn = "arn:aws:sqs:us-east-1:000000000000:"
	sqs.must(ctx, "CreateQueue", object{"QueueName": "dead"})
	sqs.must(ctx, "CreateQueue", object{"QueueName": "jobs",
		"Attributes": object{"RedrivePolicy": `{"deadLetterTargetArn":"` + arn + `dead","maxReceiveCount":1}`}})
	c.Produce("dead", 0, slices.Repeat([]string{"job"}, 1000)...)
	task := sqs.must(ctx, "StartMessageMoveTask",
		object{"SourceArn": arn + "dead", "DestinationArn": arn + "jobs", "MaxNumberOfMessagesPerSecond": 10})
	sqs.must(ctx, "ReceiveMessage", object{"QueueUrl": "jobs", "WaitTimeSeconds": 20})
	moved := sqs.must(ctx, "CancelMessageMoveTask", task)["ApproximateNumberOfMessagesMoved"]
	listed := sqs.must(ctx, "ListMessageMoveTasks", object{"SourceArn": arn + "dead"})["Results"].([]any)[0].(object)
	if moved == 0.0 || listed["ApproximateNumberOfMessagesMoved"] != moved || listed["Status"] != "CANCELLED" {
		t.Errorf("the cancellation reports %v messages, and the task is %v", moved, listed)
	}
}
