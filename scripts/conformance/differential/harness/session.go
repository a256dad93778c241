package harness

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Session is the client side of one run of a scenario.
type Session interface {
	// Do runs a step, and returns what the client observed. The lines must not contain anything that differs between
	// two runs against one server, such as times, addresses, generated IDs and the namespace. Shrinking removes steps
	// and options, so Do must answer any sequence of steps. It must return when the call's context ends.
	Do(call Call) []string
	// Close disconnects, and deletes what the scenario has created.
	Close()
}

// Call is a step in a run.
type Call struct {
	Step
	Context context.Context

	pace     pace
	want     []string
	compares bool // whether want is known
	// unchanged, if not nil, receives for how long Settle went on waiting after its result was complete.
	unchanged *time.Duration
}

// pace says how long a run waits for a server.
type pace struct {
	quiet    time.Duration // how long an observation must stay the same before it is recorded
	patience time.Duration // how long to wait for an expected observation
}

func (p pace) times(n time.Duration) pace { return pace{quiet: n * p.quiet, patience: n * p.patience} }

const (
	pollInterval = 20 * time.Millisecond
	stepTimeout  = 90 * time.Second
)

// Settle observes something that follows an action after a while, such as deliveries or a count. It calls observe
// repeatedly, so observe must have no effect that changes its next result.
//
// While an answer is recorded, Settle returns the observation that has stayed the same for the suite's quiet period.
// While an answer is compared, Settle returns when the observation is the expected one and has stayed so for a moment,
// or when its patience ends. A slow machine therefore causes no difference. The result must be the step's whole answer.
func (c Call) Settle(observe func() []string) []string {
	began := time.Now()
	last, since := cleaned(observe()), time.Now()
	for !c.settled(last, time.Since(began), time.Since(since)) && c.Pause(pollInterval) {
		if next := cleaned(observe()); !slices.Equal(next, last) {
			last, since = next, time.Now()
		}
	}
	if c.unchanged != nil {
		*c.unchanged = time.Since(since)
	}
	return last
}

func (c Call) settled(seen []string, waited, unchanged time.Duration) bool {
	switch {
	case !c.compares:
		return unchanged >= c.pace.quiet
	case slices.Equal(seen, c.want):
		return unchanged >= c.pace.quiet/2
	}
	return waited >= c.pace.patience
}

// Expected returns the answer that the step should give, if it is being compared. A session may use it only to decide
// how long to wait, where Settle cannot serve because observing has an effect.
func (c Call) Expected() ([]string, bool) { return c.want, c.compares }

// Quiet is how long to wait before concluding that nothing more happens.
func (c Call) Quiet() time.Duration { return c.pace.quiet }

// Patience is how long to wait for something that is expected.
func (c Call) Patience() time.Duration { return c.pace.patience }

// Pause waits. It returns false if the call's context has ended.
func (c Call) Pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-c.Context.Done():
		return false
	}
}

// cleaned returns lines that a trace file can hold. It must not change them a second time, because an answer is cleaned
// both in Settle and afterwards.
func cleaned(lines []string) []string {
	var clean []string
	for _, line := range lines {
		if strings.ContainsFunc(line, func(r rune) bool { return !strconv.IsPrint(r) || r == '\uFFFD' }) {
			line = strings.ReplaceAll(strconv.Quote(line), "\uFFFD", `\ufffd`)
		}
		clean = append(clean, strings.TrimSpace(line))
	}
	return clean
}

// do runs a step. The verbs "wait DURATION" and "within DURATION" (see timeLimit) are common to all suites.
func do(session Session, call Call) []string {
	ctx, cancel := context.WithTimeout(call.Context, stepTimeout)
	defer cancel()
	call.Context = ctx
	if call.Verb != "wait" && call.Verb != "within" {
		return cleaned(session.Do(call))
	}
	d, err := time.ParseDuration(call.Arg(0))
	if err != nil {
		return []string{err.Error()}
	}
	if call.Verb == "wait" {
		call.Pause(d + call.pace.quiet)
	}
	return nil
}

var (
	namespaceEpoch = strconv.FormatInt(time.Now().UnixMilli(), 36)
	namespaces     atomic.Int64
)

// newNamespace returns lower-case letters and digits that no other run has. All results have the same length.
func newNamespace() string { return fmt.Sprintf("n%sx%06d", namespaceEpoch, namespaces.Add(1)) }
