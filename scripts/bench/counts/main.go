// Command counts reports what one acknowledged batch costs a cluster of three broker processes: system calls, context
// switches, syncs and allocations, and instructions where the kernel counts them. Unlike times, these figures hardly
// depend on the machine's speed. docs/internals/benchmarks.md describes the loads.
//
//	make bench-counts ARGS='-before BINARY'
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	brokers = 3
	// warmUp is how long a load runs before it is counted, so that connections, files and buffers exist.
	warmUp = time.Second
)

type options struct {
	binary, before string
	loads          string
	duration       time.Duration
	profiles       string
	tls            bool
	security       security
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.StringVar(&o.before, "before", "", "an earlier binary to compare with")
	flag.StringVar(&o.loads, "loads", "single,request,keyed,full", "the loads, separated by commas")
	flag.DurationVar(&o.duration, "time", 4*time.Second, "how long each load is counted")
	flag.StringVar(&o.profiles, "profiles", "", "directory for CPU and allocation profiles, which add to the counts")
	flag.BoolVar(&o.tls, "tls", false, "use TLS for clients and between brokers")
	flag.Parse()
	procs.Main("counts", func(ctx context.Context) error { return procs.GuardDisk(ctx, procs.DiskReserve, o.run) })
}

func (o options) run(ctx context.Context) error {
	var chosen []load
	for name := range strings.SplitSeq(o.loads, ",") {
		l, err := loadNamed(name)
		if err != nil {
			return err
		}
		chosen = append(chosen, l)
	}
	if o.tls {
		dir, err := os.MkdirTemp("", "flotilla-counts-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if o.security, err = newSecurity(ctx, o.binary, dir); err != nil {
			return err
		}
	}
	printHeader(os.Stdout)
	for _, l := range chosen {
		for _, build := range [][2]string{{"before", o.before}, {"this", o.binary}} {
			if build[1] == "" {
				continue
			}
			r, err := o.count(ctx, l, build[0], build[1])
			if err != nil {
				return fmt.Errorf("load %s on %s: %w", l.name, build[1], err)
			}
			r.print(os.Stdout)
		}
	}
	return nil
}

// count runs a load on a new cluster.
func (o options) count(ctx context.Context, l load, build, binary string) (r result, err error) {
	cfg := procs.Config{Binary: binary, Brokers: brokers, Kafka: true, Metrics: true, Wrap: o.security.wrap,
		TLS: o.security.config}
	cluster, admin, err := procs.Serve(ctx, cfg)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, admin.Close(), cluster.Close()) }()
	_, err = admin.Admin().CreateTopic(ctx,
		client.TopicSpec{Name: topic, Partitions: l.partitions, ReplicationFactor: brokers})
	if err != nil {
		return r, err
	}
	counters := openCounters(cluster)
	defer counters.close()

	t := newTraffic(cluster.KafkaAddrs(), o.security.kafka)
	g, ctx := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(ctx)
	g.Go(func() error { return l.run(running, t) })
	g.Go(func() (err error) {
		defer stop()
		r, err = o.observe(ctx, t, counters, l.name+"-"+build)
		return err
	})
	err = g.Wait()
	r.load, r.build = l.name, build
	return r, err
}

// observe counts a running load after its warm-up.
func (o options) observe(ctx context.Context, t *traffic, c *counters, name string) (r result, err error) {
	if err := measure.Pause(ctx, warmUp); err != nil {
		return r, err
	}
	before, err := c.read(ctx)
	if err != nil {
		return r, err
	}
	t.take()
	if err := o.wait(ctx, c.cluster, name); err != nil {
		return r, err
	}
	r.totals = t.take()
	after, err := c.read(ctx)
	if err != nil {
		return r, err
	}
	if r.batches == 0 {
		return r, errors.New("no batch was acknowledged")
	}
	r.used = after.since(before)
	return r, nil
}

// wait lets the counted time pass, and writes the profiles if they are wanted.
func (o options) wait(ctx context.Context, cluster *procs.Cluster, name string) error {
	if o.profiles == "" {
		return measure.Pause(ctx, o.duration)
	}
	if err := os.MkdirAll(o.profiles, 0o755); err != nil {
		return err
	}
	var g errgroup.Group
	for i := range brokers {
		for _, kind := range []string{"profile", "allocs"} {
			page := fmt.Sprintf("%s?seconds=%d", kind, max(1, int(o.duration.Seconds())))
			file := filepath.Join(o.profiles, fmt.Sprintf("%s-%d.%s", name, i+1, kind))
			g.Go(func() error { return cluster.Profile(ctx, i, page, file) })
		}
	}
	return g.Wait()
}
