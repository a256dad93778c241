// Command schedule measures how late workers get messages that are due at a certain time, and how much memory brokers
// need for all that wait until then.
//
// Three brokers run as processes. First a few messages are scheduled, and then very many, in random order. They are due
// at a steady rate, and workers receive them. At last all brokers are killed and started, and it is measured again.
//
//	make schedule ARGS='-messages 10000000 -in 5m'
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	brokers = 3
	queue   = "schedule"
	// bound is how late a message may be.
	bound = 50 * time.Millisecond
	// stride is a prime number. Its multiples, modulo another number, are all numbers below that, in random order.
	stride = 6_700_417
	// soon is how long before they are due the first messages are sent, and how long after a start of all brokers the
	// measurement begins. What was due meanwhile is late, of course.
	soon = 5 * time.Second
)

type options struct {
	binary   string
	messages int
	bytes    int
	rate     int
	workers  int
	in       time.Duration
	measure  time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.IntVar(&o.messages, "messages", 1_000_000, "how many are scheduled")
	flag.IntVar(&o.bytes, "bytes", 100, "size of a message")
	flag.IntVar(&o.rate, "rate", 1000, "how many are due per second")
	flag.IntVar(&o.workers, "workers", 100, "how many receive them")
	flag.DurationVar(&o.in, "in", time.Minute, "when the first one is due; all must have been sent by then")
	flag.DurationVar(&o.measure, "for", 20*time.Second, "how long to measure, each time")
	flag.Parse()
	procs.Main("schedule", func(ctx context.Context) error { return run(ctx, o, os.Stdout) })
}

func run(ctx context.Context, o options, out io.Writer) (err error) {
	if o.rate < 1 || 1000%o.rate > 0 && o.rate%1000 > 0 || o.messages%stride == 0 {
		return fmt.Errorf("take a rate that divides 1000 or is a multiple of it, and not %d messages", stride)
	}
	cluster, c, err := procs.Serve(ctx, procs.Config{Binary: o.binary, Brokers: brokers})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	defer func() { _ = c.Close() }()
	spec := client.TopicSpec{Name: queue, Partitions: 1, ReplicationFactor: brokers,
		Settings: map[string]string{"queue": "true"}}
	if _, err := c.Admin().CreateTopic(ctx, spec); err != nil {
		return err
	}
	fmt.Fprintln(out, "| scheduled | resident memory of each broker | CPU of all brokers | late: p50, p99, max | above",
		bound, "|\n|---|---|---|---|---|")
	r := report{cluster: cluster, client: c, options: o, out: out}
	for _, part := range []struct {
		messages int
		in       time.Duration
	}{{r.measured(), soon}, {o.messages, o.in}} {
		first := time.Now().Truncate(time.Millisecond).Add(part.in)
		if err := r.schedule(ctx, part.messages, first); err != nil {
			return err
		}
		if err := r.late(ctx, strconv.Itoa(part.messages), first); err != nil {
			return err
		}
	}
	for i := range brokers {
		cluster.Kill(i)
	}
	if err := cluster.StartAll(ctx); err != nil {
		return err
	}
	return r.late(ctx, "the rest, after SIGKILL of all brokers", time.Now().Truncate(time.Millisecond).Add(soon))
}

type report struct {
	cluster *procs.Cluster
	client  *client.Client
	options
	out io.Writer
}

// measured is how many messages are due while it is measured once.
func (r *report) measured() int { return int(r.measure.Seconds() * float64(r.rate)) }

// schedule sends messages that are due from then on, at the rate. Their values are when they are due, in Unix ms.
func (r *report) schedule(ctx context.Context, n int, first time.Time) error {
	p, err := r.client.NewProducer()
	if err != nil {
		return err
	}
	failed := make(chan error, 1)
	for i := 0; i < n && ctx.Err() == nil; i++ {
		due := first.Add(time.Duration(i*stride%n) * time.Second / time.Duration(r.rate))
		value := strconv.AppendInt(make([]byte, 0, r.bytes), due.UnixMilli(), 10)
		value = append(value, bytes.Repeat([]byte{' '}, max(r.bytes-len(value), 0))...)
		m := &client.Record{Topic: queue, Value: value, Headers: []client.Header{client.Due(due)}}
		p.ProduceAsync(ctx, m, func(_ *client.Record, err error) {
			if err != nil {
				select {
				case failed <- err:
				default: // one is enough
				}
			}
		})
	}
	err = p.Close(context.WithoutCancel(ctx)) // waits for all answers
	select {
	case first := <-failed:
		err = errors.Join(first, err)
	default:
	}
	if late := time.Since(first); err == nil && late > 0 {
		err = fmt.Errorf("the last of %d messages was sent %s after the first one was due: try a longer -in", n, late)
	}
	return errors.Join(err, context.Cause(ctx))
}

// late has workers receive messages until they have all that are due from then on, while it is measured. It reports how
// late these were.
func (r *report) late(ctx context.Context, what string, from time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, time.Until(from)+r.measure+time.Minute)
	defer cancel()
	times, failed := make(chan time.Duration, r.workers), make(chan error, r.workers)
	working, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	for range r.workers {
		wg.Go(func() {
			if err := r.work(working, from, times); working.Err() == nil {
				failed <- err
			}
		})
	}
	var list []time.Duration
	var err error
	for len(list) < r.measured() && err == nil {
		select {
		case d := <-times:
			list = append(list, d)
		case err = <-failed:
		case <-ctx.Done():
			err = fmt.Errorf("%d of %d due messages came: %w", len(list), r.measured(), context.Cause(ctx))
		}
	}
	stop()
	wg.Wait()
	if err != nil {
		return err
	}
	return r.row(what, list)
}

// work receives messages until ctx ends, or it fails. It tells how late those are that are due while it is measured.
func (r *report) work(ctx context.Context, from time.Time, times chan<- time.Duration) error {
	for {
		messages, err := r.client.Queue(queue).Receive(ctx, 10, time.Minute)
		if err != nil {
			return err
		}
		now := time.Now()
		for _, m := range messages {
			ms, err := strconv.ParseInt(string(bytes.TrimSpace(m.Value)), 10, 64)
			if err != nil {
				return fmt.Errorf("a message that is not due: %w", err)
			}
			if due := time.UnixMilli(ms); !due.Before(from) && due.Before(from.Add(r.measure)) {
				select {
				case times <- now.Sub(due):
				case <-ctx.Done():
				}
			}
			if err := m.Accept(ctx); err != nil {
				return err
			}
		}
	}
}

func (r *report) row(what string, list []time.Duration) error {
	var memory string
	var cpu time.Duration
	for i := range brokers {
		u, err := r.cluster.Usage(i)
		if err != nil {
			return err
		}
		memory += fmt.Sprintf(" %d", u.RSS>>20)
		cpu += u.CPU
	}
	slices.Sort(list)
	inTime, _ := slices.BinarySearch(list, bound)
	at := func(percent int) int64 { return list[(len(list)-1)*percent/100].Milliseconds() }
	fmt.Fprintf(r.out, "| %s |%s MiB | %.1f s | %d, %d, %d ms | %.2f %% |\n", what, memory, cpu.Seconds(), at(50), at(99),
		at(100), 100*float64(len(list)-inTime)/float64(len(list)))
	return nil
}
