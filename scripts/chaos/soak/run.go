package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	// patience bounds every wait. It detects hangs and does not measure speed: the machine may be busy, and a message
	// whose leader dies while dead-lettering it stays locked for a minute.
	patience = 3 * time.Minute
	// attemptTimeout bounds one attempt of an operation that is retried.
	attemptTimeout = 20 * time.Second
	retryPause     = 250 * time.Millisecond
)

// soak is one run. Its methods are for the goroutine that plays the operator.
type soak struct {
	*cluster
	rng       *rand.Rand
	workloads []*workload
	flows     []*flow // of a trial, with the application last
	began     time.Time
	outcome   outcome // of an ordinary run that has reached its end
}

func run(ctx context.Context, o options) error {
	if o.ordinary {
		return runOrdinary(ctx, o)
	}
	if o.endurance && (o.noisy || o.time < enduranceTimeMin) {
		return fmt.Errorf("-endurance needs a -time of at least %s, and excludes -noisy", enduranceTimeMin)
	}
	if o.sick {
		if err := prepareSickRun(o); err != nil {
			return err
		}
	}
	s := newSoak(o.seed)
	s.logf("seed %d, %s of steps", o.seed, o.time)
	return s.run(ctx, o)
}

func newSoak(seed uint64) *soak { return &soak{rng: rand.New(rand.NewPCG(seed, 0)), began: time.Now()} }

func (s *soak) run(ctx context.Context, o options) (err error) {
	ctx, fail := context.WithCancelCause(ctx) // the first violation ends the run
	defer fail(nil)
	if s.cluster, err = newCluster(o, fail); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	if err = s.play(ctx, o); ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	fail(err)
	if s.outcome == nil {
		s.report()
	}
	if o.noisy || o.endurance {
		err = errors.Join(err, s.setAside(), s.cgroups.checkKills())
	}
	if violation := s.firstViolation.Load(); violation != nil {
		err = errors.Join(err, *violation)
	}
	if err = errors.Join(err, s.checkLogs()); err != nil {
		dir := o.logDir()
		err = errors.Join(fmt.Errorf("FAILED with seed %d (broker logs: %s):\n%w", o.seed, dir, err), s.saveLogs(dir))
		return errors.Join(err, os.WriteFile(filepath.Join(dir, "failure.txt"), fmt.Appendln(nil, err), 0o600))
	}
	s.logf("passed")
	return nil
}

func (s *soak) play(ctx context.Context, o options) error {
	if err := s.bootstrap(ctx); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	if o.endurance {
		return errors.Join(s.endure(ctx, o), s.stop(s.members...))
	}
	if o.ordinary {
		return s.playOrdinary(ctx, o)
	}
	if o.noisy {
		return s.playNoisy(ctx, o)
	}
	if err := s.startWorkloads(ctx, o); err != nil {
		return err
	}
	if o.sick {
		return s.sicken(ctx, o)
	}
	if err := s.operate(ctx, o.steps, time.Now().Add(o.time)); err != nil {
		return err
	}
	return s.finish(ctx)
}

func (s *soak) finish(ctx context.Context) error {
	s.logf("final checks")
	if err := s.each(func(w *workload) error { return w.finish(ctx) }); err != nil {
		return err
	}
	return s.stop(s.members...)
}

func (s *soak) startWorkloads(ctx context.Context, o options) error {
	for _, name := range o.workloads {
		s.workloads = append(s.workloads, newWorkload(ctx, name, s.cluster, o.seed))
	}
	if err := s.each(func(w *workload) error { return workloads[w.name](w.ctx, w) }); err != nil {
		return fmt.Errorf("setup: %w", err)
	}
	if err := s.recovered(ctx); err != nil {
		return fmt.Errorf("before the first step: %w", err)
	}
	return nil
}

// operate runs the steps in rounds, each in a new random order. The first round starts with a cold start and ends with
// the idle step, which makes the most of a short run.
func (s *soak) operate(ctx context.Context, names []string, end time.Time) error {
	for rank := map[string]int{"cold-start": -1, "idle": 1}; ; rank = nil {
		s.rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		slices.SortStableFunc(names, func(a, b string) int { return rank[a] - rank[b] })
		for _, name := range names {
			if time.Now().After(end) {
				return nil
			}
			s.logf("%s", name)
			if err := steps[name](s, ctx); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if err := s.recovered(ctx); err != nil {
				return fmt.Errorf("after %s: %w", name, err)
			}
		}
	}
}

// recovered waits until every workload has made new progress and the cluster is healthy.
func (s *soak) recovered(ctx context.Context) error {
	err := s.each(func(w *workload) error { return w.awaitProgress(ctx) })
	return errors.Join(err, eventually(ctx, s.healthy))
}

// each calls f for all workloads concurrently.
func (s *soak) each(f func(*workload) error) error {
	errs := make([]error, len(s.workloads))
	var wg sync.WaitGroup
	for i, w := range s.workloads {
		wg.Go(func() {
			if err := f(w); err != nil {
				errs[i] = fmt.Errorf("%s: %w", w.name, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// inParallel calls f for 0 to n-1 in so many goroutines, until the first error.
func inParallel(goroutines, n int, f func(i int) error) error {
	failed, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	var wg sync.WaitGroup
	for first := range goroutines {
		wg.Go(func() {
			for i := first; i < n && failed.Err() == nil; i += goroutines {
				if err := f(i); err != nil {
					fail(err)
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(failed)
}

// eventually retries f until it succeeds. It returns the last error when patience runs out.
func eventually(ctx context.Context, f func(context.Context) error) error {
	return eventuallyWithin(ctx, patience, f)
}

func eventuallyWithin(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	for deadline := time.Now().Add(limit); ; {
		err := attempt(ctx, f)
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("after %s: %w", limit, err)
		}
		if err := measure.Pause(ctx, retryPause); err != nil {
			return err
		}
	}
}

func attempt(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return f(ctx)
}
