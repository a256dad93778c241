// Package conformance drives a cluster with SDKs of AWS: those for Go, Python, Java and JavaScript. It is a module of
// its own, so that nobody else needs them.
package conformance

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
)

// addresses are the listeners of a cluster, by protocol.
type addresses map[string][]string

// start launches three brokers.
func start(t *testing.T) addresses {
	t.Helper()
	return launch(t, "dev", "--dir", t.TempDir(), "--port-base", "0")
}

func binaryPath(t *testing.T) string {
	t.Helper()
	binary, err := filepath.Abs(cmp.Or(os.Getenv("FLOTILLA_BINARY"), "../../../bin/flotilla"))
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

// launch runs flotilla and sets the one variable that SDKs need, besides keys and a region, which they insist on.
func launch(t *testing.T, args ...string) addresses {
	t.Helper()
	cmd := exec.Command(binaryPath(t), args...)
	cmd.Env, cmd.Stderr = []string{}, os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatalf("%v: 'make build' makes the binary", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		if err := cmd.Wait(); err != nil {
			t.Errorf("flotilla: %v", err)
		}
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	ready := addresses{}
	for field := range strings.FieldsSeq(line) {
		protocol, list, _ := strings.Cut(field, "=")
		ready[protocol] = strings.Split(list, ",")
	}
	if ready["sqs"] == nil {
		t.Fatalf("flotilla printed %q, %v", line, err)
	}
	isolate(t)
	t.Setenv("AWS_ENDPOINT_URL_SQS", "http://"+ready["sqs"][0])
	t.Setenv("AWS_ACCESS_KEY_ID", "any")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "any")
	t.Setenv("AWS_DEFAULT_REGION", "eu-central-1")
	t.Setenv("AWS_REGION", "eu-central-1")
	return ready
}

// isolate hides the user's AWS settings from the SDKs: variables, configuration files, and the instance metadata
// service. Otherwise a test could use real credentials, or reach a real endpoint.
func isolate(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "") // restores the value after the test
			if err := os.Unsetenv(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, name := range []string{"AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "BOTO_CONFIG"} {
		t.Setenv(name, filepath.Join(t.TempDir(), "none"))
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
}

// TestIsolation only loads the configuration; it sends no request.
func TestIsolation(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(file, []byte("[default]\nregion = from-file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	defer func(files []string) { config.DefaultSharedConfigFiles = files }(config.DefaultSharedConfigFiles)
	config.DefaultSharedConfigFiles = []string{file} // in place of ~/.aws/config
	t.Setenv("AWS_REGION", "from-variable")
	isolate(t)
	if cfg, err := config.LoadDefaultConfig(t.Context()); err != nil || cfg.Region != "" {
		t.Errorf("the SDK found the region %q, %v", cfg.Region, err)
	}
}

func TestSDKs(t *testing.T) { testSDKs(t, start(t)) }

func testSDKs(t *testing.T, ready addresses) {
	t.Run("requests", newApplication(t, ready).testRequests)
	t.Run("go", testGo)
	t.Run("boto3", func(t *testing.T) { runPython(t, "boto3_sqs.py") })
	t.Run("celery", func(t *testing.T) { runPython(t, "celery_sqs.py") })
	t.Run("java", func(t *testing.T) {
		jars := os.Getenv("CONFORMANCE_SQS_JAVA")
		runClient(t, jars, "java", "-cp", filepath.Join(jars, "*"), "Client.java")
	})
	t.Run("javascript", func(t *testing.T) {
		modules := os.Getenv("CONFORMANCE_SQS_JS")
		t.Setenv("NODE_PATH", modules)
		runClient(t, modules, "node", "client.js")
	})
}

// runPython runs a program with the Python that has the packages of requirements.txt.
func runPython(t *testing.T, program string) {
	python := filepath.Join(os.Getenv("CONFORMANCE_SQS_PYTHON"), "bin", "python")
	t.Setenv("HOME", t.TempDir()) // no variable keeps botocore from loading ~/.aws/models
	runClient(t, python, python, program)
}

// runClient runs a program in another language, if 'make conformance-sqs' has found what it needs.
func runClient(t *testing.T, needs string, argv ...string) {
	if _, err := os.Stat(needs); err != nil {
		t.Skip("what this client needs is not there: 'make conformance-sqs' fetches it, where its language is installed")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", argv, err, out)
	}
}

// testGo sends, receives and deletes 1000 messages; the SDK checks the hashes of each.
func testGo(t *testing.T) {
	ctx := t.Context()
	cfg, err := config.LoadDefaultConfig(ctx)
	if err != nil {
		t.Fatal(err)
	}
	c := sqs.NewFromConfig(cfg)
	dead, err := c.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: aws.String("go-dead")})
	if err != nil {
		t.Fatal(err)
	}
	q, err := c.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: aws.String("go"), Attributes: map[string]string{
		"RedrivePolicy": `{"deadLetterTargetArn":"arn:aws:sqs:eu-central-1:000000000000:go-dead","maxReceiveCount":3}`,
	}})
	if err != nil {
		t.Fatal(err)
	}
	if list, err := c.ListDeadLetterSourceQueues(ctx,
		&sqs.ListDeadLetterSourceQueuesInput{QueueUrl: dead.QueueUrl}); err != nil || len(list.QueueUrls) != 1 {
		t.Errorf("%+v, %v", list, err)
	}
	const total = 1000
	for i := 0; i < total; i += 10 {
		in := &sqs.SendMessageBatchInput{QueueUrl: q.QueueUrl}
		for n := i; n < i+10; n++ {
			in.Entries = append(in.Entries, types.SendMessageBatchRequestEntry{
				Id: aws.String(strconv.Itoa(n)), MessageBody: aws.String(fmt.Sprintf("job %d", n)),
				MessageAttributes: map[string]types.MessageAttributeValue{
					"n":   {DataType: aws.String("Number"), StringValue: aws.String(strconv.Itoa(n))},
					"raw": {DataType: aws.String("Binary"), BinaryValue: []byte{0, byte(n)}},
				},
			})
		}
		if out, err := c.SendMessageBatch(ctx, in); err != nil || len(out.Successful) != 10 {
			t.Fatalf("%+v, %v", out, err)
		}
	}
	seen := map[string]bool{}
	for len(seen) < total {
		out, err := c.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: q.QueueUrl, MaxNumberOfMessages: 10,
			WaitTimeSeconds: 20, MessageAttributeNames: []string{"All"}})
		if err != nil || len(out.Messages) == 0 {
			t.Fatalf("after %d messages: %+v, %v", len(seen), out, err)
		}
		in := &sqs.DeleteMessageBatchInput{QueueUrl: q.QueueUrl}
		for i, m := range out.Messages {
			if seen[*m.Body] || *m.Body != "job "+*m.MessageAttributes["n"].StringValue ||
				len(m.MessageAttributes["raw"].BinaryValue) != 2 {
				t.Errorf("received %q twice, or it is not as it was sent: %+v", *m.Body, m)
			}
			seen[*m.Body] = true
			in.Entries = append(in.Entries, types.DeleteMessageBatchRequestEntry{Id: aws.String(strconv.Itoa(i)),
				ReceiptHandle: m.ReceiptHandle})
		}
		if out, err := c.DeleteMessageBatch(ctx, in); err != nil || len(out.Failed) > 0 {
			t.Fatalf("%+v, %v", out, err)
		}
	}
	_, err = c.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: aws.String("none")})
	var missing *types.QueueDoesNotExist
	var coded smithy.APIError
	if !errors.As(err, &missing) || !errors.As(err, &coded) ||
		coded.ErrorCode() != "AWS.SimpleQueueService.NonExistentQueue" {
		t.Errorf("a queue that there is not: %v", err)
	}
}
