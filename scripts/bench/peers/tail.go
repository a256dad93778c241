package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/scripts/internal/volume"
)

// The part "tail" measures the keyed load with the clients' default settings while a cluster is disturbed. Each system
// has the machine to itself, and one cluster for all rows. Each server has an emulated gp3, so that no pause of a shared
// disk stops a majority. tailrows.go has the disturbances.

// tailRate is in records per second. It must not saturate two cores, or the rows would measure the wait for them.
const tailRate = 250

func (c *config) tail(ctx context.Context, results *report) error {
	trials := selectedTrials(tailTrials(), c.rows)
	if len(trials) == 0 {
		return fmt.Errorf("no row's name contains %q", c.rows)
	}
	if err := c.prepareTools(ctx); err != nil {
		return err
	}
	selects := func(name string) bool {
		return slices.ContainsFunc(trials, func(t trial) bool { return t.name == name })
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(16)) // each gate and each sleeping proxy occupies one
	// The clients' optimising compiler would occupy a core whenever a fault leads them into new code. Their
	// collector would pause them every few seconds, and for long if it had to fault in fresh memory.
	c.tools.useOptions("-XX:TieredStopAtLevel=1", "-Xms2G", "-Xmn1700M", "-XX:+AlwaysPreTouch")
	defer c.tools.useOptions()
	c.setup.operated = true
	defer func() { c.setup = setup{} }()
	if selects(slowLinkLabel) {
		defer c.useLinks(ctx)()
	}
	if selects(stallsLabel) {
		for range servers {
			gate, err := newSyncGate(c.dir)
			if err != nil {
				return err
			}
			defer gate.close()
			c.setup.gates = append(c.setup.gates, gate)
		}
	}
	var errs []error
	for _, k := range append([]candidate{c.kafkaCandidate(nil)}, c.ourBuilds(nil)...) {
		if !c.omits(k) {
			errs = append(errs, c.withVolumes("xfs", func() error {
				return c.withBooted(ctx, k, results, func(r *run) error {
					return errors.Join(r.warmOnVolumes(ctx, r.tailWarmPass), c.rounds(ctx, 1, trials, c.withSynced(r)...))
				})
			}))
		}
	}
	return errors.Join(errs...)
}

// tailWarmPass has a new topic and new clients, like each row, because they make a JVM discard compiled code.
func (r *run) tailWarmPass(ctx context.Context, length time.Duration) error {
	return r.withKeyedTopic(ctx, func(topic string) error {
		if _, err := r.runKeyed(ctx, topic, 0, keyedBatchBytes, fmt.Sprint(length.Milliseconds()/5)); err != nil {
			return err
		}
		k, err := r.runKeyed(ctx, topic, 2*tailRate, clientDefaults, fmt.Sprint(length.Milliseconds()))
		if err != nil {
			return err
		}
		progress("%s: warm-up at twice the rate: p50 of %.1f ms, p99 of %.0f ms", r.name, k.EndToEnd.P50, k.EndToEnd.P99)
		return nil
	})
}

// tailRow is one row on one system.
type tailRow struct {
	*run
	cluster      operated
	label, topic string
}

func tailTrial(label string, measure func(*tailRow, context.Context) error) trial {
	return trial{name: label, extra: 3 * time.Minute, earlier: true, measure: func(r *run, ctx context.Context) error {
		if err := r.cfg.setup.volumes[:servers].reclaim(ctx); err != nil {
			return err
		}
		return r.withKeyedTopic(ctx, func(topic string) error {
			return measure(&tailRow{r, r.sys.(operated), label, topic}, ctx)
		})
	}}
}

// during reports the latencies of the records that are due while disturb runs.
func (t *tailRow) during(ctx context.Context, disturb func() error) error {
	if err := t.cfg.setup.volumes.each((*volume.Volume).Sync); err != nil {
		return err
	}
	t.cfg.setup.volumes.limit(volume.GP3)
	defer t.cfg.setup.volumes.limit(volume.Limits{})
	var disturbing errgroup.Group
	var compiling float64
	out := t.newKeyedOutput()
	out.began = func() {
		input := t.cfg.tools.in
		disturbing.Go(func() error {
			defer fmt.Fprintln(input) // ends the timed part
			before := compilerCPU(t.sys.pids())
			err := disturb()
			compiling = compilerCPU(t.sys.pids()) - before
			return err
		})
	}
	pids := t.sys.pids()
	k, err := t.followKeyed(ctx, out, t.topic, tailRate, clientDefaults, "input")
	if err := errors.Join(err, disturbing.Wait()); err != nil {
		return err
	}
	progress("%s: %s: longest publish in each second, in ms: %v", t.name, t.label, k.Publish.MaxBySecond)
	progress("%s: %s: longest wait in each second, in ms: %v", t.name, t.label, k.EndToEnd.MaxBySecond)
	t.report.add(t.name, t.label+", p50", "ms", fewer, k.EndToEnd.P50)
	t.report.add(t.name, t.label+", p99", "ms", fewer, k.EndToEnd.P99)
	t.report.add(t.name, t.label+", p99.9", "ms", fewer, k.EndToEnd.P999)
	t.report.add(t.name, t.label+", longest", "ms", fewer, k.EndToEnd.Max)
	t.report.add(t.name, t.label+": timed for", "s", neither, k.Seconds)
	t.report.add(t.name, t.label+": CPU of the client", "cores", neither, k.clientCPU/k.Seconds)
	if slices.Equal(pids, t.sys.pids()) { // the CPU time of a process is lost when it ends
		t.report.add(t.name, t.label+": CPU of servers", "cores", neither, k.serverCPU/k.Seconds)
		t.report.add(t.name, t.label+": of that, JIT compilers", "cores", neither, max(compiling, 0)/k.Seconds)
	}
	return nil
}
