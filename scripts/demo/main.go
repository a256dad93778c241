// Command demo shows Flotilla at work and checks what it shows.
//
// It starts three brokers as processes of their own, produces 20,000 real events keyed by airport, lets a group of
// three members consume them while the leader of a partition is killed and started again, replays one partition from an
// offset and from a time, and compares everything with the source file. The last events are written through MQTT, and
// all are read again through AMQP and SQS. It exits with 0 only if all was as it must be. Processes and files are gone
// when it ends.
//
//	go run ./scripts/demo -flotilla bin/flotilla
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	brokerCount = 3
	// stallTimeout is how long the demo may make no progress. The whole has no limit, because a machine may be busy.
	stallTimeout = time.Minute
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	flags.SetOutput(stderr)
	binary := flags.String("flotilla", "bin/flotilla", "the flotilla binary")
	if err := flags.Parse(args); err != nil {
		return 2
	}
	bounded, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("there was no progress for %s", stallTimeout)) })
	defer stalled.Stop()
	err := demo(bounded, *binary, &story{w: stdout, started: time.Now(), stalled: stalled})
	if ctx.Err() != nil {
		fmt.Fprintln(stderr, "\nInterrupted. The brokers are stopped and their files removed.")
		return 130
	}
	if err != nil {
		fmt.Fprintf(stderr, "\nFAILED: %v\n", err)
		return 1
	}
	return 0
}

// story tells what happens, with the time since the beginning.
type story struct {
	w       io.Writer
	started time.Time
	stalled *time.Timer // ends the demo
}

func (s *story) progress() { s.stalled.Reset(stallTimeout) }

func (s *story) tell(format string, args ...any) {
	s.progress()
	fmt.Fprintf(s.w, "%5.1f s  %s\n", time.Since(s.started).Seconds(), fmt.Sprintf(format, args...))
}

// detail continues what was told last.
func (s *story) detail(format string, args ...any) {
	fmt.Fprintf(s.w, "         %s\n", fmt.Sprintf(format, args...))
}

// demo runs in a directory of its own, and leaves neither that nor a process behind.
func demo(ctx context.Context, binary string, s *story) (err error) {
	events, err := loadEvents()
	if err != nil {
		return err
	}
	cluster, err := procs.NewCluster(
		procs.Config{Binary: binary, Brokers: brokerCount, Listeners: listeners, Extra: []string{"--fast-gossip"}})
	if err != nil {
		return err
	}
	// Whatever happens below, no process and no file outlives the demo.
	defer func() { err = errors.Join(err, cluster.Close()) }()
	err = play(ctx, cluster, events, s)
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); !errors.Is(err, cause) {
		err = errors.Join(err, cause)
	}
	for i := range brokerCount {
		err = fmt.Errorf("%w\nThe log of broker %d ends with:\n%s", err, i+1, cluster.LogTail(i))
	}
	return err
}
