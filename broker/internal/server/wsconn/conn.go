package wsconn

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/gobwas/ws"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Conn is the byte stream of a protocol, with or without WebSocket framing. A read can be repeated after a timeout.
// Messages are never buffered whole, so their size is the protocol's to limit.
type Conn struct {
	net.Conn
	first []byte // of a plain connection: read by Accept, and not yet by the protocol

	frames     *bufio.Reader // nil for a plain connection
	header     ws.Header     // of the current data frame
	consumed   int64         // of its payload
	fragmented bool
	text       bool

	writing sync.Mutex
	closed  bool // a close frame was sent
}

// WebSocket reports whether the client uses WebSocket.
func (c *Conn) WebSocket() bool { return c.frames != nil }

// Read implements net.Conn. It answers pings, and returns io.EOF for a close frame.
func (c *Conn) Read(b []byte) (int, error) {
	if len(c.first) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	if c.frames == nil {
		return c.Conn.Read(b)
	}
	for c.consumed == c.header.Length {
		if err := c.nextFrame(); err != nil {
			return 0, err
		}
	}
	n, err := c.frames.Read(b[:min(int64(len(b)), c.header.Length-c.consumed)])
	ws.Cipher(b[:n], c.header.Mask, int(c.consumed%4))
	c.consumed += int64(n)
	return n, err
}

// nextFrame consumes a whole header or control frame, or nothing.
func (c *Conn) nextFrame() error {
	h, size, err := c.peekHeader()
	if err != nil {
		return err
	}
	state := ws.StateServerSide
	if c.fragmented {
		state = state.Set(ws.StateFragmented)
	}
	if err := ws.CheckHeader(h, state); err != nil {
		_ = c.answer(ws.OpClose, ws.NewCloseFrameBody(ws.StatusProtocolError, err.Error()))
		return err
	}
	if h.OpCode.IsData() {
		c.header, c.consumed, c.fragmented = h, 0, !h.Fin
		_, err := c.frames.Discard(size)
		return err
	}
	frame, err := c.frames.Peek(size + int(h.Length))
	if err != nil {
		return err
	}
	payload := bytes.Clone(frame[size:])
	ws.Cipher(payload, h.Mask, 0)
	_, _ = c.frames.Discard(len(frame))
	switch h.OpCode {
	case ws.OpPing:
		return c.answer(ws.OpPong, payload)
	case ws.OpClose:
		c.Finish()
		return io.EOF
	}
	return nil
}

func (c *Conn) peekHeader() (h ws.Header, size int, err error) {
	for need := ws.MinHeaderSize; ; need++ {
		b, err := c.frames.Peek(max(need, c.frames.Buffered()))
		if err != nil {
			return h, 0, err
		}
		r := bytes.NewReader(b)
		if h, err = ws.ReadHeader(r); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return h, len(b) - r.Len(), err
		}
	}
}

// Write implements net.Conn. Each call is one WebSocket message.
func (c *Conn) Write(b []byte) (int, error) {
	if c.frames == nil {
		return c.Conn.Write(b)
	}
	op := ws.OpBinary
	if c.text && utf8.Valid(b) {
		op = ws.OpText
	}
	if err := c.send(op, b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Finish sends a WebSocket client the close frame. Call it after the last write.
func (c *Conn) Finish() {
	if c.frames != nil {
		_ = c.answer(ws.OpClose, ws.NewCloseFrameBody(ws.StatusNormalClosure, ""))
	}
}

// answer sends a control frame. The deadline of the protocol's last write may have passed long ago.
func (c *Conn) answer(op ws.OpCode, payload []byte) error {
	_ = c.SetWriteDeadline(time.Now().Add(server.StallTimeout))
	return c.send(op, payload)
}

func (c *Conn) send(op ws.OpCode, payload []byte) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.closed = op == ws.OpClose
	var header bytes.Buffer
	if err := ws.WriteHeader(&header, ws.Header{Fin: true, OpCode: op, Length: int64(len(payload))}); err != nil {
		return err
	}
	return server.WriteBuffers(c.Conn, net.Buffers{header.Bytes(), payload})
}
