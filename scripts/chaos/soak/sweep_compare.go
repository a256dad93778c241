package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
)

// The figures of a run, besides the counted harms.
const (
	completionFigure    = "completion s"
	waitFigure          = "longest wait s"
	neighbourWaitFigure = "neighbour's wait s"
	cpuFigure           = "CPU s"
	readFigure          = "read MB"
)

// tolerance lets a figure exceed the release's by a part of that, plus a margin.
type tolerance struct {
	figure       string
	part, margin float64
}

var tolerances = []tolerance{
	{string(failure), 1, 3},
	{string(disconnection), 0.5, 1},
	{string(duplicate), 1, 3},
	{string(loss), 0, 0},
	{completionFigure, 0.5, 1.5},
	{waitFigure, 1, 3},
	{neighbourWaitFigure, 1, 2},
	{cpuFigure, 0.5, 1},
	{readFigure, 0.5, 50},
}

// exceeded reports whether the candidate is worse by more than a fraction of the tolerance.
func (t tolerance) exceeded(release, candidate, fraction float64) bool {
	return candidate-release > fraction*(t.part*release+t.margin)
}

// runResult is what one run of a trial has measured.
type runResult struct {
	Figures  map[string]float64
	Examples map[string]string // the first incident of each harm
}

const releaseBuild, candidateBuild = 0, 1

var buildNames = [...]string{releaseBuild: "release", candidateBuild: "candidate"}

// pairedRuns has a result for each build.
type pairedRuns [2]runResult

func (p pairedRuns) figure(name string) (release, candidate float64) {
	return p[releaseBuild].Figures[name], p[candidateBuild].Figures[name]
}

func (p pairedRuns) String() string {
	var cells []string
	for _, t := range tolerances {
		if release, candidate := p.figure(t.figure); release > 0 || candidate > 0 {
			cells = append(cells, fmt.Sprintf("%s %g | %g", t.figure, release, candidate))
		}
	}
	return strings.Join(cells, ",  ")
}

func (p pairedRuns) validate() error {
	for _, t := range tolerances {
		for build, r := range p {
			if _, ok := r.Figures[t.figure]; !ok {
				return fmt.Errorf("the run of the %s has no figure %q", buildNames[build], t.figure)
			}
		}
	}
	if math.Min(p.figure(string(loss))) > 0 || math.Min(p.figure(completionFigure)) >= patience.Seconds() {
		return fmt.Errorf("both builds lose messages, or do not deliver them in time: %s", p)
	}
	return nil
}

// A figure that exceeds its tolerance in the first round becomes a suspect, with evidenceFirst points. Each later round
// adds a point if the figure exceeds half of the tolerance, and otherwise takes one away, or two if the release is
// that much worse. A fault need not show in every round, because many figures take one of two values by chance. Equal
// builds then differ in one round of four, and reach evidenceEnough in about 2 of 1,000 trials.
const evidenceFirst, evidenceEnough, roundsMax = 2, 6, 11

type suspect struct {
	tolerance
	evidence int
}

func (s suspect) undecided() bool { return s.evidence > 0 && s.evidence < evidenceEnough }

func (s *suspect) weigh(results pairedRuns) {
	release, candidate := results.figure(s.figure)
	switch {
	case !s.undecided():
	case s.exceeded(release, candidate, 0.5):
		s.evidence++
	case s.exceeded(candidate, release, 0.5):
		s.evidence -= 2
	default:
		s.evidence--
	}
}

// compareBuilds returns the figures in which the candidate is worse. With an error, the trial has no verdict.
func compareBuilds(runRound func(round int) (pairedRuns, error)) (worse, _ error) {
	var rounds []pairedRuns
	var suspects []suspect
	for len(rounds) == 0 || len(rounds) < roundsMax && slices.ContainsFunc(suspects, suspect.undecided) {
		results, err := runRound(len(rounds))
		if err == nil {
			err = results.validate()
		}
		if err != nil {
			return nil, err
		}
		for i := range suspects {
			suspects[i].weigh(results)
		}
		if len(rounds) == 0 {
			suspects = suspectsOf(results)
		}
		rounds = append(rounds, results)
		if _, lost := results.figure(string(loss)); lost > 0 { // once is enough, and the logs must stay
			return tolerance{figure: string(loss)}.describe(rounds), nil
		}
	}
	for _, s := range suspects {
		if s.evidence == evidenceEnough {
			worse = errors.Join(worse, s.describe(rounds))
		}
	}
	return worse, nil
}

func suspectsOf(results pairedRuns) (suspects []suspect) {
	for _, t := range tolerances {
		if release, candidate := results.figure(t.figure); t.exceeded(release, candidate, 1) {
			suspects = append(suspects, suspect{t, evidenceFirst})
		}
	}
	return suspects
}

func (t tolerance) describe(rounds []pairedRuns) error {
	var before, now []float64
	for _, results := range rounds {
		before = append(before, results[releaseBuild].Figures[t.figure])
		now = append(now, results[candidateBuild].Figures[t.figure])
	}
	text := fmt.Sprintf("WORSE: %s: %v, and %v on the release", t.figure, now, before)
	if example := rounds[len(rounds)-1][candidateBuild].Examples[t.figure]; example != "" {
		text += "; such as: " + example
	}
	return errors.New(text)
}
