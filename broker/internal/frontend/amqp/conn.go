package amqp

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// closeTimeout bounds each step of closing a connection: the last confirms, the last write, and the client's close-ok.
const closeTimeout = time.Second

var (
	errClientClosed = errors.New("the client closed the connection")
	errInterrupted  = errors.New("the read was interrupted")
)

// conn is a connection. The reader starts the writer, and waits for it in finish. mu is the only lock, also for the
// channels and consumers. The broker is never called while it is held.
type conn struct {
	server *listener
	nc     *server.Client
	ctx    context.Context
	cancel context.CancelCauseFunc

	// These do not change after the handshake.
	peer
	broker     api.Broker
	registered mq.Connection
	owner      mq.Owner

	// These belong to the reader.
	in        input
	args      mq.Reader
	deadline  time.Time // of the handshake, or of closing; zero in between
	channels  map[uint16]*channel
	consumers int
	memory    server.Holding
	settling  settlements
	taken     []unacked // scratch space of acknowledge
	unwatch   func()

	session      atomic.Pointer[api.Session]
	channelCount atomic.Int32
	unstored     atomic.Int64 // publishes without an outcome
	backlog      atomic.Int64 // see backlogMax
	interrupted  atomic.Bool
	blocked      atomic.Bool
	progress     chan struct{} // wakes the reader in await
	wake         chan struct{} // wakes the writer
	writer       sync.WaitGroup

	mu         sync.Mutex
	outbox     *outbox
	confirming []*channel // those with outcomes to report
	unflushed  map[mq.Settler]*channel
	tasks      []func() error
	sealed     bool // nothing more enters the outbox
}

func newConn(s *listener, nc *server.Client) *conn {
	c := &conn{
		server: s, nc: nc, channels: map[uint16]*channel{}, unwatch: func() {},
		progress: make(chan struct{}, 1), wake: make(chan struct{}, 1),
	}
	c.frameMax, c.deadline = loginFrameMax, time.Now().Add(server.LoginTimeout)
	c.in.read, c.memory.Server = c.read, s.Server
	c.session.Store(&api.Session{})
	ctx := api.WithSession(api.WithListener(s.Aborting, nc.Listener), api.Session{Revoked: c.sessionOver})
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	return c
}

func (c *conn) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *conn) serve() {
	defer context.AfterFunc(c.server.Stopping, c.shutDown)()
	var err error
	defer func() { c.finish(err) }()
	if err = c.handshake(); err != nil {
		return
	}
	c.deadline = time.Time{}
	for err == nil {
		err = c.step()
	}
}

// step handles one frame or interruption.
func (c *conn) step() error {
	if err := c.runTasks(); err != nil {
		return err
	}
	if err := c.awaitWriter(backlogMax); err != nil {
		return err
	}
	switch f, err := c.in.next(c.frameMax); {
	case err == nil:
		return c.dispatch(f)
	case errors.Is(err, errInterrupted):
		return nil
	default:
		return err
	}
}

func (c *conn) read(b []byte) (int, error) {
	deadline := c.deadline
	if deadline.IsZero() && c.heartbeat > 0 {
		deadline = time.Now().Add(c.heartbeat * 5 / 2) // two missed heartbeats, and time for the second to arrive
	}
	_ = c.nc.SetReadDeadline(deadline)
	if c.interrupted.Load() { // the new deadline may have replaced the one that interrupt set
		return 0, errInterrupted
	}
	defer c.evictIfSlow()()
	n, err := c.nc.Conn.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) && (deadline.IsZero() || time.Now().Before(deadline)) {
		err = errInterrupted
	}
	return n, err
}

// interrupt makes the reader call runTasks.
func (c *conn) interrupt() {
	c.interrupted.Store(true)
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
}

// later has the reader run a task between two frames. An error closes the connection. The caller holds mu.
func (c *conn) later(task func() error) {
	c.tasks = append(c.tasks, task)
	c.interrupt()
}

func (c *conn) runTasks() error {
	if !c.interrupted.Load() {
		return nil
	}
	c.interrupted.Store(false)
	var tasks []func() error
	c.locked(func() { tasks, c.tasks = c.tasks, nil })
	for _, task := range tasks {
		if err := task(); err != nil {
			return err
		}
	}
	return context.Cause(c.ctx)
}

// abort closes the connection from any goroutine.
func (c *conn) abort(cause error) {
	c.cancel(cause)
	c.interrupt()
}

func (c *conn) disconnect(reason string) { c.abort(connectionForced.errorf("%s", reason)) }

func (c *conn) shutDown() { c.disconnect("broker forced connection closure with reason 'shutdown'") }

// finish releases all that the connection holds, and only then tells the client. A client that reconnects at once thus
// finds its messages requeued and its exclusive queues deleted.
func (c *conn) finish(err error) {
	c.cancel(err)
	err = context.Cause(c.ctx)
	defer c.in.discard()
	c.unwatch()
	c.server.open.Delete(c)
	c.release(c.memory.Held())
	var last []byte
	e, failed := errors.AsType[exception](err)
	switch {
	case failed:
		last = e.encode(0, connectionClose).end()
		ctx, cancel := context.WithTimeout(c.server.Aborting, closeTimeout)
		defer cancel()
		_ = c.awaitPublishes(ctx) // each confirm saves the client a duplicate
	case errors.Is(err, errClientClosed):
		last = newMethod(0, connectionCloseOK).end()
	default:
		_ = c.nc.Close()
	}
	c.server.Logger.Debug("AMQP connection closed", "client", c.nc.RemoteAddr(), "reason", err)
	c.seal()
	for _, ch := range c.channels {
		for _, k := range ch.consumers {
			k.stop()
		}
	}
	if c.registered != nil {
		c.registered.Close()
	}
	defer time.AfterFunc(5*closeTimeout, func() { _ = c.nc.Close() }).Stop()
	c.writer.Wait()
	if _, err := c.nc.Write(last); err == nil && failed {
		c.awaitCloseOK()
	}
}

// awaitCloseOK discards input. Closing a socket with unread data would reset it before the client has read the reason.
func (c *conn) awaitCloseOK() {
	for c.deadline = time.Now().Add(closeTimeout); ; {
		c.interrupted.Store(false)
		f, err := c.in.next(c.frameMax)
		if _, invalid := errors.AsType[exception](err); invalid {
			c.in.discard()
		} else if err != nil && !errors.Is(err, errInterrupted) {
			return
		}
		switch c.methodOf(f) {
		case connectionClose:
			_ = c.writeNow(newMethod(0, connectionCloseOK))
			return
		case connectionCloseOK:
			return
		}
	}
}
