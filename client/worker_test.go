package client_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

// TestWorkersDoNotWaitForSettlements: a worker gets its next message while the cluster hears of the one before, but no
// more than that; and what several workers have done travels together.
func TestWorkersDoNotWaitForSettlements(t *testing.T) {
	synctest.Test(t, testWorkersDoNotWaitForSettlements)
}

func testWorkersDoNotWaitForSettlements(t *testing.T) {
	f, c := connect(t, 1, 1)
	ctx, stop := context.WithCancel(testContext(t))
	defer stop()
	const workers = 4
	done := make(chan struct{}, 10*workers)
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			err := c.Queue("t").Work(ctx, func(context.Context, *client.Message) error {
				select {
				case done <- struct{}{}:
				case <-ctx.Done():
				}
				return nil
			}, client.WithConcurrency(1))
			if err != nil {
				t.Error(err)
			}
		})
	}
	await := func(n int) {
		for i := range n {
			select {
			case <-done:
			case <-ctx.Done():
				t.Fatalf("%d of %d messages were given out", i, n)
			}
		}
	}
	await(2 * workers)
	close(f.Jobs.Hold)
	await(8 * workers)
	open, settles := f.Jobs.Seen() // before the workers stop: each gives back by a call of its own what it has not begun
	stop()
	all.Wait()
	if open > 2*workers || settles > 1 {
		t.Errorf("%d messages were open at the same time, and %d calls on their way", open, settles)
	}
}

// TestLockThatCannotBeExtended: the handler is told. Its extensions count only while the lock lasts, as they may arrive
// after a release.
func TestLockThatCannotBeExtended(t *testing.T) { synctest.Test(t, testLockThatCannotBeExtended) }

func testLockThatCannotBeExtended(t *testing.T) {
	f, c := connect(t, 1, 1)
	ctx, stop := context.WithCancel(testContext(t))
	defer stop()
	var cause error
	err := c.Queue("t").Work(ctx, func(job context.Context, _ *client.Message) error {
		<-job.Done()
		cause = context.Cause(job)
		stop()
		close(f.Jobs.Hold)
		return nil
	}, client.WithConcurrency(1), client.WithLock(time.Second))
	if err != nil || !errors.Is(cause, client.CodeLockLost) {
		t.Errorf("Work: %v; the handler's context: %v", err, cause)
	}
	for _, s := range f.Jobs.Extensions() {
		if !s.GetStrict() {
			t.Errorf("an extension is not strict: %v", s)
		}
	}
}

func TestWorkAcceptsOnlyFinishedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 1)
		close(f.Jobs.Hold)
		ctx, stop := context.WithCancel(testContext(t))
		defer stop()
		calls := 0
		handle := func(job context.Context, _ *client.Message) error {
			calls++
			switch calls {
			case 1:
				return errHandler
			case 2:
				panic(errHandler)
			case 3:
				return nil
			}
			stop()
			<-job.Done()
			return job.Err()
		}
		err := c.Queue("t").Work(ctx, client.Chain(handle, client.Recover()), client.WithConcurrency(1))
		if err != nil || calls != 4 || f.Jobs.Accepted() != 1 {
			t.Errorf("%d of %d messages are accepted: %v", f.Jobs.Accepted(), calls, err)
		}
	})
}
