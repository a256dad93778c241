package scalesim

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
)

// send charges the sender of a message. It returns when the processor is done with it, and when it arrives.
func (b *broker) send(size int) (sent, arrives time.Time) {
	hw := &b.c.hardware
	b.messages.Add(1)
	b.bytes.Add(int64(size))
	sent = b.charge(b.c.costs.message(size))
	left := b.nic.reserve(time.Duration(float64(size) / hw.BytesPerSecond * float64(time.Second)))
	return sent, later(sent, left).Add(hw.Latency).Round(quantum)
}

// listener is a port of a broker.
type listener struct {
	addr  net.Addr
	conns chan net.Conn
	done  <-chan struct{}
	close context.CancelFunc
}

func (b *broker) listen(port int) *listener {
	ctx, cancel := context.WithCancel(context.Background())
	return &listener{addr: b.addr(port), conns: make(chan net.Conn), done: ctx.Done(), close: cancel}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error   { l.close(); return nil }
func (l *listener) Addr() net.Addr { return l.addr }

// dial connects to a port. A host without power does not answer, so the attempt is repeated as TCP would repeat it.
func (b *broker) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	h := b.c.byAddr[addr]
	time.Sleep(2 * b.c.hardware.Latency)
	for h.off.Load() && b.running() {
		if !pause(ctx, time.Second) {
			return nil, os.ErrDeadlineExceeded
		}
	}
	to := h.broker.Load()
	if !to.running() || !b.running() {
		return nil, syscall.ECONNREFUSED
	}
	l := to.peerPort
	if addr != l.addr.String() {
		l = to.gossip.listener
	}
	near, far := &conn{b: b, wake: make(chan struct{}, 1)}, &conn{b: to, wake: make(chan struct{}, 1)}
	near.peer, far.peer = far, near
	select {
	case l.conns <- far:
		return near, nil
	case <-l.done:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, os.ErrDeadlineExceeded
	}
}

// pause waits for d, and returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// conn is one end of a connection that loses nothing and has an unlimited window. One write is one message.
type conn struct {
	b    *broker
	peer *conn
	wake chan struct{}
	rest []byte // of the message that is being read

	mu       sync.Mutex
	queue    []message
	closed   bool
	deadline time.Time
}

// message without data ends a connection.
type message struct {
	data    []byte
	arrives time.Time
}

func (c *conn) update(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	wake.Up(c.wake)
}

func (c *conn) deliver(m message) {
	c.update(func() {
		if !c.closed {
			c.queue = append(c.queue, m)
		}
	})
}

func (c *conn) Write(p []byte) (int, error) {
	if !c.b.running() || !c.peer.b.running() && !c.peer.b.off.Load() {
		return 0, syscall.EPIPE
	}
	sent, arrives := c.b.send(len(p))
	c.peer.deliver(message{bytes.Clone(p), arrives})
	sleepUntil(sent)
	return len(p), nil
}

// next takes a message that is under way. Without one, it returns the read deadline.
func (c *conn) next() (m message, deadline time.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		err = net.ErrClosed
	case !c.deadline.IsZero() && !time.Now().Before(c.deadline):
		err = os.ErrDeadlineExceeded
	case len(c.queue) == 0:
	case c.queue[0].data == nil:
		m, err = c.queue[0], io.EOF
	default:
		m, c.queue[0] = c.queue[0], message{}
		c.queue = c.queue[1:]
	}
	return m, c.deadline, err
}

func (c *conn) Read(p []byte) (int, error) {
	for c.rest == nil {
		m, deadline, err := c.next()
		if !m.arrives.IsZero() {
			sleepUntil(m.arrives)
		}
		switch {
		case err != nil:
			return 0, err
		case m.data != nil:
			c.b.compute(c.b.c.costs.message(len(m.data)))
			c.rest = m.data
		case deadline.IsZero():
			<-c.wake
		default:
			select {
			case <-c.wake:
			case <-time.After(time.Until(deadline)):
			}
		}
	}
	n := copy(p, c.rest)
	if c.rest = c.rest[n:]; len(c.rest) == 0 {
		c.rest = nil
	}
	return n, nil
}

func (c *conn) Close() error {
	c.update(func() { c.closed, c.queue = true, nil })
	if !c.b.off.Load() {
		c.peer.deliver(message{arrives: time.Now().Add(c.b.c.hardware.Latency)})
	}
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.update(func() { c.deadline = t })
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) LocalAddr() net.Addr              { return c.b.addr(0) }
func (c *conn) RemoteAddr() net.Addr             { return c.peer.b.addr(0) }
