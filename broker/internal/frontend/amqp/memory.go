package amqp

import (
	"errors"

	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
)

// messageOverhead is the memory of an empty message.
const messageOverhead = 320

// hold waits until n more bytes may be in memory.
func (c *conn) hold(n int64) error {
	err := c.Hold(n)
	if limit, ok := errors.AsType[pushconn.LimitError](err); ok {
		return preconditionFailed.errorf("%v", limit)
	}
	return err
}

// holdFrame charges a large frame while it arrives. The frames of a body are part of their message's charge.
func (c *conn) holdFrame(size int) error {
	if c.Held() >= int64(size) || c.registered == nil || c.ctx.Err() != nil {
		return nil
	}
	err := c.hold(int64(size))
	if err == nil {
		c.frameHeld = int64(size)
	}
	return err
}

func (c *conn) releaseFrame() {
	if c.frameHeld > 0 {
		c.Release(c.frameHeld)
		c.frameHeld = 0
	}
}

// tellBlocked tells the client why its messages have to wait, or with an empty reason that none waits any more.
func (c *conn) tellBlocked(reason string) {
	switch {
	case !c.wantsBlocked:
	case reason != "":
		c.send(newMethod(0, connectionBlocked).text(reason))
	default:
		c.send(newMethod(0, connectionUnblocked))
	}
}
