package matrix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

// notYet says that something which the cluster does in the background has not finished. To ask again is no retry.
type notYet struct{ error }

// polled turns a wrong answer into notYet, for a value that is known to lag.
func polled(err error) error {
	if _, wrong := errors.AsType[permanent](err); wrong {
		return notYet{err}
	}
	return err
}

// eventually repeats f after a retriable error or notYet, until the patience is used up. One attempt may take all of
// the patience, so a new attempt cannot hide a request without an answer, or a consumer that gets no message.
func eventually(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, *giveUpAfter)
	defer cancel()
	for {
		err := f(ctx)
		_, waiting := errors.AsType[notYet](err)
		if !waiting && !retriable(err) {
			return err
		}
		if measure.Pause(ctx, retryPause) != nil {
			return fmt.Errorf("no success within %v: %w", *giveUpAfter, err)
		}
		if !waiting {
			noteRetry(ctx, err)
		}
	}
}

// attempts is eventually for the clients of an endpoint. While a broker is frozen, it abandons an attempt after
// attemptTimeout, because a client that has connected to that broker gets no error.
func (e endpoint) attempts(ctx context.Context, f func(context.Context) error) error {
	if !e.besideFrozen {
		return eventually(ctx, f)
	}
	return eventually(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		err := f(ctx)
		return interrupted(ctx, err)
	})
}

// interrupted marks the error of a client that the end of ctx has closed as retriable, unless it is a wrong answer.
func interrupted(ctx context.Context, err error) error {
	if _, wrong := errors.AsType[permanent](err); err == nil || wrong || ctx.Err() == nil {
		return err
	}
	return transient{err}
}

// retryLog counts retries by their step and error.
type retryLog struct {
	mu     sync.Mutex
	counts map[string]int
}

var retries retryLog

// TestMain prints the retries. The go command shows them in a passing run only with -v or without a list of packages.
func TestMain(m *testing.M) {
	m.Run()
	retries.print(os.Stdout)
}

// stepKey is the context key of a loggedStep.
type stepKey struct{}

type loggedStep struct {
	log  *retryLog
	name string
}

// step returns a context whose retries are counted under a name.
func (l *retryLog) step(ctx context.Context, name ...string) context.Context {
	return context.WithValue(ctx, stepKey{}, loggedStep{l, strings.Join(name, ": ")})
}

// attemptDetails matches what differs between two attempts that fail in the same way.
var attemptDetails = regexp.MustCompile(`127\.0\.0\.1:\d+|RequestID: [^,]*`)

// noteRetry needs a context from retryLog.step.
func noteRetry(ctx context.Context, err error) {
	step := ctx.Value(stepKey{}).(loggedStep)
	text, _, _ := strings.Cut(attemptDetails.ReplaceAllString(err.Error(), "#"), "\n")
	step.log.mu.Lock()
	defer step.log.mu.Unlock()
	if step.log.counts == nil {
		step.log.counts = map[string]int{}
	}
	step.log.counts[fmt.Sprintf("%s: %.250s", step.name, text)]++
}

func (l *retryLog) print(out io.Writer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	total := 0
	for _, line := range slices.Sorted(maps.Keys(l.counts)) {
		fmt.Fprintf(out, "retried %3d x %s\n", l.counts[line], line)
		total += l.counts[line]
	}
	fmt.Fprintln(out, "retries:", total)
}
