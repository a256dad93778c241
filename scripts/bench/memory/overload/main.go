// Command overload runs three brokers, each in a memory cgroup, and overloads all their listeners with large messages,
// many connections and stalled clients. It fails if a broker is killed, a workload stops making progress, or an
// acknowledged record is lost. It needs Linux and the right to create cgroups.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const brokers = 3

type options struct {
	binary, parent, profile string
	limitMiB                int64
	duration                time.Duration
	clients, stalled        int
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.StringVar(&o.parent, "cgroup", measure.OwnCgroup(),
		"directory in which to create cgroups; required with cgroup v2")
	flag.StringVar(&o.profile, "heap", "", "file for a heap profile of the first broker, taken halfway")
	flag.Int64Var(&o.limitMiB, "limit", 512, "memory limit of each broker in MiB")
	flag.DurationVar(&o.duration, "time", 30*time.Second, "duration of the overload")
	flag.IntVar(&o.clients, "clients", 90, "connections of each workload")
	flag.IntVar(&o.stalled, "stalled", 18, "further connections of each reading workload that stop reading")
	flag.Parse()
	procs.Main("overload", func(ctx context.Context) error { return run(ctx, o) })
}

// rig is the cluster under test.
type rig struct {
	options
	cluster     *procs.Cluster
	groups      [brokers]measure.Cgroup
	sqs, pubsub []string
	leaders     [brokers]int // of the log's partitions, at the start
	ledger      ledger
}

func run(ctx context.Context, o options) (err error) {
	lease, err := ports.Reserve(2 * brokers)
	if err != nil {
		return err
	}
	defer lease.Release()
	r := &rig{options: o, sqs: lease.Addrs[:brokers], pubsub: lease.Addrs[brokers:]}
	for i := range brokers {
		if r.groups[i], err = measure.NewCgroup(o.parent, o.limitMiB<<20); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, r.groups[i].Remove()) }()
	}
	cluster, c, err := procs.Serve(ctx, procs.Config{Binary: o.binary, Brokers: brokers, Kafka: true, Metrics: true,
		Wrap: func(i int, argv []string) []string {
			return r.groups[i].Wrap(append(argv, "--sqs-addr", r.sqs[i], "--pubsub-addr", r.pubsub[i]))
		}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close(), cluster.Close()) }()
	r.cluster = cluster
	if err := r.createTopics(ctx, c); err != nil {
		return err
	}
	loads := workloads()
	if err := r.overload(ctx, loads); err != nil {
		return err
	}
	return errors.Join(checkProgress(loads), r.checkRecords(ctx, c), r.checkAlive(), r.checkMetric(ctx))
}

func (r *rig) overload(ctx context.Context, loads []*workload) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began := time.Now()
	half := began.Add(r.duration / 2)
	for _, w := range loads {
		for i := range r.clients + r.stalled {
			if stalls := i >= r.clients; !stalls || w.reads {
				wg.Go(func() { w.run(ctx, r, i%brokers, stalls, half) })
			}
		}
	}
	var peaks [brokers]int64
	var err error
	for err == nil && time.Since(began) < r.duration {
		time.Sleep(100 * time.Millisecond)
		for i, g := range r.groups {
			peaks[i] = max(peaks[i], g.Usage()>>20)
		}
		if err = errors.Join(ctx.Err(), r.checkAlive()); err == nil && r.profile != "" && time.Now().After(half) {
			err, r.profile = r.cluster.Profile(ctx, 0, "heap", r.profile), ""
		}
	}
	fmt.Printf("peak memory with socket buffers, in %.0f s: %v of %d MiB\n", time.Since(began).Seconds(),
		peaks, r.limitMiB)
	return err
}

func (r *rig) checkAlive() error {
	for i, g := range r.groups {
		if g.Kills() > 0 {
			return fmt.Errorf("broker %d was killed for lack of memory", i+1)
		}
		select {
		case <-r.cluster.Ended(i):
			return fmt.Errorf("broker %d has exited:\n%s", i+1, r.cluster.LogTail(i))
		default:
		}
	}
	return nil
}

func (r *rig) checkMetric(ctx context.Context) error {
	metrics, err := r.cluster.Metrics(ctx, 0)
	if got := int64(metrics["flotilla_memory_limit_bytes"]); err == nil && got != r.limitMiB<<20 {
		return fmt.Errorf("the broker reports a memory limit of %d bytes", got)
	}
	return err
}

func checkProgress(loads []*workload) (err error) {
	fmt.Printf("%-24s %10s %12s %8s  %s\n", "requests", "succeeded", "in 2nd half", "failed", "last error")
	for _, w := range loads {
		fmt.Printf("%-24s %10d %12d %8d  %.150s\n", w.name, w.succeeded, w.late, w.failed, w.lastError)
		if w.late == 0 {
			err = errors.Join(err, fmt.Errorf("%s made no progress in the second half", w.name))
		}
	}
	return err
}
