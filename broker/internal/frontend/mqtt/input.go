package mqtt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
)

const bufferSize = 16 << 10

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// input is what has been read and not handled. It borrows a larger buffer only while a packet is incomplete.
type input struct {
	unread   []byte
	borrowed *[bufferSize]byte
	size     int            // of the current packet
	reserved int64          // of the request budget, for the current packet
	memory   *server.Budget // the share that reserved belongs to
	handled  func()         // ends the time limit of the reservation; may be nil
	rest     int            // bytes that readRest has returned
	small    [1 << 10]byte
}

// next reads a packet, whose payload is valid until the next call.
func (c *conn) next(p *packet.Packet) error {
	c.releaseInput()
	if c.ctx.Err() != nil {
		return context.Cause(c.ctx)
	}
	size, err := c.nextSize()
	if err != nil {
		return err
	}
	if size > server.SmallRequest && server.Authenticated(c.nc.Conn) { // others have a limit of their own
		if err := c.reserveInput(size); err != nil {
			return err
		}
		defer c.in.memory.Evict(c.nc.Conn, server.TransferTime(int64(size)))()
	}
	if err := c.fill(size); err != nil {
		return err
	}
	c.in.size = size
	b := c.in.unread[:size]
	c.in.unread = c.in.unread[size:]
	err = p.Decode(b, c.version)
	c.counters.Received.Bytes.Add(int64(size))
	countPacket(&c.counters.Received, p)
	return err
}

func (c *conn) nextSize() (size int, err error) {
	for need := 2; size == 0 && err == nil; need++ {
		if err = c.fill(need); err == nil {
			size, err = packet.Size(c.in.unread)
		}
	}
	if err != nil {
		return 0, err
	}
	t, limit := packet.Type(c.in.unread[0]>>4), controlMax
	if t == packet.Publish && c.session != nil {
		limit = c.server.maxPacket
	} else if (t == packet.Subscribe || t == packet.Unsubscribe) && c.session != nil {
		limit = min(subscribeMax, cmp.Or(c.ownMaxPacket, subscribeMax))
	}
	switch {
	case t != packet.Connect && !c.introduced:
		return 0, packet.ProtocolError.Errorf("the first packet must be CONNECT")
	case size > limit:
		return 0, packet.PacketTooLarge.Errorf("the packet has %d bytes, and the limit is %d", size, limit)
	}
	return size, nil
}

func (c *conn) reserveInput(size int) error {
	c.in.memory = c.server.Memory.For(c.nc.Conn)
	n := c.in.memory.Clamp(int64(size) + messageOverhead)
	err := c.in.memory.Reserve(c.ctx, n, server.StallTimeout)
	if err == nil {
		c.in.reserved = n
		// Handling the packet can wait for a client that does not read.
		c.in.handled = c.in.memory.Evict(c.nc.Conn, operationTimeout+server.TransferTime(n))
	}
	return err
}

func (c *conn) releaseInput() {
	if c.in.handled != nil {
		c.in.handled()
		c.in.handled = nil
	}
	if c.in.reserved > 0 {
		c.in.memory.Release(c.in.reserved)
		c.in.reserved = 0
	}
}

func (c *conn) fill(need int) error {
	for in := &c.in; len(in.unread) < need; {
		n, err := c.read(in.room(need))
		if in.unread = in.unread[:len(in.unread)+n]; err != nil && len(in.unread) < need {
			return err
		}
	}
	return nil
}

// room returns free space behind the unread bytes. Memory follows what has arrived, not what was declared.
func (in *input) room(need int) []byte {
	switch have := len(in.unread); {
	case have == 0:
		in.discard()
	case have < cap(in.unread):
	case have < bufferSize:
		if in.borrowed == nil {
			in.borrowed = buffers.Get().(*[bufferSize]byte)
		}
		in.unread = append(in.borrowed[:0], in.unread...)
	default:
		in.unread = append(make([]byte, 0, min(4*have, need)), in.unread...)
	}
	return in.unread[len(in.unread):cap(in.unread)]
}

func (in *input) discard() {
	if in.borrowed != nil {
		buffers.Put(in.borrowed)
	}
	in.borrowed, in.unread = nil, in.small[:0]
}

// read may return no bytes and no error.
func (c *conn) read(b []byte) (int, error) {
	if err := c.RunTasks(); err != nil { // there are none, but this clears an interruption before yielding is checked
		return 0, err
	}
	if c.yielding.Load() {
		return c.readRest(b)
	}
	switch n, err := c.ReadOnce(b); {
	case err == nil, errors.Is(err, pushconn.ErrInterrupted): // the caller reads again
		return n, nil
	case c.server.Stopping.Err() != nil:
		return n, errShutdown
	case errors.Is(err, os.ErrDeadlineExceeded):
		return n, errKeepAlive
	default:
		return n, fmt.Errorf("%w: %w", errLost, err)
	}
}
