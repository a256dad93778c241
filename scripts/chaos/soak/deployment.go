package main

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

// deploymentOverlap is how long an instance runs beside its successor. A group's members learn of each other in it.
const deploymentOverlap = 5 * time.Second

// deployment is a part of a workload that a rolling deployment replaces.
type deployment struct {
	start func() (stop func(), err error)
	stop  func() // of the current instance
}

// deploy starts the first instance. An instance must also end with the workload.
func (w *workload) deploy(start func() (stop func(), err error)) error {
	stop, err := start()
	if err == nil {
		w.deployments = append(w.deployments, &deployment{start, stop})
	}
	return err
}

// redeploy starts the successor of each instance, and then stops the instance.
func (w *workload) redeploy() error {
	for _, d := range w.deployments {
		stop, err := d.start()
		if err != nil {
			return err
		}
		if err := measure.Pause(w.ctx, deploymentOverlap); err != nil {
			return err
		}
		d.stop()
		d.stop = stop
	}
	return nil
}

// instance is like loop, but can be stopped. It calls leave after the last step, and stop waits for that.
func (w *workload) instance(pause time.Duration, step func(running context.Context) error, leave func()) (stop func()) {
	running, cancel := context.WithCancel(w.ctx)
	left := make(chan struct{})
	w.wg.Go(func() {
		defer close(left)
		defer leave()
		for measure.Pause(running, pause) == nil {
			w.note(step(running))
		}
	})
	return func() {
		cancel()
		select {
		case <-left:
		case <-time.After(patience):
			w.violation("an instance did not stop")
		}
	}
}
