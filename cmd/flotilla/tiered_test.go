package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// firstWrite passes on what a command first writes, and then ends the command.
type firstWrite struct {
	text   chan string
	cancel context.CancelFunc
}

func (w firstWrite) Write(p []byte) (int, error) {
	select {
	case w.text <- string(p):
	default:
	}
	w.cancel()
	return len(p), nil
}

func TestCommandsOnATieredTopicThatLosesAnObject(t *testing.T) {
	t.Parallel()
	const records = 80 // enough for a page of the catalog
	objects := t.TempDir()
	store := "--object-store=file://" + objects
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.ObjectStore.URL, cfg.Seams.RetentionEvery = "file://"+objects, 20*time.Millisecond
	}})
	c.CreateTopic("events", 1, 1, "remote.storage.enable", "true", "local.retention.bytes", "0", "segment.bytes", "65536")
	for i := range records {
		c.Produce("events", 0, fmt.Sprintf("%-32768d", i))
	}
	c.Eventually("the segments are evicted", func() error {
		l, err := c.Broker(1).ListOffset(t.Context(), api.TopicPartition{Topic: "events"},
			api.Position{Kind: api.PositionEarliest})
		if err != nil || l.LocalStart < records-3 {
			return fmt.Errorf("%+v, %v", l, err)
		}
		return nil
	})
	c.Stop(1)
	dirs, err := filepath.Glob(filepath.Join(c.Node(1).Dir, "partitions", "events-0*"))
	mustSucceed(t, err)
	dump := func(code int, stderr string, flags ...string) (values []string) {
		t.Helper()
		got := runCLI(t, "", append([]string{"log", "dump", dirs[0], "--records"}, flags...)...)
		if got.code != code || !strings.Contains(got.stderr, stderr) {
			t.Fatalf("log dump %v: exit code %d: %s", flags, got.code, got.stderr)
		}
		for _, rest := range strings.Split(got.stdout, `value "`)[1:] {
			values = append(values, strings.Fields(rest[:10])[0])
		}
		return values
	}
	all := dump(cli.ExitOK, "", store)
	for i := range records {
		if len(all) != records || all[i] != fmt.Sprint(i) {
			t.Fatalf("the dump has %v", all)
		}
	}
	local := dump(cli.ExitBadData, "pass --object-store")
	dump(cli.ExitBadData, fmt.Sprintf("offsets 0 to %d are missing", records-len(local)-1))
	dump(cli.ExitBadData, "does not exist", "--object-store=file://"+t.TempDir())
	dump(cli.ExitOK, "", "--from-index=1000")

	names, err := filepath.Glob(filepath.Join(objects, "*", "*", "0", "*0"))
	mustSucceed(t, err, os.Remove(names[0]))
	lost := filepath.Base(names[0])
	if rest := dump(cli.ExitBadData, lost, store); len(rest) >= records || len(rest) < records-3 {
		t.Errorf("without one object, the dump has %v", rest)
	}

	c.Restart(1)
	c.Eventually("the topic becomes a queue", func() error {
		_, err := c.Broker(1).AlterTopic(t.Context(),
			api.AlterTopicRequest{Name: "events", Set: map[string]string{"queue": "true"}})
		return err
	})
	brokers := " --brokers " + c.Broker(1).GRPCAddr()
	for _, args := range []string{"consume events", "consume events --group g", "queue receive events",
		"queue receive events -- true"} {
		ctx, cancel := c.Context()
		stderr := firstWrite{make(chan string, 1), cancel}
		command, program, _ := strings.Cut(args, " -- ")
		if program != "" {
			program = " -- " + program
		}
		run(ctx, strings.Fields(command+brokers+program), strings.NewReader(""), io.Discard, stderr)
		cancel()
		_, _ = stderr.Write(nil)
		if text := <-stderr.text; !strings.Contains(text, "waiting") {
			t.Errorf("%s: %q", args, text)
		}
	}
	for _, step := range [][2]string{{"create", "created backup"}, {"verify latest", "verified backup"},
		{"restore latest events copy", " of cluster "}} {
		got := runCLI(t, "", strings.Fields("backup "+step[0]+brokers)...)
		if got.code != cli.ExitBadData || !strings.Contains(got.stdout, step[1]) || !strings.Contains(got.stderr, lost) {
			t.Errorf("backup %s: %+v", step[0], got)
		}
	}
	if got := runCLI(t, "", "backup", "list", store); got.code != cli.ExitOK || !strings.Contains(got.stdout, lost) {
		t.Errorf("backup list: %+v", got)
	}
}
