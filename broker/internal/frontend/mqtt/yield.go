package mqtt

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// A connection that yields its session still handles the packets that have arrived, because the client may have sent
// them just before it reconnected. It ends when its reads have waited for yieldWait in total, or after yieldTimeout.
// One read counts for at most yieldStep, so that a pause of the broker is not mistaken for an empty socket.
const (
	yieldStep    = 5 * time.Millisecond
	yieldWait    = 4 * yieldStep
	yieldTimeout = 5 * time.Second
)

// yield implements mqtt.ConnectRequest.Yield.
func (c *conn) yield() {
	if c.ctx.Err() != nil {
		return
	}
	c.yielding.Store(true)
	_ = c.nc.SetReadDeadline(time.Now().Add(yieldStep))
	timeout := time.AfterFunc(yieldTimeout, func() { c.abort(mqtt.ErrTakenOver) })
	context.AfterFunc(c.ctx, func() { timeout.Stop() })
}

// readRest is read for a connection that yields.
func (c *conn) readRest(b []byte) (int, error) {
	for c.in.waited < yieldWait {
		began := time.Now()
		_ = c.nc.SetReadDeadline(began.Add(yieldStep))
		n, err := c.stream.Read(b)
		c.in.waited += min(time.Since(began), yieldStep)
		if n > 0 {
			return n, nil
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	return 0, mqtt.ErrTakenOver
}
