package main

// The sweep compares a build with a release in short trials. It draws them from the tables in sweep_values.go, so that
// every pair of values occurs together. Each run of a trial is a process of its own (trial.go), which has its own
// namespaces and can run beside another. sweep_compare.go decides whether the build is worse.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/scripts/chaos/soak/internal/covering"
)

type sweep struct {
	options
	began   time.Time
	started int
	// machine is shared, except while a build is measured alone.
	machine sync.RWMutex

	mu       sync.Mutex
	compared []covering.Choice // the trials that have a verdict
	problems []error
}

func runSweep(ctx context.Context, o options) error {
	if o.from == "" {
		return errors.New("the sweep needs -from")
	}
	selected, err := parseChoice(o.values)
	if err != nil {
		return err
	}
	available, leftOut := withoutLacking(selected)
	space := newSpace(available)
	pairs := space.Pairs()
	if len(pairs) == 0 {
		return fmt.Errorf("no trial can have these values\n%s", leftOut)
	}
	wanted, err := situationsIn(space)
	if err != nil {
		return err
	}
	s := &sweep{options: o, began: time.Now()}
	rng := rand.New(rand.NewPCG(o.seed, 0))
	for more := true; more; more = s.sweep > 0 && !s.over(ctx) {
		rows := drawTrials(rng, space, wanted)
		fmt.Printf("Seed %d covers all pairs in %d trials. Each cell compares %s | %s.\n",
			o.seed, len(rows), o.from, o.binary)
		s.runTrials(ctx, rows)
	}
	pairs = newSpace(selected).Pairs()
	fmt.Printf("\n%d trials in %.0f minutes have covered %d of %d pairs, and %d of %d situations.\n%s",
		len(s.compared), time.Since(s.began).Minutes(),
		len(pairs)-len(covering.Missing(pairs, s.compared...)), len(pairs),
		len(wanted)-len(covering.Missing(wanted, s.compared...)), len(wanted), leftOut)
	return errors.Join(append(s.problems, ctx.Err())...)
}

// drawTrials begins with the trials that add the most, since the time may not suffice for all.
func drawTrials(rng *rand.Rand, space covering.Space, situations []covering.Choice) []covering.Choice {
	const pairsPerSituation = 12 // what a situation is worth
	return space.Draw(rng, slices.Concat(space.Pairs(), slices.Repeat(situations, pairsPerSituation)))
}

// over lets the first trial begin, however short the time is.
func (s *sweep) over(ctx context.Context) bool {
	return ctx.Err() != nil || s.sweep > 0 && s.started > 0 && time.Since(s.began) > s.sweep
}

// runTrials runs one trial for each processor at a time, because trials mostly wait.
func (s *sweep) runTrials(ctx context.Context, rows []covering.Choice) {
	var running sync.WaitGroup
	defer running.Wait()
	places := make(chan struct{}, runtime.NumCPU())
	for _, row := range rows {
		places <- struct{}{}
		if s.over(ctx) {
			return
		}
		s.started++
		number := s.started
		running.Go(func() {
			s.compareTrial(ctx, number, row)
			<-places
		})
	}
}

// compareTrial prints the rounds of a trial together, when it has ended.
func (s *sweep) compareTrial(ctx context.Context, number int, row covering.Choice) {
	t, values := newTrial(row, s.seed+uint64(number-1)), formatChoice(row)
	report := fmt.Sprintf("trial %d, %s: %s\n", number, t.event().name, values)
	worse, err := compareBuilds(func(round int) (results pairedRuns, err error) {
		results, err = s.runRound(ctx, t, values, round)
		if err == nil {
			report += fmt.Sprintf("         %s\n", results)
		}
		return results, err
	})
	if ctx.Err() != nil {
		return
	}
	problem := errors.Join(worse, err)
	if problem == nil {
		problem = os.RemoveAll(s.trialDir(t))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Printf("\n%5.0f s  %s", time.Since(s.began).Seconds(), report)
	if err == nil {
		s.compared = append(s.compared, row)
	}
	if problem != nil {
		problem = fmt.Errorf("trial %d, with logs in %s:\n%w\nTo run it alone: %s -ordinary -flotilla %s -from %s "+
			"-seed %d -values %s", number, s.trialDir(t), problem, os.Args[0], s.binary, s.from, t.seed, values)
		fmt.Println(problem)
		s.problems = append(s.problems, problem)
	}
}

// withoutLacking returns the values that this machine can run, and a line for each other one.
func withoutLacking(selected covering.Choice) (available covering.Choice, leftOut string) {
	available = slices.Clone(selected)
	for i, d := range dimensions {
		for j, v := range d.values {
			if selected[i]>>j&1 == 0 || v.needs == nil {
				continue
			}
			if err := v.needs(); err != nil {
				available[i] &^= 1 << j
				// scripts/verify/nightly looks for these words.
				leftOut += fmt.Sprintf("%s=%s is not possible: it needs %v\n", d.name, v.name, err)
			}
		}
	}
	return available, leftOut
}

// needFiles takes paths, and names of programs.
func needFiles(names ...string) func() error {
	return func() (err error) {
		for _, name := range names {
			if strings.Contains(name, "/") {
				_, err = os.Stat(name)
			} else {
				_, err = exec.LookPath(name)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		return nil
	}
}

// needRoot is needFiles with the right to create namespaces. Unlike needNamespaces, it does not enter any.
func needRoot(names ...string) func() error {
	return func() error {
		if err := exec.Command("unshare", "--net", "--mount", "true").Run(); err != nil {
			return fmt.Errorf("root on Linux: unshare: %w", err)
		}
		return needFiles(append(names, "nsenter")...)()
	}
}
