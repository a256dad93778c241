package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// attempts is how often a scenario is run against a real server before its result counts. The waits grow each time.
const attempts = 3

// runner runs scenarios against one server.
type runner struct {
	suite  *Suite
	server *Server
	// use is locked for reading by each scenario, and for writing by an exclusive one.
	use sync.RWMutex

	evidenceDir string       // where compare keeps the evidence of a difference; empty: nowhere
	failures    atomic.Int64 // counted only with an evidenceDir
}

var errNoPlugin = errors.New("the real server lacks a plugin")

func (r *runner) lacks(s Scenario) bool {
	return r.suite.Lacks != nil && r.server.Real && r.suite.Lacks(r.server, s)
}

// run opens a session, and calls each for the steps in turn until it returns false.
func (r *runner) run(ctx context.Context, s Scenario, namespace string, each func(i int, session Session) bool) error {
	if r.lacks(s) {
		return errNoPlugin
	}
	lock := r.use.RLocker()
	if s.Exclusive {
		lock = &r.use
	}
	lock.Lock()
	defer lock.Unlock()
	session, err := r.suite.Open(ctx, r.server, namespace)
	if err != nil {
		return fmt.Errorf("open a session: %w", err)
	}
	defer session.Close()
	for i := range s.Steps {
		if !each(i, session) {
			break
		}
	}
	return ctx.Err()
}

// record returns the scenario with the server's answers in Step.Real.
func (r *runner) record(ctx context.Context, s Scenario, p pace) (Scenario, error) {
	s = s.withSteps(s.Steps)
	err := r.run(ctx, s, newNamespace(), func(i int, session Session) bool {
		s.Steps[i].Real = do(session, Call{Step: s.Steps[i], Context: ctx, pace: p})
		return true
	})
	return s, err
}

// Difference is the first step of a scenario whose answer is not the expected one.
type Difference struct {
	// Steps are the steps up to and including that step.
	Steps []Step
	// Want is the expected answer, and Got is the one that was given.
	Want, Got []string

	overrun  string // see timeLimit
	evidence string // see keepEvidence
}

// Step returns the step that differs.
func (d Difference) Step() Step { return d.Steps[len(d.Steps)-1] }

func (d Difference) String() string {
	text := fmt.Sprintf("step %d: %s\n%s%s", len(d.Steps), d.Step(), marked("want", d.Want), marked("got ", d.Got))
	if d.overrun != "" {
		text += "  " + d.overrun + "\n"
	}
	return text + d.evidence
}

// compare returns the first difference from the scenario's answers, or nil.
func (r *runner) compare(ctx context.Context, s Scenario, p pace) (*Difference, error) {
	var found *Difference
	var limit timeLimit
	namespace := newNamespace()
	err := r.run(ctx, s, namespace, func(i int, session Session) bool {
		want := s.Steps[i].expected()
		if r.server.Real {
			want = s.Steps[i].Real
		}
		var unchanged time.Duration
		got := do(session, Call{Step: s.Steps[i], Context: ctx, pace: p, want: want, compares: true, unchanged: &unchanged})
		limit.note(s.Steps[i], i+1, time.Now().Add(-unchanged))
		if !slices.Equal(got, want) {
			found = &Difference{Steps: s.Steps[:i+1], Want: want, Got: got, overrun: limit.overrun}
		}
		if found != nil && (found.overrun == "" || s.Exclusive) { // Otherwise a second attempt follows.
			found.evidence = r.keepEvidence(ctx, s, namespace, *found)
		}
		return found == nil
	})
	return found, err
}

// reproduce checks that a real server can give the answers of a golden trace. That server is not under test, so
// reproduce tries again after a difference, and reports each one to note.
func (r *runner) reproduce(ctx context.Context, s Scenario, note func(...any)) error {
	var err error
	for attempt := range attempts {
		var found *Difference
		found, err = r.compare(ctx, s, r.suite.pace(attempt))
		if err == nil && found == nil {
			return nil
		}
		if err == nil {
			err = fmt.Errorf("%v", found)
		}
		note(fmt.Sprintf("attempt %d: %v", attempt+1, err))
	}
	return err
}

// recordStable records a scenario, and confirms that a second run gives the same answers.
func (r *runner) recordStable(ctx context.Context, s Scenario) (Scenario, error) {
	var found *Difference
	for attempt := 1; attempt < attempts; attempt++ {
		recorded, err := r.record(ctx, s, r.suite.pace(attempt))
		if err != nil {
			return s, err
		}
		found, err = r.compare(ctx, recorded, r.suite.pace(0))
		if err != nil || found == nil {
			return recorded, err
		}
	}
	return s, fmt.Errorf("two runs against the same server differ at %v", found)
}

// inParallel calls do for 0 to n-1, with up to limit calls at a time.
func inParallel(n, limit int, do func(i int)) {
	slots := make(chan struct{}, limit)
	var running sync.WaitGroup
	for i := range n {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			do(i)
		})
	}
	running.Wait()
}
