// Command recovery measures how three brokers with many partitions come up: how long it takes to create the
// partitions, and, after an orderly stop and after SIGKILL of all brokers, how long until every partition has a
// leader that serves, and until no leadership changes any more. docs/reference/performance.md has results.
//
//	go build -o bin/flotilla ./cmd/flotilla && go run ./scripts/bench/recovery -flotilla bin/flotilla -partitions 5000
//
// Wall-clock times depend on what else the machine does, so the processor time that the brokers have used stands
// beside each.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	brokers  = 3
	creation = "creation" // the first step
)

type options struct {
	binary     string
	partitions int
	topic      int
	creators   int
	busy       int
	limit      time.Duration
	profiles   string
	flags      string
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.IntVar(&o.partitions, "partitions", 5000, "partitions, three replicas each")
	flag.IntVar(&o.topic, "per-topic", 500, "partitions of each topic")
	flag.IntVar(&o.creators, "creators", 2, "how many topics are created at the same time")
	flag.IntVar(&o.busy, "busy", 0, "how many processors this program keeps busy beside the brokers")
	flag.DurationVar(&o.limit, "limit", 330*time.Second, "end after this long, with what was measured until then")
	flag.StringVar(&o.profiles, "profiles", "", "directory to write CPU profiles of each step to; empty: none")
	flag.StringVar(&o.flags, "broker-flags", "", "more flags for the brokers, separated by spaces")
	flag.Parse()
	procs.Main("recovery", func(ctx context.Context) error { return run(ctx, o, os.Stdout) })
}

// bench is one run. Its methods are for one goroutine.
type bench struct {
	options
	cluster *procs.Cluster
	client  *client.Client
	topics  []string
	out     io.Writer
}

func run(ctx context.Context, o options, out io.Writer) (err error) {
	ctx, cancel := context.WithTimeout(ctx, o.limit)
	defer cancel()
	config := procs.Config{Binary: o.binary, Brokers: brokers, Extra: strings.Fields(o.flags), Metrics: true}
	cluster, cl, err := procs.Serve(ctx, config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cl.Close(), cluster.Close()) }()
	for range o.busy {
		go spin(ctx)
	}
	b := &bench{options: o, cluster: cluster, client: cl, out: out}
	var results []result
	defer func() { b.print(results) }()
	for _, step := range []func(context.Context) (result, error){b.create, b.restartInOrder, b.restartKilled} {
		r, err := step(ctx)
		results = append(results, r)
		if err != nil {
			return fmt.Errorf("%s: %w", r.step, err)
		}
	}
	return nil
}

// spin keeps one processor busy. It must not yield: that wakes other threads, which would take a part of a second one.
func spin(ctx context.Context) {
	for ctx.Err() == nil {
	}
}

func (b *bench) create(ctx context.Context) (r result, err error) {
	r.step = creation
	defer b.profile(ctx, r.step)()
	start := time.Now()
	var creators errgroup.Group
	creators.SetLimit(max(b.creators, 1))
	for made := 0; made < b.partitions; made += b.topic {
		spec := client.TopicSpec{Name: fmt.Sprintf("t%d", len(b.topics)), Partitions: int32(min(b.topic, b.partitions-made)),
			ReplicationFactor: brokers}
		b.topics = append(b.topics, spec.Name)
		creators.Go(func() error {
			_, err := b.client.Admin().CreateTopic(ctx, spec)
			return err
		})
	}
	if err := creators.Wait(); err != nil {
		return r, err
	}
	return r, b.settle(ctx, start, &r)
}

func (b *bench) restartInOrder(ctx context.Context) (result, error) {
	return b.restart(ctx, "orderly stop", func() error {
		deadline, _ := ctx.Deadline()
		return b.cluster.StopAll(time.Until(deadline))
	})
}

func (b *bench) restartKilled(ctx context.Context) (result, error) {
	return b.restart(ctx, "SIGKILL", func() error {
		for i := range brokers {
			if err := b.cluster.Signal(i, syscall.SIGKILL); err != nil {
				return err
			}
		}
		for i := range brokers {
			b.cluster.Kill(i)
		}
		return nil
	})
}

func (b *bench) restart(ctx context.Context, step string, stop func() error) (r result, err error) {
	r.step = step
	start := time.Now()
	if err := stop(); err != nil {
		return r, err
	}
	r.stop = time.Since(start)
	defer b.profile(ctx, strings.ReplaceAll(step, " ", "-"))()
	start = time.Now()
	if err := b.cluster.StartAll(ctx); err != nil {
		return r, err
	}
	r.ready = time.Since(start)
	return r, b.settle(ctx, start, &r)
}

// settle waits until every partition has a leader, and then until no leadership changes.
func (b *bench) settle(ctx context.Context, start time.Time, r *result) (err error) {
	if err := b.awaitLeaders(ctx); err != nil {
		return err
	}
	r.leaders = time.Since(start)
	if r.atLeaders, err = b.used(); err != nil {
		return err
	}
	last, elections, err := b.awaitCalm(ctx)
	if err != nil {
		return err
	}
	r.last, r.elections, r.calm = last.Sub(start), elections, time.Since(start)
	r.atCalm, err = b.used()
	return err
}

// askEvery is between two looks for partitions without a leader. The brokers answer on the same processors.
const askEvery = 250 * time.Millisecond

// awaitLeaders waits until every partition has a leader that answers.
func (b *bench) awaitLeaders(ctx context.Context) error {
	for {
		missing, err := b.anyMissing(ctx)
		if err == nil && !missing {
			return nil
		}
		if err == nil {
			err = measure.Pause(ctx, askEvery)
		}
		if err != nil {
			return fmt.Errorf("waiting for leaders: %w", err)
		}
	}
}

// anyMissing says whether a partition has no leader that answers.
func (b *bench) anyMissing(ctx context.Context) (bool, error) {
	for _, topic := range b.topics {
		d, err := b.client.Admin().DescribeTopic(ctx, topic)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(d.Partitions, func(p client.PartitionDescription) bool { return p.HighWatermark < 0 }) {
			return true, nil
		}
	}
	return false, nil
}

// calmFor is how long no leadership may begin before the cluster counts as calm.
const calmFor = 5 * time.Second

// awaitCalm waits until no leadership has begun for calmFor. It returns when the last one was seen, and how many began
// since the brokers were started.
func (b *bench) awaitCalm(ctx context.Context) (last time.Time, elections int, err error) {
	last, elections = time.Now(), -1
	for time.Since(last) < calmFor {
		sum, err := b.cluster.Sum(ctx, "flotilla_leader_elections_total")
		if err != nil {
			return last, 0, err
		}
		n := int(sum)
		if n != elections {
			last, elections = time.Now(), n
		}
		if err := measure.Pause(ctx, time.Second); err != nil {
			return last, n, fmt.Errorf("waiting until no leadership changes: %w", err)
		}
	}
	return last, elections, nil
}

// used is what the brokers have used since they were started.
func (b *bench) used() (sum procs.Usage, err error) {
	for i := range brokers {
		u, err := b.cluster.Usage(i)
		if err != nil {
			return sum, err
		}
		sum.CPU, sum.RSS, sum.Written = sum.CPU+u.CPU, sum.RSS+u.RSS, sum.Written+u.Written
	}
	return sum, nil
}
