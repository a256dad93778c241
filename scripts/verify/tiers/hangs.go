package main

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// marker begins the lines in which a test binary tells 'go test -json' that a test starts, pauses or ends.
const marker = "\x16"

// outsideTests stands for the code of a test binary that is in no test.
const outsideTests = "TestMain"

// progress follows the tests of one process, and finds those that hang. Its clock moves only by calls of advance.
//
// A test's time begins anew whenever one of its subtests starts or ends. Output is no progress, because the brokers of
// a hanging test go on logging. A test that may be waiting for its turn hangs only if no other test makes progress.
type progress struct {
	watched func(test string) bool // whether a top-level test has a limit
	tests   map[string]*testState  // the tests that have not ended, by their full names
	now     time.Duration
	last    time.Duration // when any test last made progress
}

type testState struct {
	last     time.Duration // when the test or one of its subtests last made progress
	paused   bool          // the test has called Parallel, and waits for its turn
	parallel bool          // a subtest has called Parallel, so the test gives up its turn and later waits for another
}

func newProgress(watched func(test string) bool) *progress {
	return &progress{watched: watched, tests: map[string]*testState{}}
}

func (p *progress) advance(by time.Duration) { p.now += by }

// read takes a line of the process's output.
func (p *progress) read(line string) {
	_, framed, _ := strings.Cut(line, marker)
	words := strings.Fields(framed)
	if len(words) < 3 {
		return
	}
	name := words[2]
	switch words[0] + " " + words[1] {
	case "=== RUN", "=== CONT":
		p.tests[name] = &testState{last: p.now}
	case "=== PAUSE":
		p.tests[name] = &testState{paused: true}
	case "--- PASS:", "--- FAIL:", "--- SKIP:":
		delete(p.tests, name)
	default:
		return
	}
	p.last = p.now
	for ancestor, state := range p.tests {
		if strings.HasPrefix(name, ancestor+"/") {
			state.last = p.now
			state.parallel = state.parallel || words[1] == "PAUSE"
		}
	}
}

// hanging returns the innermost tests that have made no progress within a limit.
func (p *progress) hanging(limit time.Duration) []string {
	var running, hanging []string
	for _, name := range slices.Sorted(maps.Keys(p.tests)) {
		state := p.tests[name]
		if state.paused || p.hasRunningSubtest(name) {
			continue
		}
		running = append(running, name)
		if p.watched(topLevel(name)) && !state.parallel && p.now-state.last >= limit {
			hanging = append(hanging, name)
		}
	}
	if len(hanging) > 0 || p.now-p.last < limit {
		return hanging
	}
	if len(running) == 0 {
		running = []string{outsideTests}
	}
	if slices.ContainsFunc(running, func(name string) bool { return !p.watched(topLevel(name)) }) {
		return nil
	}
	return running
}

func (p *progress) hasRunningSubtest(test string) bool {
	for name, state := range p.tests {
		if !state.paused && strings.HasPrefix(name, test+"/") {
			return true
		}
	}
	return false
}

func topLevel(test string) string {
	top, _, _ := strings.Cut(test, "/")
	return top
}
