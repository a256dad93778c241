package jms

import (
	"errors"

	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
)

// Read reads from the client, once the client has read enough of its replies. It also runs the tasks of Later.
func (c *Conn) Read(b []byte) (int, error) {
	if err := c.awaitWriter(); err != nil {
		return 0, err
	}
	return c.socket.Read(b)
}

// Later has the reader run a task inside Read. An error aborts the connection.
func (c *Conn) Later(task func() error) { c.socket.Later(task) }

func (c *Conn) awaitWriter() error {
	hasRoom := func() bool { return c.backlog() <= c.socket.BacklogLimit() }
	if hasRoom() {
		return nil
	}
	defer c.socket.EvictIfSlow()()
	return c.socket.Await(c.ctx, hasRoom)
}

// Hold waits until n more bytes of the client's input may be in memory.
func (c *Conn) Hold(n int) error {
	err := c.socket.Hold(int64(n))
	if limit, ok := errors.AsType[pushconn.LimitError](err); ok {
		return Errorf(LimitExceeded, "%v", limit)
	}
	return err
}

// Release undoes Hold. Only the reader may call it. Close releases everything.
func (c *Conn) Release(n int) { c.socket.Release(int64(n)) }

// Expect precedes the calls of Hold for a large message of unknown size.
func (c *Conn) Expect() error { return c.socket.Expect() }

// Arrived ends Expect.
func (c *Conn) Arrived() { c.socket.Arrived() }
