package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// step measures something and adds it to the run's report.
type step func(r *run, ctx context.Context) error

// trial is a row of the quick form.
type trial struct {
	name    string
	measure step
	floor   step          // gets a run without a system; nil: there is no floor
	extra   time.Duration // extends the time limit
	earlier bool          // the earlier build runs it too
	once    bool          // it is too long for the warm-up and for more than one round
	// last says that it would disturb later rows. It has no warm-up, and runs in the last round if extra is left.
	last bool
	// calibrated says that the size of its load follows from its previous result, so Flotilla needs a warm-up too.
	calibrated bool
}

const (
	trialLimit = time.Minute
	// failuresMax is how often a trial may fail for one system before it is skipped.
	failuresMax = 2
)

// selectedTrials keeps the trials whose names contain one of some texts, separated by commas.
func selectedTrials(all []trial, texts string) []trial {
	wanted := strings.Split(texts, ",")
	return slices.DeleteFunc(slices.Clone(all), func(t trial) bool {
		return !slices.ContainsFunc(wanted, func(s string) bool { return strings.Contains(t.name, s) })
	})
}

// rounds measures n times each trial that -rows selects. The systems take turns at going first. A trial is repeated
// only if it fits before the deadline.
func (c *config) rounds(ctx context.Context, n int, trials []trial, runs ...*run) error {
	trials = selectedTrials(trials, c.rows)
	if len(trials) == 0 {
		return fmt.Errorf("no row's name contains %q", c.rows)
	}
	runs = slices.Clone(runs)
	floor := c.newRun(floorName, nil, runs[0].report)
	took := make([]time.Duration, len(trials))
	var errs []error
	for round := 1; round <= n; round++ {
		var omitted []string
		for i, t := range trials {
			if round > 1 && t.once {
				continue
			}
			if t.last && round < n {
				continue
			}
			if t.last {
				took[i] = t.extra
			}
			if round > 1 && !fits(ctx, took[i]) {
				omitted = append(omitted, t.name)
				continue
			}
			start := time.Now()
			errs = append(errs, t.tryAll(ctx, runs, floor))
			took[i] = time.Since(start)
			if ctx.Err() != nil {
				return errors.Join(append(errs, context.Cause(ctx))...)
			}
		}
		if len(omitted) > 0 {
			floor.report.notes += fmt.Sprintf("\nRound %d had no time for: %s.\n", round, strings.Join(omitted, "; "))
		}
		progress("round %d of %d is over", round, n)
		slices.Reverse(runs)
	}
	return errors.Join(errs...)
}

// fits reports whether work that took some time before can be repeated before the deadline, even if it is slower.
func fits(ctx context.Context, took time.Duration) bool {
	end, ok := ctx.Deadline()
	return !ok || time.Until(end) > took*5/4+2*time.Second
}

// tryAll measures a trial on each system, and then its floor.
func (t trial) tryAll(ctx context.Context, runs []*run, floor *run) error {
	var errs []error
	for _, r := range runs {
		if t.earlier || r.name != earlierName {
			errs = append(errs, r.try(ctx, t, t.measure))
		}
	}
	if t.floor != nil {
		errs = append(errs, floor.try(ctx, t, t.floor))
	}
	return errors.Join(errs...)
}

// try runs one step within its time limit and deletes its topics.
func (r *run) try(ctx context.Context, t trial, s step) error {
	if ctx.Err() != nil {
		return nil
	}
	if r.failures[t.name] >= failuresMax {
		return fmt.Errorf("%s: %s: skipped after %d failures", r.name, t.name, failuresMax)
	}
	if r.sys != nil && len(r.sys.pids()) < servers { // the step would only wait for its time limit
		return fmt.Errorf("%s: %s: skipped because a server has exited", r.name, t.name)
	}
	limited, cancel := context.WithTimeout(ctx, trialLimit+4*r.cfg.load+t.extra)
	defer cancel()
	if r.name == syncedName {
		s = withSyncs(s)
	}
	err := errors.Join(r.observed(limited, s), r.deleteTopics(ctx))
	if err != nil {
		r.failures[t.name]++
		err = fmt.Errorf("%s: %s: %w", r.name, t.name, err)
		progress("FAILED: %v", err)
	}
	return err
}

const compilerLabel = "JIT compilers of the servers meanwhile"

// observed runs a step, and reports how much CPU other processes and the servers' JIT compilers used meanwhile.
func (r *run) observed(ctx context.Context, s step) error {
	flushDisk()
	if r.sys == nil {
		return s(r, ctx)
	}
	pids := func() []int { return append(r.sys.pids(), r.cfg.tools.pids()...) }
	before, err := machineUse(pids())
	if err != nil {
		return err
	}
	compiling := compilerCPU(r.sys.pids())
	if err := s(r, ctx); err != nil {
		return err
	}
	after, err := machineUse(pids())
	if err != nil {
		return err
	}
	const unit = "% of its CPU"
	r.report.add(r.name, "what others used of the machine meanwhile", unit, neither, after.shareOfOthers(before))
	if compiling > 0 {
		r.report.add(r.name, compilerLabel, unit, neither,
			100*max(0, compilerCPU(r.sys.pids())-compiling)/(after.all-before.all))
	}
	return nil
}
