package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
	tls     bool          // measure run.secure
}

const (
	tlsPrefix  = "TLS, "
	roundsMin  = 2
	trialLimit = time.Minute
	// failuresMax is how often a trial may fail for one system before it is skipped.
	failuresMax = 2
)

// rounds measures every trial n times. The systems take turns at going first. After roundsMin, a round starts only
// if it fits before the deadline.
func (c *config) rounds(ctx context.Context, n int, trials []trial, runs ...*run) error {
	floor := c.newRun(floorName, nil, runs[0].report)
	var errs []error
	for round := 1; round <= n; round++ {
		start := time.Now()
		for _, t := range trials {
			for _, r := range runs {
				errs = append(errs, r.try(ctx, t, t.measure))
			}
			if t.floor != nil {
				errs = append(errs, floor.try(ctx, t, t.floor))
			}
			if ctx.Err() != nil {
				return errors.Join(append(errs, context.Cause(ctx))...)
			}
		}
		if end, ok := ctx.Deadline(); ok && round >= roundsMin && round < n && time.Until(end) < time.Since(start)*11/10 {
			floor.report.notes += fmt.Sprintf("\nThere was time for only %d of %d rounds.\n", round, n)
			break
		}
		slices.Reverse(runs)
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
	if t.tls {
		results := r.report
		results.prefix = tlsPrefix
		defer func() { results.prefix = "" }()
		if r.secure != nil {
			r.secure.report, r.secure.failures, r.secure.rates = results, r.failures, r.rates
			r = r.secure
		}
	}
	limited, cancel := context.WithTimeout(ctx, trialLimit+4*r.cfg.load+t.extra)
	defer cancel()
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
