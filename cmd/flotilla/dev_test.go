package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// devRun is 'flotilla dev' within the test.
type devRun struct {
	grpc    string // what the ready line says
	kafka   string
	console string
	end     context.CancelFunc
	code    chan int
	stder   *syncBuffer
}

var readyLine = regexp.MustCompile(
	strings.ReplaceAll(`^ready grpc=@ kafka=@ sqs=@ pubsub=@ console=@ amqp=@ rabbitmq-http=@ `+
		`registry=@ http=@ mqtt=@ stomp=@ openwire=@ kinesis=@ pulsar=@ pulsar-http=@ iceberg=@\n$`, "@",
		`(127\.0\.0\.1:[0-9]+(?:,127\.0\.0\.1:[0-9]+){2})`))

func startDev(t *testing.T, dir string, args ...string) *devRun {
	t.Helper()
	ctx, end := context.WithTimeout(t.Context(), 2*time.Minute)
	done := make(chan struct{})
	t.Cleanup(func() { end(); <-done }) // before dir is removed
	out, in := io.Pipe()
	d := &devRun{end: end, code: make(chan int, 1), stder: &syncBuffer{}}
	go func() {
		defer close(done)
		code := run(ctx, append([]string{"dev", "--dir", dir, "--port-base", "0"}, args...), strings.NewReader(""),
			in, d.stder)
		_ = in.Close()
		d.code <- code
	}()
	line, err := bufio.NewReader(out).ReadString('\n')
	m := readyLine.FindStringSubmatch(line)
	if m == nil {
		t.Fatalf("dev printed %q (%v); its log ends with:\n%s", line, err, tail(d.stder.String(), 20))
	}
	d.grpc, d.kafka, d.console = m[1], m[2], m[5]
	return d
}

func (d *devRun) stop(t *testing.T) {
	t.Helper()
	d.end()
	if code := <-d.code; code != cli.ExitOK {
		t.Errorf("dev ended with exit code %d; its log ends with:\n%s", code, tail(d.stder.String(), 20))
	}
}

// TestDevKeepsItsData starts the development cluster twice on one directory, under other addresses the second time.
func TestDevKeepsItsData(t *testing.T) {
	dir := t.TempDir()
	d := startDev(t, dir)
	for _, args := range [][]string{{"topic", "create", "orders", "--partitions", "2"}, {"produce", "orders"}} {
		if got := runCLI(t, "one\ntwo\nthree", append(args, "--brokers", d.grpc)...); got.code != cli.ExitOK {
			t.Fatalf("%v: %+v", args, got)
		}
	}
	d.stop(t)

	d = startDev(t, dir)
	got := runCLI(t, "", "consume", "orders", "--until", "end", "--brokers", d.grpc)
	if lines := strings.Fields(got.stdout); got.code != cli.ExitOK || len(lines) != 3 {
		t.Errorf("after a restart: %+v", got)
	}
	got = runCLI(t, "", "cluster", "status", "--brokers", d.grpc)
	for _, addr := range strings.Split(d.grpc, ",") {
		if !strings.Contains(got.stdout, addr) {
			t.Errorf("the cluster does not know of %s:\n%s", addr, got.stdout)
		}
	}
	commitOne(t, d, "orders")
	got = runCLI(t, "", "bench", "consume", "orders", "--protocol", "kafka", "--output", "json", "--brokers", d.grpc)
	if got.code != cli.ExitOK || !strings.Contains(got.stdout, `"records":4`) {
		t.Errorf("measuring a topic that ends with a transaction's marker: %+v", got)
	}
	d.stop(t)
}

// commitOne writes a record in a transaction.
func commitOne(t *testing.T, d *devRun, topic string) {
	t.Helper()
	c, err := client.New(strings.Split(d.grpc, ","))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	p, err := c.NewProducer(client.WithTransactionalID("one"))
	if err != nil {
		t.Fatal(err)
	}
	tx, err := p.BeginTransaction(t.Context())
	if err == nil {
		err = p.Produce(t.Context(), &client.Record{Topic: topic, Value: []byte("four")})
	}
	if err == nil {
		err = tx.Commit(t.Context())
	}
	if err = errors.Join(err, p.Close(t.Context())); err != nil {
		t.Fatal(err)
	}
}

func TestReadyIsNotPrintedWhenStoppedBefore(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out, errOut bytes.Buffer
	run(ctx, []string{"dev", "--dir", t.TempDir(), "--port-base", "0"}, strings.NewReader(""), &out, &errOut)
	if out.Len() > 0 {
		t.Errorf("printed %q", out.String())
	}
}

// TestConsumeSeesAddedPartitions: a reader without a group does not have to be started again when its topic grows.
func TestConsumeSeesAddedPartitions(t *testing.T) {
	d := startDev(t, t.TempDir())
	runOK := func(stdin string, args ...string) {
		t.Helper()
		if got := runCLI(t, stdin, append(args, "--brokers", d.grpc)...); got.code != cli.ExitOK {
			t.Fatalf("%v: %+v", args, got)
		}
	}
	runOK("", "topic", "create", "orders", "--partitions", "1")
	runOK("one", "produce", "orders")
	out, code := &syncBuffer{}, make(chan int, 1)
	go func() {
		code <- run(t.Context(), []string{"consume", "orders", "--count", "2", "--brokers", d.grpc}, strings.NewReader(""),
			out, io.Discard)
	}()
	for deadline := time.After(30 * time.Second); out.String() != "one\n"; {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-deadline:
			t.Fatalf("read %q", out.String())
		}
	}
	runOK("", "topic", "alter", "orders", "--partitions", "2")
	runOK("two", "produce", "orders", "--partition", "1")
	if c := <-code; c != cli.ExitOK || out.String() != "one\ntwo\n" {
		t.Errorf("exit code %d, read %q", c, out.String())
	}
	d.stop(t)
}
