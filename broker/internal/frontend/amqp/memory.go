package amqp

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend"
)

const (
	// heldMax limits a connection's partly received messages and open transactions, in bytes.
	heldMax = 128 << 20
	// messageOverhead is the memory of an empty message.
	messageOverhead = 320
)

// memory accounts for the messages that a connection has begun to receive and has not yet published.
type memory struct {
	held     int64
	reserved int64         // the part of held that is charged to the broker's request budget
	waited   time.Duration // for the client, since memory was last returned to the budget
}

// charge returns what to reserve for held bytes. Small messages bypass the budget.
func (s *server) charge(held int64) int64 {
	free := int64(frameMax)
	if s.Limited() {
		free = frontend.SmallRequest
	}
	return s.Memory.Clamp(max(held-free, 0))
}

// hold waits until n more bytes may be in memory.
func (c *conn) hold(n int64) error {
	m, budget := &c.memory, c.server.Memory
	if limit := budget.Clamp(heldMax); m.held > 0 && m.held+n > limit {
		return preconditionFailed.errorf("the connection's uncommitted and incomplete messages exceed %d bytes", limit)
	}
	more := c.server.charge(m.held+n) - m.reserved
	if budget.Reserve(c.ctx, more, frontend.HoldMax) != nil {
		c.setBlocked("low on memory")
		defer c.setBlocked("")
		for budget.Reserve(c.ctx, more, frontend.StallTimeout) != nil {
			if m.reserved > 0 || c.ctx.Err() != nil { // others may be waiting for what this connection has
				return frontend.ErrNoMemory
			}
		}
	}
	m.held, m.reserved = m.held+n, m.reserved+more
	return nil
}

func (c *conn) release(n int64) {
	m := &c.memory
	m.held -= n
	if keep := c.server.charge(m.held); keep < m.reserved {
		c.server.Memory.Release(m.reserved - keep)
		m.reserved, m.waited = keep, 0
	}
}

// evictIfSlow disconnects a client that is slow to use its reservation while others wait. It covers one wait for the
// client, so that the broker's own backpressure does not count.
func (c *conn) evictIfSlow() (done func()) {
	m := &c.memory
	if m.reserved == 0 {
		return func() {}
	}
	began, stop := time.Now(), c.server.Memory.Evict(c.nc, frontend.TransferTime(m.reserved)-m.waited)
	return func() {
		stop()
		m.waited += time.Since(began)
	}
}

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
