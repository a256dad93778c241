package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

// workloads holds the setup function of each workload by name.
var workloads = map[string]func(context.Context, *workload) error{}

// register adds a workload. Call it from the init function of the workload's file.
func register(name string, setup func(context.Context, *workload) error) { workloads[name] = setup }

// workload is the clients of one feature. Its setup function creates topics, starts clients with send and loop, and
// declares the checks:
//
//   - ledger checks messages for loss, duplicates and order.
//   - counter declares something that must happen again after every step.
//   - atEnd declares a condition that must come true after the last step.
//   - violation fails the run at once.
//
// Pass the errors of clients to note. Checks must hold however slow the machine is.
type workload struct {
	*cluster
	name      string
	seed      uint64
	coldStart coldStartHooks
	verify    func(context.Context) error // runs once, after all goroutines have ended

	ctx      context.Context // ends when the atEnd conditions hold, or when the run fails
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	draining atomic.Bool  // the last step is over
	senders  atomic.Int32 // running goroutines of send, and calls of sendOnce

	counters     []*counter
	conditions   []func(context.Context) error
	clientErrors errorTally
	readers      []*reader
	deployments  []*deployment
	incidents    incidentLog // empty unless this is the ordinary run
}

// coldStartHooks are called one after the other by the cold-start step.
type coldStartHooks struct {
	beforeSnapshot, afterSnapshot func(context.Context) error // retried until they succeed
	whileAlone                    func(broker int)            // must not block
}

type counter struct {
	atomic.Int64
	name        string
	longestWait time.Duration
	waits       *waits // nil unless the run is timed
}

// Add counts progress.
func (c *counter) Add(n int64) int64 {
	c.waits.advanced(time.Now())
	return c.Int64.Add(n)
}

func newWorkload(ctx context.Context, name string, c *cluster, seed uint64) *workload {
	nothing := func(context.Context) error { return nil }
	w := &workload{cluster: c, name: name, seed: seed, verify: nothing,
		coldStart: coldStartHooks{nothing, nothing, func(int) {}}}
	w.ctx, w.cancel = context.WithCancel(ctx)
	return w
}

func (w *workload) counter(name string) *counter {
	c := &counter{name: name}
	if w.timed() {
		c.waits = &waits{}
	}
	w.counters = append(w.counters, c)
	return c
}

func (w *workload) atEnd(condition func(context.Context) error) {
	w.conditions = append(w.conditions, condition)
}

func (w *workload) violation(format string, args ...any) {
	err := fmt.Errorf("%s: %s", w.name, fmt.Sprintf(format, args...))
	if w.enduring || w.ordinary || w.undisturbed.Load() {
		w.firstViolation.CompareAndSwap(nil, new(fmt.Errorf("at %s: %w", time.Now().Format(time.TimeOnly), err)))
		return
	}
	w.fail(err)
}

// send calls f with n = 0, 1, 2, ... in a new goroutine until the last step is over. The pause limits the rate.
func (w *workload) send(pause time.Duration, f func(n int) error) {
	if w.timed() {
		pause = max(pause, sickPause)
	}
	w.senders.Add(1)
	w.wg.Go(func() {
		defer w.senders.Add(-1)
		for n := 0; measure.Pause(w.ctx, w.paced(pause)) == nil && !w.draining.Load(); n++ {
			w.note(f(n))
		}
	})
}

// sendOnce calls f unless the last step is over. The final checks wait for it.
func (w *workload) sendOnce(f func() error) error {
	w.senders.Add(1)
	defer w.senders.Add(-1)
	if w.draining.Load() {
		return nil
	}
	return f()
}

// once calls f in a new goroutine. The final checks wait for it.
func (w *workload) once(f func() error) {
	w.senders.Add(1)
	w.wg.Go(func() {
		defer w.senders.Add(-1)
		w.note(f())
	})
}

// loop is like send, but goes on until the workload ends.
func (w *workload) loop(pause time.Duration, f func(n int) error) {
	w.wg.Go(func() {
		for n := 0; measure.Pause(w.ctx, w.paced(pause)) == nil; n++ {
			w.note(f(n))
		}
	})
}

func (w *workload) paced(pause time.Duration) time.Duration {
	if w.enduring {
		return pause * enduranceSlowdown
	}
	return pause
}

// retry calls f until it succeeds. It returns an error only if the workload has ended.
func (w *workload) retry(f func(context.Context) error) error {
	for {
		err := attempt(w.ctx, f)
		if w.note(err); err == nil || measure.Pause(w.ctx, retryPause) != nil {
			return err
		}
	}
}

// cleanup calls f when the workload ends.
func (w *workload) cleanup(f func()) {
	w.wg.Go(func() {
		<-w.ctx.Done()
		f()
	})
}

// awaitProgress waits until every counter has advanced.
func (w *workload) awaitProgress(ctx context.Context) error {
	began, before := time.Now(), map[*counter]int64{}
	for _, c := range w.counters {
		before[c] = c.Load()
	}
	return eventually(ctx, func(context.Context) (err error) {
		for _, c := range w.counters {
			if c.Load() == before[c] {
				c.longestWait = max(c.longestWait, time.Since(began))
				err = errors.Join(err, fmt.Errorf("no progress of %q", c.name))
			}
		}
		return err
	})
}

// finish stops the senders, waits for the atEnd conditions, and stops the other clients.
func (w *workload) finish(ctx context.Context) error {
	w.draining.Store(true)
	sent := func(context.Context) error {
		if w.senders.Load() > 0 {
			return errors.New("a sender still waits for an acknowledgement")
		}
		return nil
	}
	for _, condition := range append([]func(context.Context) error{sent}, w.conditions...) {
		if err := eventually(ctx, condition); err != nil {
			return err
		}
	}
	if err := w.stopClients(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return w.verify(ctx)
}

// stopClients ends the workload, and waits for its goroutines.
func (w *workload) stopClients(ctx context.Context) error {
	w.cancel()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	stopped := make(chan struct{})
	go func() {
		w.wg.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
		return nil
	case <-ctx.Done():
		return errors.New("the clients did not stop")
	}
}
