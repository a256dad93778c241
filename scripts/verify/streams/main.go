// Command streams shows stream processing on Flotilla, and checks its results.
//
// Three brokers and two workers of an application on Kafka Streams (Delays.java) work out how late flights leave each
// airport, in tumbling, sliding and session windows. One worker and the broker that coordinates the group are killed
// meanwhile. Every result must be there once, and be what this program has worked out by itself. Processes and files
// are gone when it ends.
//
//	make streams                    # the streams group protocol (KIP-1071)
//	make streams PROTOCOL=classic
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	flightsTopic = "flights"
	partitions   = 6
	// nowhere is the airport of records that only say how late it is.
	nowhere = "nowhere"
	// perSecond keeps the flights coming for about ten seconds, so that the deaths fall in between.
	perSecond = 2000
	// limit bounds the whole.
	limit = 5 * time.Minute
)

func main() {
	binary := flag.String("flotilla", "bin/flotilla", "the flotilla binary")
	classes := flag.String("classpath", "", "where Java finds Delays and Kafka Streams")
	events := flag.String("flights", "scripts/demo/data/flights-20k.ndjson.gz", "the events")
	calm := flag.Bool("calm", false, "kill nobody")
	protocol := flag.String("protocol", "streams", "the workers' group.protocol: streams or classic")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("it did not end within %s", limit))
	err := run(ctx, *binary, *classes, *events, *protocol, *calm)
	cancel()
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAILED:", err)
		os.Exit(1)
	}
}

// play is what the steps share.
type play struct {
	cluster *procs.Cluster
	client  *client.Client
	classes string
	dir     string
	workers []*worker
	began   time.Time
	calm    bool
	fail    context.CancelCauseFunc // ends the play

	protocol    string
	coordinator int // the index of the broker that coordinates the workers' group
}

func (p *play) tell(format string, args ...any) {
	fmt.Printf("%5.1f s  %s\n", time.Since(p.began).Seconds(), fmt.Sprintf(format, args...))
}

func run(ctx context.Context, binary, classes, events, protocol string, calm bool) (err error) {
	flights, err := readFlights(events)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "flotilla-streams-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	p := &play{classes: classes, dir: dir, began: time.Now(), fail: fail, calm: calm, protocol: protocol}
	p.cluster, p.client, err = procs.Serve(
		ctx,
		procs.Config{Binary: binary, Brokers: 3, Kafka: true, Extra: []string{"--fast-gossip"}},
	)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.client.Close(), p.cluster.Close()) }()
	defer p.killWorkers()
	if err := p.work(ctx, flights); err != nil {
		return fmt.Errorf("%w%s", errors.Join(err, context.Cause(ctx)), p.complaints())
	}
	return nil
}

func (p *play) work(ctx context.Context, flights []flight) error {
	for _, topic := range []string{flightsTopic, byDay, inSixHours, inBusyPeriods} {
		if _, err := p.client.Admin().CreateTopic(ctx, client.TopicSpec{
			Name: topic, Partitions: partitions, ReplicationFactor: 3,
			Settings: map[string]string{"retention.ms": "-1"}, // the flights are of 2001
		}); err != nil {
			return err
		}
	}
	if err := p.configureGroup(ctx); err != nil {
		return err
	}
	for range 2 {
		if err := p.startWorker(ctx); err != nil {
			return err
		}
	}
	if err := p.awaitGroup(ctx); err != nil {
		return err
	}
	want := expect(flights)
	p.tell("Three brokers run, and two workers in a %s group. %d flights come, some reported late.", p.protocol,
		len(flights))
	results := make(chan error, 1)
	reading, stopReading := context.WithCancel(ctx)
	defer stopReading()
	got := newResults(want)
	go func() { results <- p.read(reading, got) }()
	if err := p.produce(ctx, asReported(flights)); err != nil {
		return err
	}
	p.tell("All flights are stored. Waiting for the last of %d results.", len(want))
	select {
	case <-got.complete:
	case err := <-results:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%d of %d results came", got.count.Load(), len(want))
	}
	if err := p.awaitSurvivors(ctx); err != nil {
		return err
	}
	for _, w := range p.workers {
		if err := w.stop(); err != nil {
			return err
		}
	}
	// All that the workers have committed is there now. If there were a result too many, it would be among it.
	if err := p.end(ctx, got); err != nil {
		return err
	}
	stopReading()
	if err := <-results; err != nil {
		return err
	}
	p.tell("PASSED: each of the %d results is there once, and is right.", len(want))
	fmt.Println("\nThe latest days:")
	for _, line := range latest(want) {
		fmt.Println("  " + line)
	}
	return nil
}

// produce sends the flights, and kills a worker and a broker at their times.
func (p *play) produce(ctx context.Context, flights []flight) error {
	producer, err := p.client.NewProducer(client.WithPartitioner(client.ByKey()))
	if err != nil {
		return err
	}
	failed := make(chan error, 1)
	send := func(r *client.Record) {
		producer.ProduceAsync(ctx, r, func(_ *client.Record, err error) {
			if err != nil {
				select {
				case failed <- err:
				default:
				}
			}
		})
	}
	pace := time.NewTicker(time.Second / 100)
	defer pace.Stop()
	for i, f := range flights {
		if i%(perSecond/100) == 0 {
			select {
			case <-pace.C:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err := p.disturb(ctx, i, len(flights)); err != nil {
			return err
		}
		send(&client.Record{Topic: flightsTopic, Key: []byte(f.airport), Value: []byte(f.line), Timestamp: f.at})
	}
	if err := producer.Close(ctx); err != nil {
		return err
	}
	select {
	case err := <-failed:
		return err
	default:
		return p.closeWindows(ctx, flights[len(flights)-1].at)
	}
}

// disturb kills a worker after a third of the flights, a broker after half, and brings both back.
func (p *play) disturb(ctx context.Context, i, of int) error {
	if p.calm {
		return nil
	}
	switch i {
	case of / 3:
		p.tell("Killing the first worker with SIGKILL.")
		p.workers[0].kill()
	case of / 2:
		p.tell("Killing the group's coordinator with SIGKILL.")
		p.cluster.Kill(p.coordinator)
	case 2 * of / 3:
		p.tell("Starting the broker again, and another worker.")
		if err := p.startWorker(ctx); err != nil {
			return err
		}
		return p.cluster.Start(ctx, p.coordinator)
	}
	return nil
}

// closeWindows has a month pass in each partition: a window is over when later events come.
func (p *play) closeWindows(ctx context.Context, last time.Time) error {
	producer, err := p.client.NewProducer(client.WithPartitioner(client.Manual()))
	if err != nil {
		return err
	}
	for part := range int32(partitions) {
		r := &client.Record{
			Topic:     flightsTopic,
			Partition: part,
			Key:       []byte(nowhere),
			Value:     []byte("{}"),
			Timestamp: last.AddDate(0, 1, 0),
		}
		if err := producer.Produce(ctx, r); err != nil {
			return errors.Join(err, producer.Close(ctx))
		}
	}
	return producer.Close(ctx)
}

// worker is a process that runs Delays.java.
type worker struct {
	cmd   *exec.Cmd
	input io.Closer // the worker ends with it
	said  *bytes.Buffer
	ended chan struct{}
	told  atomic.Bool // it was told to end, or killed
}

func (p *play) startWorker(ctx context.Context) error {
	state := filepath.Join(p.dir, strconv.Itoa(len(p.workers)))
	w := &worker{said: &bytes.Buffer{}, ended: make(chan struct{})}
	w.cmd = exec.CommandContext(
		ctx,
		"java",
		"-XX:TieredStopAtLevel=1",
		"-XX:+UseSerialGC",
		"-Xmx384m",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp",
		p.classes,
		"Delays",
		strings.Join(p.cluster.KafkaAddrs(), ","),
		state,
		p.protocol,
	)
	w.cmd.Stdout, w.cmd.Stderr = w.said, w.said
	input, err := w.cmd.StdinPipe()
	if err != nil {
		return err
	}
	w.input = input
	if err := w.cmd.Start(); err != nil {
		return err
	}
	p.workers = append(p.workers, w)
	go func() {
		err := w.cmd.Wait()
		if !w.told.Load() {
			p.fail(fmt.Errorf("a worker has ended by itself: %w", err))
		}
		close(w.ended)
	}()
	return nil
}

func (w *worker) kill() {
	w.told.Store(true)
	_ = w.cmd.Process.Kill()
	<-w.ended
}

// stop lets the worker end in order. One that was killed has ended.
func (w *worker) stop() error {
	if w.told.Swap(true) {
		return nil
	}
	_ = w.input.Close()
	<-w.ended
	if !w.cmd.ProcessState.Success() {
		return fmt.Errorf("a worker ended with %s", w.cmd.ProcessState)
	}
	return nil
}

func (p *play) killWorkers() {
	for _, w := range p.workers {
		w.kill()
	}
}

// complaints is what the workers have said, after all have ended.
func (p *play) complaints() string {
	p.killWorkers()
	said := ""
	for i, w := range p.workers {
		if text := strings.TrimSpace(w.said.String()); text != "" {
			said += fmt.Sprintf("\nworker %d said: %s", i+1, text[max(0, len(text)-3000):])
		}
	}
	return said
}
