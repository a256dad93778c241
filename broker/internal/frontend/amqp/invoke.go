package amqp

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
)

// operationTimeout is how long a method waits for the cluster. AMQP has no retriable errors, so the connection is
// closed after that.
const operationTimeout = server.RetryTimeout

// invoke calls the broker with the client's permissions, and retries for up to operationTimeout.
func invoke[T, A, R any](c *conn, op *ops.Op, f func(T, context.Context, A) (R, error), arg A) (result R, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, operationTimeout)
	defer cancel()
	err = server.Retry(ctx, func() error {
		result, err = ops.Invoke(ctx, c.broker, op, f, arg)
		return err
	})
	return result, err
}

// complete is invoke for the methods of consumers and settlers. It succeeds if their queue has been deleted.
func (c *conn) complete(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(c.ctx, operationTimeout)
	defer cancel()
	if err := server.Retry(ctx, func() error { return f(ctx) }); mq.RefusalOf(err) != mq.NotFound {
		return err
	}
	return nil
}

// throttle stops reading until the client is within its quota.
func (c *conn) throttle(u api.Usage) error { return c.Pause(c.broker.Throttled(u)) }

// await blocks the reader until a counter is at most limit. Whoever lowers the counter calls Progress.
func (c *conn) await(ctx context.Context, counter *atomic.Int64, limit int64, what string) error {
	reached := func() bool { return counter.Load() <= limit }
	if reached() {
		return nil
	}
	err := c.AwaitUntil(ctx, time.After(operationTimeout), reached)
	if errors.Is(err, pushconn.ErrWaitTimedOut) {
		return internalError.errorf("timed out after %s waiting for %s", operationTimeout, what)
	}
	return err
}

func (c *conn) awaitPublishes(ctx context.Context) error {
	return c.await(ctx, &c.unstored, 0, "published messages to be stored")
}

// awaitWriter waits until the client has read all but limit bytes of the backlog.
func (c *conn) awaitWriter(limit int64) error {
	if c.backlog.Load() <= limit {
		return nil
	}
	defer c.EvictIfSlow()()
	return c.await(c.ctx, &c.backlog, limit, "the client to read")
}

// barrier waits until the connection's publishes and settlements are stored, so that the next method sees them.
// A settlement that came too late closes only its own channel.
func (c *conn) barrier() error {
	if err := c.awaitPublishes(c.ctx); err != nil {
		return err
	}
	var unflushed map[mq.Settler]*channel
	c.locked(func() { unflushed, c.unflushed = c.unflushed, nil })
	for s, ch := range unflushed {
		if err := c.complete(s.Flush); mq.RefusalOf(err) != 0 {
			ch.unsettled = err
			c.locked(func() { ch.failLater(toException(err, basicAck)) })
		} else if err != nil {
			return err
		}
	}
	return nil
}
