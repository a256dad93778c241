package benchcmd

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/precise"
)

// benchHeaderBytes is the beginning of a value: the run's number, and the time the record was meant for in Unix
// nanoseconds.
const benchHeaderBytes = 16

const benchTopic = "flotilla-bench"

// benchPayloads is how many different values are made in advance. The header makes each record's value a different one.
const benchPayloads = 64

func benchProduceCommand(a *cli.App) *cobra.Command {
	o := benchOptions{app: a}
	cmd := &cobra.Command{
		Use:   "produce [TOPIC]",
		Short: "Measure produce throughput and latency",
		Long: `Produce records and measure throughput and acknowledgement latency.

With --rate, records are sent on a fixed schedule and latency is measured from the scheduled send
time, which avoids coordinated omission. Without --rate, records are sent as fast as the cluster
accepts them, and latency mostly reflects queueing.

TOPIC defaults to flotilla-bench. If it does not exist, it is created, and deleted afterwards unless
--keep is set.`,
		Example: `  flotilla bench produce --duration 10s --broker-pids auto
  flotilla bench produce --rate 20000 --record-bytes 200 --batch-bytes 64KiB -o json
  flotilla bench produce orders --records 1000000 --compression lz4 --cpuprofile produce.prof`,
		Args: optionalTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			return runBenchProduce(cmd.Context(), a, topicOr(args, benchTopic), &o)
		},
	}
	fs := cmd.Flags()
	o.registerLoad(fs)
	fs.Float64Var(&o.rate, "rate", 0, "records per second; 0: as many as the cluster accepts")
	o.registerTopic(fs)
	o.registerCommon(fs)
	return cmd
}

func benchLatencyCommand(a *cli.App) *cobra.Command {
	o := benchOptions{app: a}
	cmd := &cobra.Command{
		Use:   "latency [TOPIC]",
		Short: "Measure acknowledgement and end-to-end latency",
		Long: `Produce at a steady --rate while consuming, and measure the acknowledgement latency and end-to-end
latency of every record. Both are measured from the scheduled send time, which avoids coordinated
omission.

TOPIC defaults to flotilla-bench. If it does not exist, it is created, and deleted afterwards unless
--keep is set.`,
		Example: "  flotilla bench latency --rate 2000 --duration 10s\n  flotilla bench latency --linger 0 --record-bytes " +
			"100 -o json",
		Args: optionalTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.rate <= 0 {
				return cli.UsageErrorf("--rate is %g: it must be more than 0", o.rate)
			}
			return runBenchLatency(cmd.Context(), a, topicOr(args, benchTopic), &o)
		},
	}
	fs := cmd.Flags()
	o.registerLoad(fs)
	fs.Float64Var(&o.rate, "rate", 1000, "records per second")
	o.registerTopic(fs)
	o.registerCommon(fs)
	return cmd
}

func benchConsumeCommand(a *cli.App) *cobra.Command {
	o := benchOptions{app: a}
	cmd := &cobra.Command{
		Use:   "consume TOPIC",
		Short: "Measure consume throughput",
		Long:  "Consume a topic from the earliest offset to its current end, and measure throughput.",
		Example: `  flotilla bench produce orders --duration 10s --keep
  flotilla bench consume orders --broker-pids auto`,
		Args: cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runBenchConsume(cmd.Context(), a, args[0], &o)
		},
	}
	cmd.Flags().Int64Var(&o.records, "records", 0, "stop after this many records; 0: at the end")
	o.registerCommon(cmd.Flags())
	return cmd
}

func optionalTopic(cmd *cobra.Command, args []string) error {
	if len(args) > 1 {
		return cli.UsageErrorf("%s takes one topic, got %q too many", cmd.CommandPath(), args[1])
	}
	return nil
}

func topicOr(args []string, topic string) string {
	if len(args) > 0 {
		return args[0]
	}
	return topic
}

// load sends records by a schedule and measures their acknowledgements.
type load struct {
	topic    string
	producer benchProducer
	options  *benchOptions
	run      uint64 // tells this run's records from older ones
	payloads [][]byte
	acks     *latencies

	records, bytes, failed atomic.Int64
	mu                     sync.Mutex
	firstFailure           error
}

func newLoad(ctx context.Context, c *client.Client, topic string, o *benchOptions) (*load, error) {
	p, err := o.newProducer(ctx, c)
	if err != nil {
		return nil, err
	}
	l := &load{topic: topic, producer: p, options: o, run: rand.Uint64(), acks: newLatencies()}
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
	for range benchPayloads {
		b := make([]byte, o.recordBytes)
		for i := range b {
			b[i] = letters[rand.IntN(len(letters))]
		}
		l.payloads = append(l.payloads, b)
	}
	return l, nil
}

// send runs the schedule and waits for all acknowledgements.
func (l *load) send(ctx context.Context) error {
	start := time.Now()
	end := start.Add(l.options.duration)
	timed := l.options.records == 0 || l.options.duration > 0 && l.options.flags.Changed("duration")
	err := schedule{start: start, rate: l.options.rate, sleep: precise.Sleep}.run(ctx,
		func(i int64, meant time.Time) bool {
			if l.options.records > 0 && i >= l.options.records || timed && !meant.Before(end) ||
				l.failed.Load() > 0 {
				return false
			}
			l.sendOne(ctx, i, meant)
			return true
		})
	closeErr := l.producer.close(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(l.firstFailure, err, closeErr)
}

func (l *load) sendOne(ctx context.Context, i int64, meant time.Time) {
	value := append([]byte(nil), l.payloads[i%benchPayloads]...)
	binary.BigEndian.PutUint64(value, l.run)
	binary.BigEndian.PutUint64(value[8:], uint64(meant.UnixNano()))
	l.producer.produce(ctx, l.topic, l.options.key(), value, func(err error) {
		if err != nil {
			l.fail(err)
			return
		}
		l.acks.record(time.Since(meant))
		l.records.Add(1)
		l.bytes.Add(int64(len(value)))
	})
}

// key returns the next record's key, one of --keys at random; nil if records have none.
func (o *benchOptions) key() []byte {
	if o.keys == 0 {
		return nil
	}
	return strconv.AppendInt(nil, rand.Int64N(o.keys), 10)
}

func (l *load) fail(err error) {
	l.failed.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.firstFailure == nil {
		l.firstFailure = err
	}
}

// meantFor returns when a record of this run was meant to be sent.
func (l *load) meantFor(value []byte) (time.Time, bool) {
	if len(value) < benchHeaderBytes || binary.BigEndian.Uint64(value) != l.run {
		return time.Time{}, false
	}
	return time.Unix(0, int64(binary.BigEndian.Uint64(value[8:]))), true
}

func runBenchProduce(ctx context.Context, a *cli.App, topic string, o *benchOptions) error {
	if err := o.validateLoad(); err != nil {
		return err
	}
	report := &BenchReport{Benchmark: "produce", Protocol: o.protocol, Topic: topic, TargetRate: o.rate}
	err := a.WithClient(func(c *client.Client) error {
		return withBenchTopic(ctx, c, topic, o, func() error { return benchLoad(ctx, a, c, o, report, nil) })
	})
	return printBench(a, report, err)
}

// printBench prints the report, unless the benchmark failed with err.
func printBench(a *cli.App, report *BenchReport, err error) error {
	if err != nil {
		return err
	}
	return a.Emit(report, func(w io.Writer) { WriteBenchReport(w, report) })
}

// benchLoad sends the load and fills in the report. during, if not nil, runs at the same time; sent is closed when all
// records have been acknowledged or have failed.
func benchLoad(
	ctx context.Context, a *cli.App, c *client.Client, o *benchOptions, report *BenchReport,
	during func(ctx context.Context, l *load, sent <-chan struct{}) error,
) error {
	l, err := newLoad(ctx, c, report.Topic, o)
	if err != nil {
		return err
	}
	replicas, before, err := logSize(ctx, c, report.Topic)
	if err != nil {
		return err
	}
	err = measured(a, o, report, func() error {
		sent := make(chan struct{})
		beside := make(chan error, 1)
		go func() {
			if during == nil {
				beside <- nil
				return
			}
			beside <- during(ctx, l, sent)
		}()
		err := l.send(ctx)
		close(sent)
		err = errors.Join(err, <-beside)
		report.Records, report.Bytes, report.Failed = l.records.Load(), l.bytes.Load(), l.failed.Load()
		return err
	})
	if err != nil {
		return err
	}
	_, after, err := logSize(ctx, c, report.Topic)
	report.Ack = l.acks.summary()
	report.FinishCost(replicas, after-before)
	return err
}

func runBenchLatency(ctx context.Context, a *cli.App, topic string, o *benchOptions) error {
	if err := o.validateLoad(); err != nil {
		return err
	}
	report := &BenchReport{Benchmark: "latency", Protocol: o.protocol, Topic: topic, TargetRate: o.rate}
	endToEnd := newLatencies()
	err := a.WithClient(func(c *client.Client) error {
		return withBenchTopic(ctx, c, topic, o, func() error {
			poll, stop, err := benchConsumer(ctx, a, c, topic, o)
			if err != nil {
				return err
			}
			err = benchLoad(ctx, a, c, o, report, func(ctx context.Context, l *load, sent <-chan struct{}) error {
				return receive(ctx, poll, l, sent, endToEnd, a.Timeout)
			})
			return errors.Join(err, stop())
		})
	}, a.ExplainWaits())
	report.EndToEnd = endToEnd.summary()
	return printBench(a, report, err)
}

// pollFunc returns the next records, or none after a while.
type pollFunc func(ctx context.Context) ([]*client.Record, error)

// benchConsumer reads what is produced to the topic from now on.
func benchConsumer(
	ctx context.Context, a *cli.App, c *client.Client, topic string, o *benchOptions,
) (poll pollFunc, stop func() error, err error) {
	if o.protocol == protocolKafka {
		source, err := endOfTopic(ctx, a, c, topic)
		if err != nil {
			return nil, nil, err
		}
		return source.Poll, source.Close, nil
	}
	consumer, err := c.NewConsumer(client.WithMaxWait(time.Second))
	if err != nil {
		return nil, nil, err
	}
	if err = consumer.AssignTopic(ctx, topic, client.Latest()); err == nil {
		err = waitPositioned(ctx, consumer, a.Timeout)
	}
	if err != nil {
		return nil, nil, errors.Join(err, consumer.Close())
	}
	poll = func(ctx context.Context) ([]*client.Record, error) {
		return recordcmd.PollFor(ctx, true, recordcmd.PollInterval, consumer.Poll)
	}
	return poll, consumer.Close, nil
}

// waitPositioned polls until the consumer knows where it stands in each partition, so that it misses nothing of what
// comes.
func waitPositioned(ctx context.Context, consumer *client.Consumer, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	for {
		missing := 0
		for _, tp := range consumer.Assigned() {
			if _, ok := consumer.Position(tp); !ok {
				missing++
			}
		}
		if missing == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return cli.WithCode(cli.ExitUnavailable,
				fmt.Errorf("%s not ready within %s", cli.Count(missing, "partition"), timeout))
		}
		if _, err := recordcmd.PollFor(ctx, true, recordcmd.PollInterval, consumer.Poll); err != nil {
			return err
		}
	}
}

// receive polls until everything that was acknowledged has been received.
func receive(
	ctx context.Context, poll pollFunc, l *load, sent <-chan struct{}, into *latencies, patience time.Duration,
) error {
	var received int64
	var deadline time.Time
	for {
		records, err := poll(ctx)
		if err != nil {
			return err
		}
		now := time.Now()
		for _, r := range records {
			if meant, ours := l.meantFor(r.Value); ours {
				into.record(now.Sub(meant))
				received++
			}
		}
		select {
		case <-sent:
		default:
			continue
		}
		if deadline.IsZero() {
			deadline = now.Add(patience)
		}
		switch missing := l.records.Load() - received; {
		case missing <= 0 || l.failed.Load() > 0:
			return nil
		case now.After(deadline):
			return fmt.Errorf("%s acknowledged but not received within %s", cli.Count64(missing, "record"), patience)
		}
	}
}

func runBenchConsume(ctx context.Context, a *cli.App, topic string, o *benchOptions) error {
	if err := o.validateCommon(); err != nil {
		return err
	}
	report := &BenchReport{Benchmark: "consume", Protocol: o.protocol, Topic: topic}
	err := a.WithClient(func(c *client.Client) error {
		n, err := cli.RequireTopic(ctx, c, topic)
		if err != nil {
			return err
		}
		wanted, err := recordcmd.ChoosePartitions(topic, n, nil)
		if err != nil {
			return err
		}
		ends, err := recordcmd.EndOffsets(ctx, c, wanted)
		if err != nil {
			return err
		}
		source, err := o.newSource(ctx, c, wanted, ends)
		if err != nil {
			return err
		}
		err = measured(a, o, report, func() error { return drain(ctx, source, report, o.records) })
		report.FinishCost(0, 0)
		return errors.Join(err, source.Close())
	}, a.ExplainWaits())
	return printBench(a, report, err)
}

// drain reads until the source is finished, or until limit records (0: no limit).
func drain(ctx context.Context, source recordcmd.RecordSource, report *BenchReport, limit int64) error {
	for limit == 0 || report.Records < limit {
		done, err := source.Finished(ctx)
		if err != nil || done {
			return err
		}
		records, err := source.Poll(ctx)
		if err != nil {
			return err
		}
		if limit > 0 {
			records = records[:min(int64(len(records)), limit-report.Records)]
		}
		for _, r := range records {
			report.Records++
			report.Bytes += int64(len(r.Key) + len(r.Value))
		}
	}
	return nil
}
