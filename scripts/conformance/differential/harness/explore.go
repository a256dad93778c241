package harness

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var progressFlag = flag.Bool("progress", false, "with -real: log the outcome of each seed as soon as it is known")

// outcome is the result of comparing a generated scenario.
type outcome string

const (
	same    outcome = "same"
	kept    outcome = "kept difference"
	differs outcome = "new difference"
	skipped outcome = "skipped for lack of a plugin"
	// unstable means that the real server answers differently from run to run, so that nothing can be compared.
	unstable outcome = "unstable on the real server"
	// intermittent means that Flotilla differed from a confirmed trace in one run, but not in the next. It fails the test.
	intermittent outcome = "intermittent on Flotilla"
)

// shrinkTime bounds the shrinking of one difference.
const shrinkTime = 90 * time.Second

// explorer compares generated scenarios.
type explorer struct {
	suite               *Suite
	reference, flotilla *runner
}

type result struct {
	outcome    outcome
	scenario   Scenario // with the real server's answers
	difference *Difference
	err        error
}

func (s *Suite) generate(seed uint64) Scenario {
	scenario := s.Generate(rand.New(rand.NewPCG(seed, 0)))
	scenario.Name = fmt.Sprint("seed-", seed)
	return scenario
}

// generateAll puts the exclusive scenarios last, because each would otherwise wait for all that run beside it.
func (s *Suite) generateAll(first uint64, n int) []Scenario {
	var shared, exclusive []Scenario
	for i := range uint64(n) {
		if scenario := s.generate(first + i); scenario.Exclusive {
			exclusive = append(exclusive, scenario)
		} else {
			shared = append(shared, scenario)
		}
	}
	return append(shared, exclusive...)
}

// once records a scenario on the real server, and compares Flotilla with it.
func (e *explorer) once(ctx context.Context, s Scenario, p pace) result {
	recorded, err := e.reference.record(ctx, s, p)
	if err != nil {
		return result{scenario: s, err: err}
	}
	found, err := e.flotilla.compare(ctx, recorded, p)
	r := result{outcome: differs, scenario: recorded, difference: found, err: err}
	if found == nil {
		r.outcome = same
	} else if e.suite.Explain != nil && e.suite.Explain(*found) != "" {
		r.outcome = kept
	}
	return r
}

// confirmed is like once, but repeats the steps up to a difference with longer waits on both servers.
func (e *explorer) confirmed(ctx context.Context, s Scenario) result {
	if e.reference.lacks(s) {
		return result{outcome: skipped}
	}
	first := e.once(ctx, s, e.suite.replayPace())
	if first.err != nil || first.outcome != differs {
		return first
	}
	second := e.once(ctx, s.withSteps(first.difference.Steps), e.suite.pace(1))
	repeats := slices.EqualFunc(second.scenario.Steps, first.difference.Steps, func(a, b Step) bool {
		return slices.Equal(a.Real, b.Real)
	})
	switch {
	case second.err != nil:
		return second
	case !repeats:
		first.outcome = unstable
	case second.outcome != differs:
		first.outcome = intermittent
	default:
		return second
	}
	return first
}

// shrunk returns a short scenario that differs at a step with the same verb.
func (e *explorer) shrunk(ctx context.Context, r result) result {
	limited, cancel := context.WithTimeout(ctx, shrinkTime)
	defer cancel()
	steps := shrink(limited, r.difference.Steps, func(steps []Step) []Step {
		tried := e.once(ctx, r.scenario.withSteps(steps), e.suite.pace(0))
		if tried.err != nil || tried.outcome != differs || tried.difference.Step().Verb != r.difference.Step().Verb {
			return nil
		}
		return tried.difference.Steps
	})
	if short := e.confirmed(ctx, r.scenario.withSteps(steps)); short.err == nil && short.outcome == differs {
		return short
	}
	return r
}

var numbers = regexp.MustCompile(`[0-9]+`)

// kind is the same for differences that probably have one cause: it has the words that only one answer contains.
func (d Difference) kind() string {
	words := func(lines []string) []string {
		return strings.Fields(numbers.ReplaceAllString(strings.Join(lines, " "), "0"))
	}
	only := func(a, b []string) []string {
		return slices.Compact(slices.Sorted(slices.Values(
			slices.DeleteFunc(a, func(word string) bool { return slices.Contains(b, word) }))))
	}
	return fmt.Sprint(d.Step().Verb, only(words(d.Want), words(d.Got)), only(words(d.Got), words(d.Want)))
}

// explore compares n seeds, and reports one difference of each kind. It shrinks the shortest ones.
func (e *explorer) explore(t *testing.T, first uint64, n int) {
	results := make([]result, n)
	scenarios := e.suite.generateAll(first, n)
	inParallel(n, e.suite.parallel(), func(i int) {
		results[i] = e.confirmed(t.Context(), scenarios[i])
		if *progressFlag {
			t.Log(scenarios[i].Name, results[i].outcome, results[i].difference)
		}
	})
	counts, kinds, steps := map[outcome]int{}, map[string][]result{}, 0
	for _, r := range results {
		if r.err != nil {
			t.Errorf("%s: %v", r.scenario.Name, r.err)
			continue
		}
		counts[r.outcome]++
		steps += len(r.scenario.Steps)
		switch r.outcome {
		case differs:
			kinds[r.difference.kind()] = append(kinds[r.difference.kind()], r)
		case intermittent:
			t.Errorf("a seed is %s:\n%v%v", r.outcome, r.scenario.withSteps(r.difference.Steps), r.difference)
		case unstable:
			t.Logf("%s is %s at %v", r.scenario.Name, r.outcome, r.difference)
		}
	}
	t.Logf("%s: %d seeds from %d with %d steps: %v", e.suite.Server, n, first, steps, counts)
	byFrequency := func(a, b []result) int { return len(b) - len(a) }
	for i, alike := range slices.SortedFunc(maps.Values(kinds), byFrequency) {
		r := slices.MinFunc(alike, func(a, b result) int { return len(a.difference.Steps) - len(b.difference.Steps) })
		if i < *shrinkFlag {
			r = e.shrunk(t.Context(), r)
		}
		t.Errorf("%d seeds differ like this:\n%v%v", len(alike), r.scenario.withSteps(r.difference.Steps), r.difference)
	}
}

// golden returns traces of the first seeds on which both servers agree.
func (e *explorer) golden(t *testing.T) []Scenario {
	results := make([]result, e.suite.GoldenSeeds)
	inParallel(len(results), e.suite.parallel(), func(i int) {
		r := &results[i]
		r.scenario, r.err = e.reference.recordStable(t.Context(), e.suite.generate(uint64(i+1)))
		if r.err == nil {
			r.difference, r.err = e.flotilla.compare(t.Context(), r.scenario, e.suite.pace(1))
		}
	})
	var traces []Scenario
	for _, r := range results {
		switch {
		case r.err != nil:
			t.Logf("%s is left out: %v", r.scenario.Name, r.err)
		case r.difference == nil:
			traces = append(traces, r.scenario)
		case e.suite.Explain != nil && e.suite.Explain(*r.difference) != "":
			traces = append(traces, r.scenario.withSteps(r.difference.Steps[:len(r.difference.Steps)-1]))
		default:
			t.Errorf("%s differs at %v", r.scenario.Name, r.difference)
		}
	}
	return traces
}
