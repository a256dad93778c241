package pulsar

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/bits"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// frameOverhead is the memory of a decoded frame beyond its bytes.
const frameOverhead = 1 << 10

// frame is a command that has been read. It is valid until conn.release.
type frame struct {
	command any
	content []byte
	arrived time.Time
	// tooLarge is set for a send whose content was skipped.
	tooLarge error

	buffer            *[]byte // nil unless it can be reused
	pending, reserved int64
}

// buffers has a pool for each power of two up to 2 MiB.
var buffers [22]sync.Pool

func borrow(size int) *[]byte {
	class := bits.Len(uint(max(size, 1) - 1))
	if class >= len(buffers) {
		return new(make([]byte, size))
	}
	if b, ok := buffers[class].Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, 1<<class))
}

func giveBack(b *[]byte) {
	if class := bits.Len(uint(len(*b) - 1)); class < len(buffers) {
		buffers[class].Put(b)
	}
}

// Read fails if the client has not answered a ping. Time in which the broker does not read is not counted.
func (c *conn) Read(b []byte) (int, error) {
	c.server.ReadWithin(c.nc, 2*pingInterval)
	return c.nc.Conn.Read(b)
}

func checkSize(prefix []byte, limit int) (int, error) {
	size := binary.BigEndian.Uint32(prefix)
	if int64(size) > int64(limit) {
		return 0, fmt.Errorf("a frame or command has %d bytes, and the limit is %d", size, limit)
	}
	return int(size), nil
}

func (c *conn) read() (*frame, error) {
	sizes, err := c.in.Peek(8)
	if err != nil {
		return nil, err
	}
	if _, err := checkSize(sizes[4:], commandMax); err != nil {
		return nil, err
	}
	size, err := checkSize(sizes, c.server.maxMessage+framePadding)
	if err != nil {
		return c.skipSend(sizes, err)
	}
	_, _ = c.in.Discard(4)
	f := new(frame)
	if size > server.SmallRequest {
		if err := c.reserve(f, size); err != nil {
			return nil, err
		}
		if size > c.in.Buffered() {
			defer c.memory.Budget.Evict(c.nc.Conn, server.TransferTime(int64(size)))()
		}
	}
	buffer := borrow(size)
	if _, err := io.ReadFull(c.in, (*buffer)[:size]); err != nil {
		return nil, err
	}
	f.arrived = time.Now()
	f.command, f.content, err = wire.Decode((*buffer)[:size])
	switch f.command.(type) {
	case *wire.Send, *wire.Ack, *wire.Flow: // the broker may keep parts of the others
		f.buffer = buffer
	}
	return f, err
}

// skippedFrameMax is the size of the largest frame that is skipped.
const skippedFrameMax = 256 << 20

// skipSend reads only the command of an oversized send, so that it can be refused. A client whose connection is closed
// would resend it until its timeout. Any other oversized frame ends the connection.
func (c *conn) skipSend(sizes []byte, tooLarge error) (*frame, error) {
	size, err := checkSize(sizes, skippedFrameMax)
	if err != nil {
		return nil, tooLarge
	}
	head, err := c.in.Peek(len(sizes) + int(binary.BigEndian.Uint32(sizes[4:])))
	if err != nil {
		return nil, tooLarge
	}
	command, _, err := wire.Decode(head[4:])
	if _, sends := command.(*wire.Send); err != nil || !sends {
		return nil, tooLarge
	}
	_, err = c.in.Discard(4 + size)
	return &frame{command: command, arrived: time.Now(), tooLarge: tooLarge}, err
}

// reserve raises the memory of a frame to size bytes.
func (c *conn) reserve(f *frame, size int) error {
	total := int64(size) + frameOverhead
	if more := min(total, pendingBytesMax) - f.pending; more > 0 {
		if err := c.pending.Acquire(c.ctx, more); err != nil {
			return err
		}
		f.pending += more
	}
	if more := c.memory.Budget.Clamp(total) - f.reserved; more > 0 {
		timeout := server.StallTimeout
		if f.reserved > 0 { // others may be waiting for what this frame has
			timeout = server.TransferTime(more)
		}
		if err := c.memory.Reserve(c.ctx, more, timeout); err != nil {
			return err
		}
		f.reserved += more
	}
	return nil
}

func (c *conn) release(f *frame) {
	if f.pending > 0 {
		c.pending.Release(f.pending)
		c.memory.Release(f.reserved)
	}
	if f.buffer != nil {
		giveBack(f.buffer)
	}
}
