package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// trickle are the flags of a load in which nearly every record is a batch of its own. The user's override them.
var trickle = strings.Fields("--keep --rate 3000 --partitions 300 --keys 1000000 --record-bytes 100")

// trickled is what the rounds with one setting of flush have found.
type trickled struct {
	flush    string
	p50, p99 []float64 // ms
	syncs    []float64 // of each broker and second
	cpu      []float64 // of all brokers, in percent of a core
}

// compareFlush sends a trickle of records to many partitions, with flush=quorum and flush=os in turn, and prints what
// it costs to wait for the disks.
func compareFlush(ctx context.Context, o options, out io.Writer) (err error) {
	cluster, err := procs.NewCluster(procs.Config{Binary: o.binary, Brokers: brokers, Kafka: true, Metrics: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	if err := cluster.StartAll(ctx); err != nil {
		return err
	}
	synced, cached := &trickled{flush: "quorum"}, &trickled{flush: "os"}
	creation := []*trickled{{flush: synced.flush}, {flush: cached.flush}} // a round that does not count
	for _, t := range append(creation, slices.Repeat([]*trickled{synced, cached}, o.rounds)...) {
		if err := t.round(ctx, o, cluster); err != nil {
			return fmt.Errorf("flush=%s: %w", t.flush, err)
		}
	}
	for _, t := range []*trickled{synced, cached} {
		fmt.Fprintf(out, "flush=%-6s  p50 %.2f ms, p99 %.1f ms, %.0f syncs/s of each broker, all use %.0f %% of a core\n",
			t.flush, median(t.p50), median(t.p99), median(t.syncs), median(t.cpu))
	}
	p50, p99 := ratios(synced.p50, cached.p50), ratios(synced.p99, cached.p99)
	fmt.Fprintf(out, "With syncs p50 is %.2f times that without (rounds: %.2f), and p99 %.2f times (%.2f).\n",
		median(p50), p50, median(p99), p99)
	return nil
}

func (t *trickled) round(ctx context.Context, o options, cluster *procs.Cluster) error {
	const syncs = "flotilla_disk_sync_duration_seconds_count"
	before, err := cluster.Sum(ctx, syncs)
	if err != nil {
		return err
	}
	r, err := produce(ctx, o, cluster, append([]string{"trickle-" + t.flush, "--set", "flush=" + t.flush}, trickle...))
	if err != nil {
		return err
	}
	after, err := cluster.Sum(ctx, syncs)
	t.p50, t.p99 = append(t.p50, r.AckLatency.P50Ms), append(t.p99, r.AckLatency.P99Ms)
	t.syncs, t.cpu = append(t.syncs, (after-before)/brokers/r.Seconds), append(t.cpu, 100*r.Brokers.CPUSeconds/r.Seconds)
	return err
}
