package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	// headStart is how long the neighbour runs before the application, and the application before the event.
	headStart = time.Second
	// trialTimeMin is the least time for which the application runs.
	trialTimeMin = 3 * time.Second
)

// runTrial is one run on one build. It may start the program again in namespaces of its own.
func runTrial(ctx context.Context, o options) error {
	t, err := parseTrial(o.values, o.seed)
	if err != nil {
		return err
	}
	if needs := t.event().needs; needs != nil {
		if err := needs(); err != nil {
			return err
		}
	}
	if t.volume { // this restart comes last, because it passes a descriptor
		if err := enterVolumeNamespace(); err != nil {
			return err
		}
	}
	return newSoak(o.seed).run(ctx, o)
}

// trialCommand adapts a broker's command line. In a mixed cluster, the seed chooses the broker that runs the release.
func (c *cluster) trialCommand(broker int, argv []string) []string {
	if c.trial.mixed && uint64(broker) == c.trial.seed%replicas {
		argv[0] = c.release
	}
	if c.trial.shape == &tieredLog || c.trial.moves {
		argv = append(argv, "--object-store=file://"+c.objectDir)
	}
	if c.restoreFrom != "" {
		argv = append(argv, "--restore-from="+c.restoreFrom)
	}
	return append(argv, fmt.Sprint("--memory-limit=", c.trial.memoryLimit))
}

func (s *soak) playTrial(ctx context.Context) error {
	own := s.newFlow(ctx, "application", s.trial.traffic)
	flows := []*flow{own}
	if s.trial.neighbour != nil {
		flows = []*flow{s.newFlow(ctx, "neighbour", *s.trial.neighbour), own}
	}
	s.flows = flows
	if err := s.prepareTrial(ctx, flows); err != nil {
		return fmt.Errorf("preparing: %w", err)
	}
	if err := awaitStart(ctx); err != nil {
		return err
	}
	before, err := s.usage()
	if err != nil {
		return err
	}
	completion, err := s.runFlows(ctx, flows)
	if err != nil {
		return err
	}
	after, err := s.usage()
	if err != nil {
		return err
	}
	result := harmsOf(flows)
	result.Figures[completionFigure] = tenths(completion)
	result.Figures[waitFigure], result.Figures[neighbourWaitFigure] = tenths(own.longestWait()), 0
	if flows[0] != own {
		result.Figures[neighbourWaitFigure] = tenths(flows[0].longestWait())
	}
	result.Figures[cpuFigure] = tenths(after.CPU - before.CPU)
	result.Figures[readFigure] = float64((after.Read - before.Read) / 1e6)
	encoded, err := json.Marshal(result)
	fmt.Printf("%s%s\n", resultPrefix, encoded)
	return err
}

func tenths(d time.Duration) float64 { return math.Round(d.Seconds()*10) / 10 }

// prepareTrial writes the logs. A backlog leaves the brokers' own caches by a restart, and then the page cache.
func (s *soak) prepareTrial(ctx context.Context, flows []*flow) error {
	for _, f := range flows {
		s.logf("preparing the %s: %d messages in the log, %d in a burst", f.name, f.history(), f.burstLength())
		if err := f.prepare(); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	if s.trial.uncached {
		s.logf("emptying the caches")
		if err := s.restart(ctx, s.members...); err != nil {
			return err
		}
	}
	err := errors.Join(eventually(ctx, s.healthy), s.electPreferredLeaders(ctx))
	for _, i := range s.members {
		err = errors.Join(err, eventually(ctx, func(ctx context.Context) error { return s.ready(ctx, i) }))
		if s.trial.uncached {
			err = errors.Join(err, evictFiles(s.procs.Dir(i)))
		}
	}
	s.limitVolumes()
	return err
}

func (c *cluster) electPreferredLeaders(ctx context.Context) error {
	return eventually(ctx, func(ctx context.Context) error {
		elections, err := c.admin.ElectLeaders(ctx)
		for _, e := range elections {
			err = errors.Join(err, e.Err)
		}
		return err
	})
}

// awaitStart lets the sweep start two runs at the same moment.
func awaitStart(ctx context.Context) error {
	fmt.Println(preparedLine)
	told := make(chan error, 1)
	go func() {
		_, err := bufio.NewReader(os.Stdin).ReadString('\n')
		told <- err
	}()
	select {
	case err := <-told:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// runFlows returns the completion time of the last flow, which is the application. Messages that have not arrived when
// patience runs out are no error here: they count as losses.
func (s *soak) runFlows(ctx context.Context, flows []*flow) (time.Duration, error) {
	own := flows[len(flows)-1]
	completion := make(chan time.Duration, 1)
	for _, f := range flows {
		s.logf("starting the %s", f.name)
		if err := f.start(); err != nil {
			return 0, fmt.Errorf("%s: %w", f.name, err)
		}
		if f == own && !s.trial.moves {
			f.wg.Go(func() { completion <- f.awaitCompletion() })
		}
		if err := measure.Pause(ctx, headStart); err != nil {
			return 0, err
		}
	}
	if e := s.trial.event(); e.play != nil {
		s.logf("%s", e.name)
		if err := e.play(s, ctx); err != nil {
			return 0, fmt.Errorf("%s: %w", e.name, err)
		}
	}
	if s.trial.moves { // the time counts from the start on the new cluster
		completion <- own.awaitCompletion()
	}
	took := <-completion
	if err := measure.Pause(ctx, trialTimeMin-time.Since(own.began)); err != nil {
		return 0, err
	}
	s.logf("final checks")
	var errs []error
	for _, f := range flows {
		f.draining.Store(true)
		f.endTasks()
	}
	for _, f := range flows {
		if err := f.finish(ctx); err != nil && f.lost() == 0 {
			errs = append(errs, fmt.Errorf("%s: %w", f.name, err))
		}
		if f.ledger.acked.Load() == 0 {
			errs = append(errs, fmt.Errorf("%s: no message was acknowledged", f.name))
		}
	}
	return took, errors.Join(errs...)
}

func harmsOf(flows []*flow) runResult {
	r := runResult{Figures: map[string]float64{}, Examples: map[string]string{}}
	for _, h := range countedHarms {
		r.Figures[string(h)] = 0
	}
	for _, f := range flows {
		for _, i := range f.allIncidents() {
			r.Figures[string(i.harm)]++
			if r.Examples[string(i.harm)] == "" {
				r.Examples[string(i.harm)] = fmt.Sprintf("%s: %.300s", f.name, i.text)
			}
		}
	}
	return r
}

// keepUsage remembers what a trial's broker has used, before it ends.
func (c *cluster) keepUsage(broker int) {
	if c.trial == nil {
		return
	}
	u, _ := c.procs.Usage(broker) // a broker that does not run adds nothing
	c.spent.CPU += u.CPU
	c.spent.Read += u.Read
}

// usage returns the CPU time and the reads of all brokers, including those that have ended.
func (c *cluster) usage() (procs.Usage, error) {
	total := c.spent
	for _, i := range c.members {
		u, err := c.procs.Usage(i)
		if err != nil {
			return total, err
		}
		total.CPU += u.CPU
		total.Read += u.Read
	}
	return total, nil
}

// placeLeaders gives the first broker all but two partitions of a topic. So little data takes one broker to its limits,
// and both builds have the same leaders.
func (c *cluster) placeLeaders(ctx context.Context, topic string, partitions int32) error {
	var targets []client.PartitionTarget
	for i := range partitions {
		first := int32(0)
		if i < replicas {
			first = i
		}
		partition := client.TopicPartition{Topic: topic, Partition: i}
		targets = append(targets, client.PartitionTarget{TopicPartition: partition,
			Replicas: []int32{first + 1, (first+1)%replicas + 1, (first+2)%replicas + 1}})
	}
	err := eventually(ctx, func(ctx context.Context) error {
		refusals, err := c.admin.Reassign(ctx, targets)
		return errors.Join(append(refusals, err)...)
	})
	return errors.Join(err, c.electPreferredLeaders(ctx))
}
