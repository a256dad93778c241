package amqp

// messageOverhead is the memory of an empty message.
const messageOverhead = 320

// hold waits until n more bytes may be in memory.
func (c *conn) hold(n int64) error {
	if limit, ok := c.memory.Fits(n); !ok {
		return preconditionFailed.errorf("the connection's uncommitted and incomplete messages exceed %d bytes", limit)
	}
	return c.memory.Hold(c.ctx, n, c.setBlocked)
}

func (c *conn) release(n int64) { c.memory.Release(n) }

func (c *conn) evictIfSlow() (done func()) { return c.memory.EvictIfSlow(c.nc) }

// setBlocked tells the client why the broker has stopped reading, or with an empty reason that it has resumed.
func (c *conn) setBlocked(reason string) {
	switch blocked := reason != ""; {
	case c.blocked.Swap(blocked) == blocked || !c.wantsBlocked:
	case blocked:
		c.send(newMethod(0, connectionBlocked).text(reason))
	default:
		c.send(newMethod(0, connectionUnblocked))
	}
}
