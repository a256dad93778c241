package harness

import (
	"cmp"
	"context"
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	realFlag   = flag.Bool("real", false, "start the real server, and compare with it")
	updateFlag = flag.Bool("update", false, "rewrite the manual's tables and, with -real, the golden traces")
	seedsFlag  = flag.Int("seeds", 50, "with -real: how many generated scenarios to compare")
	seedFlag   = flag.Uint64("seed", 0, "with -real: the first seed; 0: one that is taken from the clock")
	shrinkFlag = flag.Int("shrink", 3, "with -real: how many kinds of differences to shrink")
	repeatFlag = flag.Int("repeat", 1, "how often to replay each golden trace, several at a time")
	surveyFlag = flag.Bool("survey", false, "replay each golden trace once, and report all of its steps that differ")
)

// Suite describes the comparison with one real server through one client. Its files are in the test's folder: golden
// traces in testdata/*.txt, and the kept differences in differences.yaml.
type Suite struct {
	// Server is the real server's name, as the manual writes it.
	Server string
	// SharedList is the folder of another suite for the same server, whose differences.yaml this suite uses too.
	SharedList string
	// StartReal starts the real server on loopback, until the end of the test.
	StartReal func(t *testing.T) *Server
	// StartFlotilla starts Flotilla, until the end of the test. If it is nil, the suite uses StartDev.
	StartFlotilla func(t *testing.T) *Server
	// Open begins a run of a scenario. Scenarios run in parallel, so the session puts the namespace into all names.
	Open func(ctx context.Context, server *Server, namespace string) (Session, error)
	// Generate makes a scenario from random numbers. The harness names it.
	Generate func(random *rand.Rand) Scenario
	// Explain returns the ID of the kept difference that accounts for a difference in a generated scenario, or "". The
	// comparison of that scenario ends there. Explain may be nil.
	Explain func(Difference) string
	// Replays reports whether this machine can run a scenario's client without the real server's packages. It is nil if
	// all clients are written in Go. The other scenarios run only with -real.
	Replays func(Scenario) bool
	// Lacks reports whether the real server is without a plugin that a scenario needs. The scenario then keeps its
	// recorded answers, or is skipped if it is generated. Lacks may be nil.
	Lacks func(*Server, Scenario) bool
	// Migrate, if set, tests a move from the real server to Flotilla.
	Migrate func(t *testing.T, from, to *Server)
	// GoldenSeeds is how many generated scenarios are kept as golden traces.
	GoldenSeeds int
	// Quiet is how long nothing must happen before an observation counts as complete. The default is 150 ms.
	Quiet time.Duration
	// Parallel is how many scenarios run at a time. The default is 8.
	Parallel int
}

func (s *Suite) parallel() int { return cmp.Or(s.Parallel, 8) }

// pace returns the waits of an attempt, counted from 0.
func (s *Suite) pace(attempt int) pace {
	first := pace{quiet: cmp.Or(s.Quiet, 150*time.Millisecond), patience: 3 * time.Second}
	return first.times([attempts]time.Duration{1, 3, 6}[attempt])
}

// Run is the test of a suite. Its subtests are Manual, Record/FILE/SCENARIO, Replay/FILE/SCENARIO, Migrate, Golden and
// Seeds.
func Run(t *testing.T, suite Suite) {
	files, err := readTraceFiles()
	if err != nil {
		t.Fatal(err)
	}
	if *serveFlag != "" {
		serve(t, suite.StartReal(t))
		return
	}
	var reference *runner
	if *realFlag {
		reference = &runner{suite: &suite, server: suite.startReal(t)}
		t.Run("Record", func(t *testing.T) { record(t, reference, files) })
	}
	t.Run("Manual", func(t *testing.T) {
		if suite.SharedList != "" {
			checkSharedList(t, suite.SharedList, files)
		} else {
			checkManual(t, suite.Server, files)
		}
	})
	if onlyManual() {
		return
	}
	e := explorer{suite: &suite, reference: reference, flotilla: &runner{suite: &suite, server: suite.startFlotilla(t)}}
	t.Run("Replay", func(t *testing.T) {
		replay(t, &runner{suite: &suite, server: e.flotilla.server, evidenceDir: *evidenceFlag}, files)
	})
	if *realFlag && suite.Migrate != nil {
		t.Run("Migrate", func(t *testing.T) { suite.Migrate(t, reference.server, e.flotilla.server) })
	}
	if *realFlag && *updateFlag && suite.GoldenSeeds > 0 {
		t.Run("Golden", func(t *testing.T) {
			if err := (traceFile{path: seedsFile, scenarios: e.golden(t)}).write(); err != nil {
				t.Fatal(err)
			}
		})
	}
	if *realFlag && *seedsFlag > 0 {
		t.Run("Seeds", func(t *testing.T) { e.explore(t, cmp.Or(*seedFlag, uint64(time.Now().Unix())*1000), *seedsFlag) })
	}
}

// onlyManual reports whether -run selects the subtest Manual, which needs no server.
func onlyManual() bool {
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	return strings.Trim(subtests, "^$") == "Manual"
}

// eachScenario runs a subtest for each scenario, several at a time.
func eachScenario(t *testing.T, suite *Suite, files []traceFile, test func(*testing.T, traceFile, *Scenario)) {
	var tests []func()
	for _, file := range files {
		for i := range file.scenarios {
			s := &file.scenarios[i]
			if *realFlag || suite.Replays == nil || suite.Replays(*s) {
				tests = append(tests, func() { t.Run(file.name()+"/"+s.Name, func(t *testing.T) { test(t, file, s) }) })
			}
		}
	}
	inParallel(len(tests), suite.parallel(), func(i int) { tests[i]() })
}

// record checks that the real server still gives the answers of the golden traces. With -update it records those that
// have changed or are new.
func record(t *testing.T, reference *runner, files []traceFile) {
	handwritten := slices.DeleteFunc(slices.Clone(files), func(f traceFile) bool { return f.path == seedsFile })
	eachScenario(t, reference.suite, handwritten, func(t *testing.T, _ traceFile, s *Scenario) {
		if reference.lacks(*s) {
			t.Skip(errNoPlugin)
		}
		if !*updateFlag {
			if err := reference.reproduce(t.Context(), *s, t.Log); err != nil {
				t.Errorf("the real server does not give the recorded answer; run with -update: %v", err)
			}
			return
		}
		recorded, err := reference.recordStable(t.Context(), *s)
		if err != nil {
			t.Fatal(err)
		}
		*s = recorded
	})
	if !*updateFlag {
		return
	}
	for _, file := range handwritten {
		if err := file.write(); err != nil {
			t.Error(err)
		}
	}
}

// replay checks that Flotilla gives the answers of the golden traces.
func replay(t *testing.T, flotilla *runner, files []traceFile) {
	if len(files) == 0 {
		t.Fatal("there are no golden traces")
	}
	eachScenario(t, flotilla.suite, files, func(t *testing.T, file traceFile, s *Scenario) {
		report := func(first Difference) { reportAttempt(t, flotilla.suite.Server, first) }
		if *surveyFlag {
			survey(t, flotilla, *s)
			return
		}
		inParallel(*repeatFlag, flotilla.suite.parallel(), func(int) {
			if err := flotilla.replay(t.Context(), *s, report); err != nil {
				t.Errorf("Flotilla differs from %s in %s: %v", flotilla.suite.Server, file.path, err)
			}
		})
	})
}

// survey reports every step that differs. It does not wait for expected answers, so it ends soon even if many differ.
func survey(t *testing.T, flotilla *runner, s Scenario) {
	got, err := flotilla.record(t.Context(), s, flotilla.suite.pace(1))
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range s.Steps {
		if !slices.Equal(got.Steps[i].Real, step.expected()) {
			t.Error(Difference{Steps: s.Steps[:i+1], Want: step.expected(), Got: got.Steps[i].Real})
		}
	}
}
