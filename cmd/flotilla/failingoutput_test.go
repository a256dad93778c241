package main

import (
	"context"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
)

// limitedOutput takes so many bytes, and then fails.
type limitedOutput struct {
	room int
	err  error
}

func (o *limitedOutput) Write(p []byte) (int, error) {
	n := min(len(p), o.room)
	o.room -= n
	if n < len(p) {
		return n, o.err
	}
	return n, nil
}

func TestFailingOutput(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	c, err := client.New(strings.Split(d.grpc, ","))
	mustSucceed(t, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	in := &inputTest{t, d.grpc}
	for name, failure := range map[string]error{"full": syscall.ENOSPC, "closed": syscall.EPIPE} {
		failAfter := func(lines int, args ...string) {
			out := &limitedOutput{room: 2*lines + 1, err: failure}
			code := run(ctx, append(args, "--brokers", d.grpc), strings.NewReader(""), out, io.Discard)
			if code != cli.ExitFailure {
				t.Fatalf("%v: exit code %d", args, code)
			}
		}
		in.topic(name)
		in.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: name, Records: 600}, strings.Repeat("x\n", 600))
		failAfter(550, "consume", name, "--group", name, "--commit-interval", "1h")
		offsets, err := c.Admin().FetchOffsets(ctx, name)
		mustSucceed(t, err)
		committed := offsets[client.TopicPartition{Topic: name}].Offset
		if committed > 550 || (committed == 0) != (name == "closed") {
			t.Errorf("%s: %d is committed after 550 lines", name, committed)
		}

		queue := name + "-jobs"
		in.topic(queue, "queue=true")
		in.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: queue, Records: 10}, strings.Repeat("x\n", 10))
		failAfter(3, "queue", "receive", queue, "--lock", "1h")
		for unprinted := 0; unprinted < 7; {
			messages, err := c.Queue(queue).Receive(ctx, 10, time.Hour)
			mustSucceed(t, err)
			for _, m := range messages {
				switch {
				case m.Offset < 3 && name == "full":
					t.Errorf("message %d was printed, but not accepted", m.Offset)
				case m.Offset < 3:
				case m.Deliveries != 1:
					t.Fatalf("%s: message %d was not printed, and has %d deliveries", name, m.Offset, m.Deliveries)
				default:
					unprinted++
				}
			}
		}
	}

	// A worker whose log has no reader ends, instead of failing every message.
	in.topic("logged", "queue=true")
	in.produce(cli.ExitOK, recordcmd.ProduceSummary{Topic: "logged", Records: 10}, strings.Repeat("x\n", 10))
	args := []string{"queue", "receive", "logged", "--brokers", d.grpc, "--", "false"}
	code := run(ctx, args, strings.NewReader(""), io.Discard, &limitedOutput{err: syscall.EPIPE})
	if code != cli.ExitFailure || ctx.Err() != nil {
		t.Errorf("without standard error: exit code %d, %v", code, ctx.Err())
	}
}

// checkBrokenPipe runs commands whose reader has gone. Each lets go of its record, and then dies of SIGPIPE.
func (b *blackBox) checkBrokenPipe() {
	b.cli(cli.ExitOK, "topic", "create", "piped", "--partitions", "1", "--set", "queue=true")
	produce := b.command("produce", "piped")
	produce.Stdin = strings.NewReader("a\n")
	mustSucceed(b.t, produce.Run())
	reader, writer, err := os.Pipe()
	mustSucceed(b.t, err)
	defer writer.Close()
	mustSucceed(b.t, reader.Close())
	for _, line := range []string{
		"consume piped --group piped", "queue receive piped --lock 1h", "queue receive piped --lock 1h -- cat",
	} {
		var stderr strings.Builder
		cmd := b.command(strings.Fields(line)...)
		cmd.Stdout, cmd.Stderr = writer, &stderr
		err := cmd.Run()
		if err == nil || err.Error() != "signal: broken pipe" {
			b.t.Fatalf("%s: %v: %s", line, err, &stderr)
		}
	}
	for _, line := range []string{"consume piped --group piped --count 1", "queue receive piped --count 1"} {
		out, _ := b.cli(cli.ExitOK, strings.Fields(line)...)
		if out != "a\n" {
			b.t.Errorf("%s: %q", line, out)
		}
	}
	b.cli(cli.ExitOK, "group", "delete", "piped", "--yes")
	b.cli(cli.ExitOK, "topic", "delete", "piped", "--yes")
}
