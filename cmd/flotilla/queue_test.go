package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

// TestWorkerThatCannotPrint: the command ends. If it went on, all messages would become dead letters.
func TestWorkerThatCannotPrint(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("jobs", "queue=true")
	in.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "jobs", Records: 1}, "job")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stderr := &syncBuffer{}
	code := run(ctx, []string{"queue", "receive", "jobs", "--brokers", d.grpc, "--", "cat"}, strings.NewReader(""),
		failingWriter{errors.New("the disk is full")}, stderr)
	if code != cli.ExitFailure || !strings.Contains(stderr.String(), "the disk is full") {
		t.Errorf("exit code %d, standard error %q", code, stderr.String())
	}
	if got := in.cli("", "queue", "peek", "jobs"); got.stdout != "job\n" {
		t.Errorf("the message is gone: %+v", got)
	}
}

// TestRefusedQueueLeavesNothing: not a queue for its dead letters, either.
func TestRefusedQueueLeavesNothing(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("jobs")
	if got := in.cli("", "queue", "create", "jobs"); got.code == cli.ExitOK {
		t.Errorf("%+v", got)
	}
	if got := in.cli("", "topic", "list"); got.code != cli.ExitOK || strings.Contains(got.stdout, "jobs.dead") {
		t.Errorf("%+v", got)
	}
}

// TestForgottenSubscription: it keeps messages, so an operator has to find it. A mistyped name changes nothing.
func TestForgottenSubscription(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	expect := func(code int, stdin, args string) string {
		t.Helper()
		got := in.cli(stdin, strings.Fields(args)...)
		if got.code != code {
			t.Fatalf("%s: %+v", args, got)
		}
		return got.stdout
	}
	expect(cli.ExitOK, "", "queue create jobs")
	expect(cli.ExitOK, "a\nb\n", "queue send jobs")
	expect(cli.ExitOK, "", "queue receive jobs --subscription billing --count 1")
	expect(cli.ExitNotFound, "", "queue drop jobs biling --yes")
	expect(cli.ExitNotFound, "", "queue purge jobs --subscription biling --yes")
	expect(cli.ExitNotFound, "", "queue purge jobs --subscription= --yes")
	expect(cli.ExitNotFound, "", "queue subscriptions jbos")
	expect(cli.ExitNotFound, "", "queue stats jobs --subscription biling")
	expect(cli.ExitNotFound, "", "queue peek jobs --subscription biling")
	if got := expect(cli.ExitOK, "", "queue subscriptions jobs"); strings.Count(got, "\n") != 2 ||
		!strings.Contains(got, "billing") {
		t.Errorf("before the drop: %s", got)
	}
	expect(cli.ExitOK, "", "queue drop jobs billing --yes")
	if got := expect(cli.ExitOK, "", "queue subscriptions jobs -o json"); got != "[]\n" {
		t.Errorf("after the drop: %s", got)
	}
}

// TestDeadLetterBySetting: the queue that --set names is not replaced by the default one.
func TestDeadLetterBySetting(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	got := in.cli("", "queue", "create", "jobs", "--set", "queue.dead.letter.topic=failures")
	if got.code != cli.ExitOK || !strings.Contains(got.stdout, "dead letters go to failures\n") {
		t.Errorf("%+v", got)
	}
}

// TestSubscriptionWithoutName: its filter would become that of the queue, which ends the messages that do not match.
func TestSubscriptionWithoutName(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("jobs", "queue=true")
	if got := in.cli("", "queue", "subscribe", "jobs", "", "--filter", "attributes:urgent"); got.code != cli.ExitUsage {
		t.Errorf("%+v", got)
	}
	if got := in.cli("", "topic", "describe", "jobs"); got.code != cli.ExitOK || strings.Contains(got.stdout, "urgent") {
		t.Errorf("%+v", got)
	}
}

// TestSlowOutputKeepsLocks: others do not get a message while the command waits to print it.
func TestSlowOutputKeepsLocks(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("jobs", "queue=true")
	in.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "jobs", Records: 1}, "job")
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
	if rest, _ := io.ReadAll(slow); string(rest) != "ob\n" || <-code != cli.ExitOK {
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
	if got := in.cli("", "queue", "request", "echo", "hi"); got.code != cli.ExitOK || got.stdout != "hi\n" {
		t.Errorf("as text: %+v", got)
	}
	if got := in.cli("", "queue", "request", "echo", "hi", "-o", "json"); !strings.Contains(got.stdout, `"value":"hi\n"`) {
		t.Errorf("as JSON: %+v", got)
	}
	stop()
	<-code
}
