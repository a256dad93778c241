package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

// counts records what one acknowledged batch costs all brokers together. Unlike times, these figures hardly depend on
// the machine's speed. Each load has a new cluster.
func (t *trial) counts(ctx context.Context) error {
	for name := range strings.SplitSeq(t.loads, ",") {
		load, ok := countedLoads[name]
		if !ok {
			return fmt.Errorf("-loads: %q is not one of %v", name, slices.Sorted(maps.Keys(countedLoads)))
		}
		count := func(t *trial, ctx context.Context) error {
			if err := t.create(ctx, countedTopic, load.partitions, nil); err != nil {
				return err
			}
			return t.countLoad(ctx, load.run)
		}
		err := t.onNewCluster(ctx, scenario{brokers: 3, configure: (*trial).secureIfAsked}, row{name, count})
		if err != nil {
			return fmt.Errorf("load %s: %w", name, err)
		}
	}
	return nil
}

func (t *trial) countLoad(ctx context.Context, load func(context.Context, *traffic) error) error {
	counters := openCounters(t.pids())
	for _, c := range counters {
		defer c.close()
	}
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	clients := &traffic{opts: []kgo.Opt{kgo.SeedBrokers(t.cluster.KafkaAddrs()...)}, fail: stop}
	if t.tls != nil {
		clients.opts = append(clients.opts, kgo.DialTLSConfig(t.tls))
	}
	var g errgroup.Group
	g.Go(func() error {
		err := load(running, clients)
		stop(err)
		return err
	})
	err := t.noteCounts(running, clients, counters)
	stop(nil)
	return cmp.Or(g.Wait(), err)
}

// noteCounts counts a running load after a warm-up, in which connections, files and buffers are created. Profiles add
// to the counts.
func (t *trial) noteCounts(ctx context.Context, clients *traffic, counters map[string]*counter) error {
	if err := measure.Pause(ctx, time.Second); err != nil {
		return err
	}
	before, err := t.readCounts(ctx, counters)
	if err != nil {
		return err
	}
	clients.take()
	began, period := time.Now(), cmp.Or(t.period, 4*time.Second)
	if err := t.profiled(ctx, "load", period, func() error { return measure.Pause(ctx, period) }); err != nil {
		return err
	}
	done, took := clients.take(), time.Since(began)
	after, err := t.readCounts(ctx, counters)
	if err != nil {
		return err
	}
	if done.batches == 0 {
		return errors.New("no batch was acknowledged")
	}
	t.note("Batches/s", done.batches/took.Seconds())
	t.note("Records per batch", done.records/done.batches)
	for _, name := range slices.Sorted(maps.Keys(after)) {
		t.note(name+" per batch", (after[name]-before[name])/done.batches)
	}
	if len(done.latencies) > 0 {
		t.noteTimes("End to end", done.latencies)
	}
	return nil
}

// readCounts returns sums over all brokers. It omits the counters that the kernel does not offer.
func (t *trial) readCounts(ctx context.Context, counters map[string]*counter) (map[string]float64, error) {
	sums := map[string]float64{}
	for name, c := range counters {
		count, err := c.read()
		if err != nil {
			return nil, err
		}
		sums[name] = float64(count)
	}
	for broker := range t.pids() {
		m, err := t.cluster.Metrics(ctx, broker)
		if err != nil {
			return nil, err
		}
		sums["Syncs"] += m[syncsMetric]
		sums["Allocations"] += m["go_memstats_mallocs_total"]
		sums["Bytes allocated"] += m["go_memstats_alloc_bytes_total"]
	}
	used, err := t.used()
	sums["CPU µs"] = float64(used.cpu.Microseconds())
	return sums, err
}
