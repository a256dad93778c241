// Command power cuts the power of three brokers' volumes at the same moment, again and again under load, and checks
// that nothing acknowledged is lost. docs/internals/testing.md describes it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/scripts/chaos/checker"
	"github.com/flotilla-log/flotilla/scripts/internal/volume"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// cutsPerCluster bounds the memory that the volumes and the history take.
const cutsPerCluster = 40

type options struct {
	binary, from, fileSystems, keep string
	cuts, partitions                int
	longMiB                         int64
	seed                            uint64
	control                         bool
}

func main() {
	volume.ServeIfChild()
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.StringVar(&o.from, "from", "", "an earlier binary, which creates the cluster and starts after every other cut")
	flag.StringVar(&o.fileSystems, "fs", "ext4,xfs,btrfs", "file systems, separated by commas")
	flag.StringVar(&o.keep, "keep", "", "directory to which the brokers' logs are copied after a failure")
	flag.IntVar(&o.cuts, "cuts", 30, "power cuts, which are divided among the file systems")
	flag.IntVar(&o.partitions, "partitions", 200, "partitions with small keyed batches; over 128 make the journal grow")
	flag.Int64Var(&o.longMiB, "long", 300, "MiB of small batches before one cut of each cluster, to fill the journal")
	flag.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "seed of the workload and of the times of the cuts")
	flag.BoolVar(&o.control, "control", true, "first check on each file system that flush=os loses records")
	flag.Parse()
	procs.Main("power", o.run)
}

func (o options) run(ctx context.Context) error {
	if err := volume.Enter(); err != nil {
		return err
	}
	fmt.Println("seed", o.seed)
	names := strings.Split(o.fileSystems, ",")
	for _, name := range names {
		if !o.control {
			break
		}
		if err := o.withCluster(ctx, name, 0, control); err != nil {
			return fmt.Errorf("%s, control: %w", name, err)
		}
	}
	// A check may wait a minute for the locks of the queue, so the next cluster has its cuts meanwhile.
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(2)
	for i, name := range names {
		for left := (o.cuts + i) / len(names); left > 0 && ctx.Err() == nil; left -= cutsPerCluster {
			cutting, cutsOver := context.WithCancel(ctx)
			test := func(ctx context.Context, c *cluster, w *workload) error {
				return o.survive(ctx, c, w, min(left, cutsPerCluster), cutsOver)
			}
			g.Go(func() error {
				if err := o.withCluster(ctx, name, left*len(names)+i, test); err != nil {
					return fmt.Errorf("%s, seed %d: %w", name, o.seed, err)
				}
				return nil
			})
			<-cutting.Done()
		}
	}
	return g.Wait()
}

// control shows that a cut loses what was not synced, and that the checker notices.
func control(ctx context.Context, c *cluster, w *workload) error {
	s := &stream{topic: "unsynced", partitions: 3, recordBytes: 100, window: 10, pause: time.Millisecond}
	if err := w.startStream(s, map[string]string{"flush": "os"}); err != nil {
		return err
	}
	if err := s.await(ctx, 200); err != nil {
		return err
	}
	if err := c.cut(); err != nil {
		return err
	}
	w.stop()
	if err := c.start(ctx); err != nil {
		return err
	}
	if err := w.readStreams(ctx); err != nil {
		return err
	}
	result := checker.Check(w.rec.History(), checker.Options{})
	if !slices.ContainsFunc(result.Anomalies, func(a checker.Anomaly) bool { return a.Kind == checker.LostWrite }) {
		return errors.New("flush=os lost no record, so the cuts prove nothing")
	}
	fmt.Printf("%s: ok: the control with flush=os lost acknowledged records\n", c.fileSystem)
	return nil
}

// survive cuts the power under all workloads, and then checks their history.
func (o options) survive(ctx context.Context, c *cluster, w *workload, cuts int, cutsOver func()) error {
	if err := w.startAll(int32(o.partitions)); err != nil {
		return err
	}
	// The long load is for the binary under test, which runs before the even cuts.
	const longCut = 2
	for n := 1; n <= cuts; n++ {
		began := time.Now()
		if err := c.Use(o.binaryBefore(n)); err != nil {
			return err
		}
		when := "under load"
		var err error
		switch {
		case n == longCut:
			err = serve(ctx, c, w, o.longMiB<<20)
		case n%5 == 4: // an odd period, so that both binaries are interrupted
			when = "during recovery"
			c.startPartly(ctx, w.rng.Float64())
		case n%5 == 3:
			when = "while segments are rewritten"
			err = serveUntilRewrite(ctx, c, w)
		default:
			err = serve(ctx, c, w, 0)
		}
		if err == nil {
			err = c.cut()
		}
		if err != nil {
			return fmt.Errorf("before cut %d: %w", n, err)
		}
		fmt.Printf("%s: cut %d %s after %.1f s; the last start took %.1f s; %d small records so far\n", c.fileSystem, n,
			when, time.Since(began).Seconds(), c.startTook.Seconds(), w.small.acked.Load())
	}
	if err := c.Use(o.binaryBefore(cuts + 1)); err != nil {
		return err
	}
	if err := serve(ctx, c, w, 0); err != nil {
		return fmt.Errorf("after the last cut: %w", err)
	}
	cutsOver()
	c.limit(volume.Limits{})
	summary, err := w.check(ctx)
	if err := errors.Join(err, c.intact(ctx)); err != nil {
		return err
	}
	fmt.Printf("%s: ok: %d cuts, %s\n", c.fileSystem, cuts, summary)
	return nil
}

// binaryBefore returns the binary that runs before cut n, counted from 1.
func (o options) binaryBefore(n int) string {
	if o.from != "" && n%2 == 1 {
		return o.from
	}
	return o.binary
}

// serve starts the brokers if they are down. It returns at a random time after they have acknowledged the records that
// were waiting and so many bytes more.
func serve(ctx context.Context, c *cluster, w *workload, bytes int64) error {
	if !c.Running(0) {
		if err := c.start(ctx); err != nil {
			return err
		}
	}
	if err := w.small.await(ctx, int64(w.small.window)+bytes/int64(w.small.recordBytes)); err != nil {
		return err
	}
	if err := c.intact(ctx); err != nil {
		return err
	}
	return measure.Pause(ctx, time.Duration(w.rng.Int64N(int64(time.Second))))
}

// serveUntilRewrite is like serve, but returns at a random time after the brokers have begun to rewrite segments.
func serveUntilRewrite(ctx context.Context, c *cluster, w *workload) error {
	if err := serve(ctx, c, w, 0); err != nil {
		return err
	}
	if err := c.awaitRewrite(ctx); err != nil {
		return err
	}
	return measure.Pause(ctx, time.Duration(w.rng.Int64N(int64(2*time.Second))))
}
