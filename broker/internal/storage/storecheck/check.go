// Package storecheck tries each operation that brokers need on an object store, and explains the failures. It writes
// only under a random prefix of its own, so it can run beside a cluster.
package storecheck

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// Outcome is the result of one step.
type Outcome string

// Only Failed makes a store unfit.
const (
	Passed  Outcome = "ok"
	Warned  Outcome = "warning"
	Failed  Outcome = "failed"
	Skipped Outcome = "skipped"
)

// Result describes one step. Cause is set if the step has failed, and Permissions if the cause is a refusal.
type Result struct {
	Operation   string
	Outcome     Outcome
	Cause       Cause
	Permissions []string
	// Advice says what to do about a failure. Detail is the error, the warning, or the reason for skipping.
	Advice, Detail string
}

// Report has the steps in their order.
type Report struct {
	// Prefix begins the names of the scratch objects, and Left lists those that may still exist.
	Prefix  string
	Results []Result
	Left    []string
}

// remark is the error of a step that has neither passed nor failed.
type remark struct {
	outcome Outcome
	text    string
}

func (r *remark) Error() string { return r.text }

// check is one run. Its steps run one after the other.
type check struct {
	store   objectstore.Store
	timeout time.Duration
	prefix  string
	// stored has the objects whose writes have succeeded, and dirty those that a write may have created.
	stored, dirty map[string]bool
	// stale is a version that the replaced object no longer has.
	stale objectstore.Version
}

// Run gives each step a timeout. It goes on after a failure, unless the store is unreachable from the start or ctx
// ends. It deletes its objects in any case.
func Run(ctx context.Context, store objectstore.Store, timeout time.Duration) Report {
	c := &check{store: store, timeout: timeout, prefix: "check-" + rand.Text() + "/",
		stored: map[string]bool{}, dirty: map[string]bool{}}
	report := Report{Prefix: c.prefix}
	unreachable := false
	for i, s := range steps {
		result := Result{Operation: s.name, Outcome: Skipped}
		switch {
		case unreachable:
			result.Detail = "the store is unreachable"
		case ctx.Err() != nil:
			result.Detail = "interrupted"
		default:
			result = c.try(ctx, s)
			unreachable = i == 0 && result.Cause == Unreachable
		}
		report.Results = append(report.Results, result)
	}
	report.Left = c.cleanUp(context.WithoutCancel(ctx))
	return report
}

func (c *check) try(ctx context.Context, s step) Result {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	err := s.run(c, ctx)
	if err == nil {
		return Result{Operation: s.name, Outcome: Passed}
	}
	if r, ok := errors.AsType[*remark](err); ok {
		return Result{Operation: s.name, Outcome: r.outcome, Detail: r.text}
	}
	cause := causeOf(err)
	result := Result{Operation: s.name, Outcome: Failed, Cause: cause, Advice: advice[cause], Detail: err.Error()}
	if cause == Denied || cause == KeyRefused {
		result.Permissions = c.permissions(s.op)
	}
	return result
}

func (c *check) permissions(op objectstore.Operation) []string {
	if p, ok := c.store.(objectstore.Permissioner); ok {
		return p.Permissions(op)
	}
	return nil
}

// write runs a write of a scratch object, and records what it may have left.
func (c *check) write(object string, send func(name string) error) error {
	err := send(c.prefix + object)
	if err == nil {
		c.stored[object] = true
	}
	if err == nil || !causeOf(err).isRefusal() {
		c.dirty[object] = true
	}
	return err
}

func (c *check) cleanUp(ctx context.Context) (left []string) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	for _, object := range objects {
		if !c.dirty[object] {
			continue
		}
		if err := c.store.Delete(ctx, c.prefix+object); err != nil {
			left = append(left, c.prefix+object)
		}
	}
	return left
}
