package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

// TestWorkerThatCannotPrint: the command ends. If it went on, all messages would become dead letters.
func TestWorkerThatCannotPrint(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("jobs", "queue=true")
	in.produce(exitOK, produceSummary{Topic: "jobs", Records: 1}, "job")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stderr := &syncBuffer{}
	code := run(ctx, []string{"queue", "receive", "jobs", "--brokers", d.grpc, "--", "cat"}, strings.NewReader(""),
		failingWriter{errors.New("the disk is full")}, stderr)
	if code != exitFailure || !strings.Contains(stderr.String(), "the disk is full") {
		t.Errorf("exit code %d, standard error %q", code, stderr.String())
	}
	if got := in.cli("", "queue", "peek", "jobs"); got.stdout != "job\n" {
		t.Errorf("the message is gone: %+v", got)
	}
}

// TestWaitWithoutBrokers: a queue that nobody can ask is not an empty one.
func TestWaitWithoutBrokers(t *testing.T) {
	a := &app{brokers: []string{"127.0.0.1:1"}, timeout: 100 * time.Millisecond}
	err := a.withClient(func(c *client.Client) error {
		_, err := receiveWithin(t.Context(), c.Queue("jobs"), 1, receiveOptions{wait: time.Millisecond})
		return err
	})
	if exitCode(err) != exitUnavailable {
		t.Errorf("exit code %d, %v", exitCode(err), err)
	}
}

// TestRefusedQueueLeavesNothing: not a queue for its dead letters, either.
func TestRefusedQueueLeavesNothing(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("jobs")
	if got := in.cli("", "queue", "create", "jobs"); got.code == exitOK {
		t.Errorf("%+v", got)
	}
	if got := in.cli("", "topic", "list"); got.code != exitOK || strings.Contains(got.stdout, "jobs.dead") {
		t.Errorf("%+v", got)
	}
}

// TestForgottenSubscription: it keeps messages, so an operator has to find it. A mistyped name changes nothing.
func TestForgottenSubscription(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	cli := func(code int, stdin, args string) string {
		t.Helper()
		got := in.cli(stdin, strings.Fields(args)...)
		if got.code != code {
			t.Fatalf("%s: %+v", args, got)
		}
		return got.stdout
	}
	cli(exitOK, "", "queue create jobs")
	cli(exitOK, "a\nb\n", "queue send jobs")
	cli(exitOK, "", "queue receive jobs --subscription billing --count 1")
	cli(exitNotFound, "", "queue drop jobs biling --yes")
	cli(exitNotFound, "", "queue purge jobs --subscription biling --yes")
	cli(exitNotFound, "", "queue purge jobs --subscription= --yes")
	cli(exitNotFound, "", "queue subscriptions jbos")
	if got := cli(exitOK, "", "queue subscriptions jobs"); strings.Count(got, "\n") != 2 ||
		!strings.Contains(got, "billing") {
		t.Errorf("before the drop: %s", got)
	}
	cli(exitOK, "", "queue drop jobs billing --yes")
	if got := cli(exitOK, "", "queue subscriptions jobs -o json"); got != "[]\n" {
		t.Errorf("after the drop: %s", got)
	}
}

// TestDeadLetterBySetting: the queue that --set names is not replaced by the default one.
func TestDeadLetterBySetting(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	got := in.cli("", "queue", "create", "jobs", "--set", "queue.dead.letter.topic=failures")
	if got.code != exitOK || !strings.Contains(got.stdout, "dead letters go to failures\n") {
		t.Errorf("%+v", got)
	}
}

// TestSubscriptionWithoutName: its filter would become that of the queue, which ends the messages that do not match.
func TestSubscriptionWithoutName(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("jobs", "queue=true")
	if got := in.cli("", "queue", "subscribe", "jobs", "", "--filter", "attributes:urgent"); got.code != exitUsage {
		t.Errorf("%+v", got)
	}
	if got := in.cli("", "topic", "describe", "jobs"); got.code != exitOK || strings.Contains(got.stdout, "urgent") {
		t.Errorf("%+v", got)
	}
}

// TestSlowOutputKeepsLocks: others do not get a message while the command waits to print it.
func TestSlowOutputKeepsLocks(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("jobs", "queue=true")
	in.produce(exitOK, produceSummary{Topic: "jobs", Records: 1}, "job")
	c, err := client.New(strings.Split(d.grpc, ","))
	mustSucceed(t, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	slow, out := io.Pipe()
	defer slow.Close()
	code := make(chan int, 1)
	go func() {
		defer out.Close()
		code <- run(ctx, []string{"queue", "receive", "jobs", "--count", "1", "--lock", "1s", "--brokers", d.grpc},
			strings.NewReader(""), out, io.Discard)
	}()
	_, err = slow.Read(make([]byte, 1)) // the rest of the line waits
	mustSucceed(t, err)
	for extended := false; !extended; time.Sleep(10 * time.Millisecond) {
		shown, err := c.Queue("jobs").Browse(ctx, 1)
		if err != nil || len(shown) != 1 {
			t.Fatalf("the lock was not extended: %v, %v", shown, err)
		}
		extended = shown[0].LockedUntil.Sub(shown[0].FirstDelivery) > time.Second
	}
	if rest, _ := io.ReadAll(slow); string(rest) != "ob\n" || <-code != exitOK {
		t.Errorf("the command failed, or printed %q", rest)
	}
}

func TestReplyAsJSON(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("echo", "queue=true")
	ctx, stop := context.WithCancel(t.Context())
	code := make(chan int, 1)
	go func() {
		code <- run(ctx, []string{"queue", "receive", "echo", "--brokers", d.grpc, "--", "cat"}, strings.NewReader(""),
			io.Discard, io.Discard)
	}()
	if got := in.cli("", "queue", "request", "echo", "hi"); got.code != exitOK || got.stdout != "hi\n" {
		t.Errorf("as text: %+v", got)
	}
	if got := in.cli("", "queue", "request", "echo", "hi", "-o", "json"); !strings.Contains(got.stdout, `"value":"hi\n"`) {
		t.Errorf("as JSON: %+v", got)
	}
	stop()
	<-code
}
