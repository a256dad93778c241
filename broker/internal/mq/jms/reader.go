package jms

import (
	"context"
	"errors"
	"os"
	"time"
)

// Read reads from the client, once the client has read enough of its replies. It also runs the tasks of Later.
func (c *Conn) Read(b []byte) (int, error) {
	if err := c.awaitWriter(); err != nil {
		return 0, err
	}
	for waited := time.Duration(0); ; {
		if err := c.runTasks(); err != nil {
			return 0, err
		}
		began, deadline := time.Now(), c.loginBy
		if deadline.IsZero() && c.silence > 0 {
			deadline = began.Add(c.silence - waited)
		}
		n, err := c.readBy(b, deadline)
		switch {
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return n, err
		case n > 0:
			return n, nil
		case !deadline.IsZero() && !time.Now().Before(deadline):
			return 0, err
		}
		waited += time.Since(began)
	}
}

func (c *Conn) readBy(b []byte, deadline time.Time) (int, error) {
	_ = c.stream.SetReadDeadline(deadline)
	if c.interrupted.Load() { // the new deadline may have replaced the one that interrupt set
		return 0, os.ErrDeadlineExceeded
	}
	defer c.memory.EvictIfSlow(c.nc)()
	return c.stream.Read(b)
}

func (c *Conn) interrupt() {
	c.interrupted.Store(true)
	_ = c.stream.SetReadDeadline(time.Unix(1, 0))
}

// Later has the reader run a task inside Read. An error aborts the connection.
func (c *Conn) Later(task func() error) {
	c.locked(func() { c.tasks = append(c.tasks, task) })
	c.interrupt()
}

func (c *Conn) runTasks() error {
	var tasks []func() error
	if c.interrupted.Swap(false) {
		c.locked(func() { tasks, c.tasks = c.tasks, nil })
	}
	for i := 0; i < len(tasks) && c.ctx.Err() == nil; i++ {
		if err := tasks[i](); err != nil {
			c.cancel(err)
		}
	}
	return context.Cause(c.ctx)
}

func (c *Conn) awaitWriter() error {
	if c.backlog() <= backlogMax {
		return nil
	}
	defer c.memory.EvictIfSlow(c.nc)()
	for c.backlog() > backlogMax {
		select {
		case <-c.progress:
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		}
	}
	return nil
}

// Hold waits until n more bytes of the client's input may be in memory.
func (c *Conn) Hold(n int) error {
	if session := c.session.Load(); session != nil {
		c.memory.UseShareOf(session.Principal)
	}
	if limit, ok := c.memory.Fits(int64(n)); !ok {
		return Errorf(LimitExceeded, "the connection's uncommitted and incomplete messages exceed %d bytes", limit)
	}
	return c.memory.Hold(c.ctx, int64(n), c.setBlocked)
}

// Release undoes Hold. Only the reader may call it. Close releases everything.
func (c *Conn) Release(n int) { c.memory.Release(min(int64(n), c.memory.Held())) }

func (c *Conn) setBlocked(reason string) { c.blocked.Store(reason != "") }
