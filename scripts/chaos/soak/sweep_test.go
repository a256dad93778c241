package main

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/chaos/soak/internal/covering"
)

func TestSweepCoversEveryPair(t *testing.T) {
	const seed, trialsMax = 1, 180
	all, _ := parseChoice("")
	space := newSpace(all)
	wanted, err := situationsIn(space)
	if err != nil {
		t.Fatal(err)
	}
	draw := func() []covering.Choice {
		return drawTrials(rand.New(rand.NewPCG(seed, 0)), space, wanted)
	}
	rows := draw()
	if len(rows) > trialsMax || len(covering.Missing(wanted, rows...)) > 0 {
		t.Errorf("%d trials leave out %d situations", len(rows), len(covering.Missing(wanted, rows...)))
	}
	if !slices.EqualFunc(rows, draw(), slices.Equal) {
		t.Error("one seed gives different trials")
	}
	seen := map[[4]int]bool{}
	for _, row := range rows {
		printed, err := parseChoice(formatChoice(row))
		if err != nil || !slices.Equal(printed, row) || !newTrial(row, seed).sensible() {
			t.Errorf("%s is senseless, or cannot be run alone: %v", formatChoice(row), err)
		}
		for b := range row {
			for a := range b {
				seen[[4]int{a, row.Value(a), b, row.Value(b)}] = true
			}
		}
	}
	for b, second := range dimensions {
		for a, first := range dimensions[:b] {
			for i := range len(first.values) * len(second.values) {
				va, vb := i/len(second.values), i%len(second.values)
				var pair trial
				first.values[va].set(&pair)
				second.values[vb].set(&pair)
				if pair.sensible() && !seen[[4]int{a, va, b, vb}] {
					t.Errorf("no trial has %s=%s and %s=%s", first.name, first.values[va].name, second.name,
						second.values[vb].name)
				}
			}
		}
	}
}

func TestSweepDrawsEveryEvent(t *testing.T) {
	drawn := map[string]bool{"backlog": true} // nothing happens in it
	for _, v := range dimensions[dimensionIndex("event")].values {
		var tr trial
		v.set(&tr)
		for tr.seed = range 100 {
			drawn[tr.event().name] = true
		}
	}
	for _, name := range eventNames() {
		if !drawn[name] {
			t.Errorf("no trial has the event %s", name)
		}
	}
}

func TestCompareBuilds(t *testing.T) {
	const failed = -1
	for name, c := range map[string]struct {
		figure             string
		release, candidate []float64 // one for each round that must run
		verdict            string
	}{
		"equal":           {cpuFigure, []float64{10}, []float64{12}, ""},
		"better":          {string(loss), []float64{3}, []float64{0}, ""},
		"worse once":      {cpuFigure, []float64{10, 10, 10}, []float64{30, 11, 11}, ""},
		"either is worse": {cpuFigure, []float64{1, 9}, []float64{9, 1}, ""},
		"better once":     {cpuFigure, []float64{1, 1, 1, 9, 1, 1, 1, 1}, []float64{9, 9, 9, 1, 9, 9, 9, 9}, "worse"},
		"mostly worse":    {cpuFigure, slices.Repeat([]float64{1}, 7), []float64{9, 1, 9, 9, 9, 9, 9}, "worse"},
		"worse every other time": {cpuFigure, slices.Repeat([]float64{1}, roundsMax),
			slices.Repeat([]float64{9, 1}, roundsMax), ""},
		"slightly worse":       {cpuFigure, []float64{10, 10, 10, 10, 10}, []float64{17, 14, 14, 14, 14}, "worse"},
		"worse under any load": {cpuFigure, []float64{2, 20, 2, 9, 2}, []float64{6, 30, 6, 20, 6}, "worse"},
		"a failed run":         {cpuFigure, []float64{1}, []float64{failed}, "error"},
		"a failed repetition":  {cpuFigure, []float64{1, 1}, []float64{9, failed}, "error"},
		"unfinished on both":   {completionFigure, []float64{1000}, []float64{1000}, "error"},
		"a single loss":        {string(loss), []float64{0}, []float64{1}, "worse"},
		"losses on both":       {string(loss), []float64{3}, []float64{3}, "error"},
	} {
		ran := 0
		worse, err := compareBuilds(func(round int) (results pairedRuns, err error) {
			ran++
			if c.candidate[round] == failed {
				err = errors.New("the cluster did not start")
			}
			return runsWith(c.figure, c.release[round], c.candidate[round]), err
		})
		if (worse != nil) != (c.verdict == "worse") || (err != nil) != (c.verdict == "error") || ran != len(c.release) {
			t.Errorf("%s: after %d rounds: %v, %v; want the verdict %q", name, ran, worse, err, c.verdict)
		}
	}
}

func TestChanceRarelyMakesAnEqualBuildWorse(t *testing.T) {
	const trials = 20_000
	rng, alarms := rand.New(rand.NewPCG(1, 0)), 0
	for range trials {
		worse, _ := compareBuilds(func(int) (pairedRuns, error) {
			return runsWith(string(disconnection), float64(10*rng.IntN(2)), float64(10*rng.IntN(2))), nil
		})
		if worse != nil {
			alarms++
		}
	}
	if alarms > trials*3/1000 {
		t.Errorf("%d of %d trials are worse", alarms, trials)
	}
}

// runsWith returns a round in which all other figures are 0.
func runsWith(figure string, release, candidate float64) (results pairedRuns) {
	for build, value := range []float64{releaseBuild: release, candidateBuild: candidate} {
		results[build].Figures = map[string]float64{}
		for _, t := range tolerances {
			results[build].Figures[t.figure] = 0
		}
		results[build].Figures[figure] = value
	}
	return results
}

func TestRunWithoutFiguresIsAnError(t *testing.T) {
	_, err := compareBuilds(func(int) (pairedRuns, error) { return pairedRuns{}, nil })
	if err == nil || !strings.Contains(err.Error(), "no figure") {
		t.Errorf("the error is %v", err)
	}
}
