package pushconn

import (
	"context"
	"errors"
	"os"
	"time"
)

// ErrInterrupted is the result of a ReadOnce that was interrupted. The reader calls RunTasks, and then reads again.
var ErrInterrupted = errors.New("the read was interrupted")

const (
	// lateWake is the delay of a timeout from which the broker counts as having been paused.
	lateWake = 10 * time.Millisecond
	// lastChance is how long the broker goes on reading after such a timeout.
	lastChance = time.Second
)

// LiftDeadline removes the deadline for the login. From then on, only the limit on silence applies.
func (c *Conn) LiftDeadline() { c.deadline = time.Time{} }

// SetSilence makes reads fail with os.ErrDeadlineExceeded if the client sends nothing for d. With 0 there is no limit.
func (c *Conn) SetSilence(d time.Duration) { c.silence.Store(int64(d)) }

// Silence returns the limit that SetSilence has set. Any goroutine may call it.
func (c *Conn) Silence() time.Duration { return time.Duration(c.silence.Load()) }

// ReadFor lets ReadOnce go on for d after End, so that the protocol can wait for the client's last frame.
func (c *Conn) ReadFor(d time.Duration) { c.deadline, c.closing = time.Now().Add(d), true }

// Read reads from the client, and runs the tasks of Later while it waits. A protocol whose tasks must not run in the
// middle of a frame uses ReadOnce.
func (c *Conn) Read(b []byte) (int, error) {
	for {
		if err := c.RunTasks(); err != nil {
			c.cancel(err)
		}
		if c.ctx.Err() != nil {
			return 0, context.Cause(c.ctx)
		}
		if n, err := c.ReadOnce(b); !errors.Is(err, ErrInterrupted) {
			return n, err
		}
	}
}

// ReadOnce reads from the client. From an interruption until RunTasks, it returns ErrInterrupted.
func (c *Conn) ReadOnce(b []byte) (int, error) {
	began, deadline := time.Now(), c.deadline
	if deadline.IsZero() && c.Silence() > 0 {
		deadline = began.Add(c.Silence() - c.waited)
	}
	n, err := c.readBy(b, deadline)
	if n > 0 {
		c.waited, c.extended = 0, false
	}
	switch {
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return n, err
	case n > 0:
		return n, nil
	case c.missedSilence(deadline):
		c.waited, c.extended = c.Silence()-lastChance, true
		return 0, ErrInterrupted
	case !deadline.IsZero() && !time.Now().Before(deadline):
		return 0, err
	}
	c.waited += time.Since(began)
	return 0, ErrInterrupted
}

// missedSilence reports whether the broker was not running when the limit on silence passed. A read then times out even
// if the client's heartbeats are waiting in the socket, so the client gets lastChance, once.
func (c *Conn) missedSilence(deadline time.Time) bool {
	bySilence := c.deadline.IsZero() && c.Silence() > 0
	return bySilence && !c.extended && time.Since(deadline) > lateWake
}

func (c *Conn) readBy(b []byte, deadline time.Time) (int, error) {
	_ = c.opts.Stream.SetReadDeadline(deadline) // on a closed connection the read fails too
	if c.interrupted.Load() && !c.closing {     // the new deadline may have replaced the one that Interrupt set
		return 0, os.ErrDeadlineExceeded
	}
	defer c.EvictIfSlow()()
	c.listening.Store(true)
	defer c.listening.Store(false)
	return c.opts.Stream.Read(b)
}

// Handling reports whether the reader is busy with the client's input. Any goroutine may call it.
func (c *Conn) Handling() bool { return !c.listening.Load() }

// Interrupt ends the current or next ReadOnce. Any goroutine may call it.
func (c *Conn) Interrupt() {
	c.interrupted.Store(true)
	_ = c.opts.Stream.SetReadDeadline(time.Unix(1, 0)) // a closed connection has no read to end
}

// Later has the reader run a task, after all earlier ones. An error of the task ends the connection. Tasks that are
// left at the end never run. Any goroutine may call Later, also while it holds a lock of the protocol.
func (c *Conn) Later(task func() error) {
	if c.ctx.Err() != nil {
		return
	}
	c.mu.Lock()
	c.tasks = append(c.tasks, task)
	c.mu.Unlock()
	c.Interrupt()
}

// RunTasks runs the tasks of Later. It returns the error of the first one that fails, or the cause of an Abort. It
// takes no lock unless the connection was interrupted, so the reader can call it before every frame.
func (c *Conn) RunTasks() error {
	if !c.interrupted.Load() {
		return nil
	}
	c.interrupted.Store(false)
	for _, task := range c.takeTasks() {
		if c.ctx.Err() != nil {
			break
		}
		if err := task(); err != nil {
			return err
		}
	}
	return context.Cause(c.ctx)
}

func (c *Conn) takeTasks() []func() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	tasks := c.tasks
	c.tasks = nil
	return tasks
}
