package pushconn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// ErrWaitTimedOut is the result of an AwaitUntil whose timer has fired.
var ErrWaitTimedOut = errors.New("the wait timed out")

// LimitError says that a connection holds too much input. Its value is the limit in bytes.
type LimitError int64

func (e LimitError) Error() string {
	return fmt.Sprintf("the connection's uncommitted and incomplete messages exceed %d bytes", int64(e))
}

// Hold waits until n more bytes of the client's input may be in memory. It fails with a LimitError, or with
// server.ErrNoMemory.
func (c *Conn) Hold(n int64) error {
	if n <= c.spare {
		c.spare -= n
		return nil
	}
	if !c.onShare {
		c.onShare = c.memory.UseShareOf(c.Principal())
	}
	if limit, ok := c.memory.Fits(n); !ok {
		return LimitError(limit)
	}
	return c.memory.Hold(c.ctx, n, c.ReportBlocked)
}

// Held is the sum of Hold that is not released.
func (c *Conn) Held() int64 { return c.memory.Held() }

// Release undoes Hold. It does nothing after End, which releases everything.
func (c *Conn) Release(n int64) {
	if c.expecting {
		c.spare += n
		return
	}
	c.memory.Release(min(n, c.memory.Held()))
}

// expectedBytes has room for a message of the default maximum size, and for a frame.
const expectedBytes = 1<<20 + 256<<10

// Expect precedes the parts of a large message whose size the client has not announced. On a limited server, it holds
// the memory for the following calls of Hold at once. Otherwise many such messages could fill the budget with their
// first parts, and wait for one another.
func (c *Conn) Expect() error {
	if c.expecting || !c.server.Limited() || c.Principal() == (api.Principal{}) || c.Held() > expectedBytes {
		return nil
	}
	err := c.Hold(expectedBytes)
	if err == nil {
		c.expecting, c.spare = true, expectedBytes
	}
	return err
}

// Arrived releases what Hold has not used of Expect.
func (c *Conn) Arrived() {
	if c.expecting {
		spare := c.spare
		c.expecting, c.spare = false, 0
		c.Release(spare)
	}
}

// ReportBlocked records why the client's input has to wait, or with an empty reason the end of one such wait. Hold
// calls it by itself. Any goroutine may call it.
func (c *Conn) ReportBlocked(reason string) {
	c.blocking.Lock()
	defer c.blocking.Unlock()
	was := c.Blocked()
	if reason != "" {
		c.waits.Add(1)
	} else {
		c.waits.Add(-1)
	}
	if c.Blocked() != was && c.opts.OnBlocked != nil {
		c.opts.OnBlocked(reason)
	}
}

// Blocked reports whether any wait of ReportBlocked has yet to end. Any goroutine may call it.
func (c *Conn) Blocked() bool { return c.waits.Load() > 0 }

// EvictIfSlow disconnects a client that holds memory that others need, and keeps the reader waiting until done.
func (c *Conn) EvictIfSlow() (done func()) { return c.memory.EvictIfSlow(c.client.Conn) }

// Pause waits for d, which is usually the time until the client is within its quota. It fails if the connection ends
// meanwhile. Any goroutine may call it.
func (c *Conn) Pause(d time.Duration) error {
	if !server.Pause(c.ctx, d) {
		return context.Cause(c.ctx)
	}
	return nil
}

// Await blocks the reader until a condition holds or ctx ends. Whoever makes the condition true calls Progress.
func (c *Conn) Await(ctx context.Context, condition func() bool) error {
	return c.AwaitUntil(ctx, nil, condition)
}

// AwaitUntil is Await that also fails, with ErrWaitTimedOut, when a timer fires.
func (c *Conn) AwaitUntil(ctx context.Context, timer <-chan time.Time, condition func() bool) error {
	for !condition() {
		select {
		case <-c.progress:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timer:
			return ErrWaitTimedOut
		}
	}
	return nil
}

// Progress makes Await check its condition again. Any goroutine may call it, and it never blocks.
func (c *Conn) Progress() { signal(c.progress) }
