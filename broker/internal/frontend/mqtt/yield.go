package mqtt

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// A connection that yields its session still handles the packets that have arrived, because the client may have sent
// them just before it reconnected. It ends when yieldReads reads in a row have waited for yieldStep in vain, or after
// yieldTimeout. One such read is not enough, because a pause of the broker can make it time out with data waiting.
const (
	yieldStep    = 5 * time.Millisecond
	yieldReads   = 4
	yieldTimeout = 5 * time.Second
	// yieldBytes is how much it reads without throttling. The quota is still charged, so the successor waits instead.
	yieldBytes = 1 << 20
)

// yield implements mqtt.ConnectRequest.Yield.
func (c *conn) yield() {
	if c.ctx.Err() != nil {
		return
	}
	if again := c.yielding.Swap(true); again { // a second interruption would use up one of the yieldReads
		return
	}
	c.Progress()
	c.Interrupt()
	timeout := time.AfterFunc(yieldTimeout, func() { c.Abort(mqtt.ErrTakenOver) })
	context.AfterFunc(c.ctx, func() { timeout.Stop() })
}

// readRest is read for a connection that yields.
func (c *conn) readRest(b []byte) (int, error) {
	for range yieldReads {
		_ = c.nc.SetReadDeadline(time.Now().Add(yieldStep))
		n, err := c.stream.Read(b)
		c.in.rest += n
		if n > 0 {
			return n, nil
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	return 0, mqtt.ErrTakenOver
}

// throttlePublisher pauses the reader for the client's produce quota, unless the connection yields.
func (c *conn) throttlePublisher() error {
	delay := c.broker.Throttled(api.UsesProduce)
	if delay > 0 {
		paused, cancel := context.WithTimeout(c.ctx, delay)
		defer cancel()
		_ = c.await(paused, func() bool { return c.yielding.Load() && c.in.rest < yieldBytes })
		return context.Cause(c.ctx)
	}
	return nil
}
