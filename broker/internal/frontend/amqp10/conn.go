// Package amqp10 serves AMQP 1.0 and its JMS mapping on the model of package jms. It shares the listener of package
// amqp.
//
// The connection's reader handles frames in order. Deliveries and the outcomes of sends arrive on the model's writer.
// The broker answers on the channel and with the handle that the client has chosen.
package amqp10

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"os"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// The limits of a connection.
const (
	frameMin      = 512 // from the specification
	loginFrameMax = 16 << 10
	frameMax      = 128 << 10
	sessionsMax   = 2048
	linksMax      = 8192
)

var errClientClosed = errors.New("the client closed the connection")

// conn is a connection. mu is the only lock, also for its sessions and links. It is never held during a call of the
// model that can block.
type conn struct {
	model   *jms.Conn
	maxBody int
	peer

	// These belong to the reader.
	in           *bufio.Reader
	frameBytes   int  // of the last frame, reserved in the memory budget
	continued    bool // more parts of the last frame's message follow
	sessions     map[uint16]*session
	links        int
	transactions map[string]*transaction
	declared     uint64
	clientClosed bool

	mu      sync.Mutex
	scratch []byte
	muted   bool // a frame could not be sent, so only close may follow
}

// Serve runs a connection whose protocol header, codec.AMQPHeader or codec.SASLHeader, has been read.
func Serve(s *jms.Server, nc *server.Client, header string) {
	c := &conn{
		model: s.Accept(nc, nil), maxBody: s.MaxBody,
		sessions: map[uint16]*session{}, transactions: map[string]*transaction{},
	}
	c.in, c.frameMax = bufio.NewReaderSize(c.model, 8<<10), frameMin
	var last []byte
	defer func() { c.model.Close(last) }()
	err := c.logIn(header)
	if err == nil {
		last, err = c.run()
	}
	c.model.Abort(err) // the model logs the reason
}

// run serves a client that has logged in. It returns the frames that end the connection, and the reason.
func (c *conn) run() (last []byte, err error) {
	if err = c.open(); err != nil {
		last = openFrame(codec.Symbol("amqp:connection-establishment-failed"), true)
	}
	for err == nil {
		err = c.step()
	}
	if errors.Is(err, errClientClosed) {
		return codec.AppendFrame(last, 0, 0, codec.Close), err
	}
	return codec.AppendFrame(last, 0, 0, codec.Close, encodeError(err)), err
}

// next returns the next frame that is not empty.
func (c *conn) next(limit int) (f codec.Frame, err error) {
	for f.Kind == 0 && err == nil {
		c.model.Release(c.frameBytes)
		c.frameBytes = 0
		if !c.continued {
			c.model.Arrived()
		}
		c.continued = false
		f, err = codec.ReadFrame(c.in, limit, c.reserveFrame)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = limitExceeded.errorf("the client was silent for too long")
	}
	return f, err
}

func (c *conn) reserveFrame(size int) error {
	if size > frameMax/8 { // it may be the first of several
		if err := c.model.Expect(); err != nil {
			return err
		}
	}
	err := c.model.Hold(size)
	if err == nil {
		c.frameBytes = size
	}
	return err
}

// step handles one frame. An error closes the connection.
func (c *conn) step() error {
	f, err := c.next(frameMax)
	switch s := c.sessions[f.Channel]; {
	case err != nil:
		return err
	case f.Kind == codec.Close:
		return c.close()
	case s != nil:
		return s.handle(&f)
	case f.Kind == codec.Begin:
		return c.begin(&f)
	}
	return illegalState.errorf("channel %d has no session", f.Channel)
}

func (c *conn) close() error {
	c.clientClosed = true
	for _, s := range c.sessions {
		s.releaseLinks(false) // Qpid JMS settles what its application has seen only when it closes a link
	}
	return cmp.Or(c.barrier(), errClientClosed)
}

// barrier waits until earlier sends and settlements are stored, and their callbacks have run.
func (c *conn) barrier() error {
	if err := c.model.Flush(); err != nil {
		return err
	}
	return c.awaitCallbacks()
}

func (c *conn) awaitCallbacks() error {
	ctx, done := c.model.Context(), make(chan struct{})
	c.model.Post(func() { close(done) })
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (c *conn) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// write adds a frame to the outbox. The caller holds mu.
func (c *conn) write(channel uint16, payload []byte, d codec.Descriptor, fields ...any) {
	if c.muted {
		return
	}
	c.scratch = codec.AppendFrame(c.scratch[:0], channel, len(payload), d, fields...)
	if size := len(c.scratch) + len(payload); size > c.frameMax {
		c.muted = true
		c.model.Abort(frameSizeTooSmall.errorf("a reply of %d bytes exceeds the client's max-frame-size", size))
		return
	}
	c.model.Write(c.scratch, payload)
}
