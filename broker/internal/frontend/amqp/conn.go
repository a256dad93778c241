package amqp

import (
	"cmp"
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// closeWait is how long RabbitMQ waits for a client to close its socket, unless the heartbeat interval is shorter.
const closeWait = 30 * time.Second

var (
	errClientClosed = errors.New("the client closed the connection")
	errShutdown     = connectionForced.errorf("broker forced connection closure with reason 'shutdown'")
)

// conn is a connection. The reader starts the writer, and waits for it in finish. mu is the only lock, also for the
// channels and consumers. The broker is never called while it is held.
type conn struct {
	*pushconn.Conn
	server *listener
	nc     *server.Client
	ctx    context.Context // of Conn

	// These do not change after the handshake.
	peer
	broker     api.Broker
	registered mq.Connection
	holder     mq.Holder
	owner      mq.Owner

	// These belong to the reader.
	in        input
	args      mq.Reader
	channels  map[uint16]*channel // changed while mu is held, for describeChannels
	consumers int
	frameHeld int64 // see holdFrame
	settling  settlements
	taken     []unacked // scratch space of acknowledge

	broken       atomic.Bool // the writer discards its output
	channelCount atomic.Int32
	unstored     atomic.Int64 // publishes without an outcome
	backlog      atomic.Int64 // the memory of unwritten replies, returns and confirms, but not of deliveries
	traffic      rate.Meter   // see mq.ConnectionInfo.Traffic

	mu         sync.Mutex
	outbox     *outbox
	confirming []*channel // those with outcomes to report
	unflushed  map[mq.Settler]*channel
	sealed     bool // nothing more enters the outbox
}

func newConn(s *listener, nc *server.Client) *conn {
	c := &conn{server: s, nc: nc, channels: map[uint16]*channel{}}
	c.Conn = pushconn.New(s.Server, nc,
		pushconn.Options{ErrShutdown: errShutdown, ErrSessionOver: errSessionOver, OnBlocked: c.tellBlocked,
			Backlog: func() int { return int(c.backlog.Load()) }})
	c.ctx, c.in.read, c.frameMax = c.Context(), c.readCounted, loginFrameMax
	if s.Limited() {
		c.in.reserve = c.holdFrame
	}
	return c
}

func (c *conn) readCounted(b []byte) (int, error) {
	n, err := c.ReadOnce(b)
	c.traffic.Add(rate.PublishedBytes, n)
	return n, err
}

func (c *conn) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *conn) serve() {
	var err error
	defer func() { c.finish(err) }()
	if err = c.handshake(); err != nil {
		return
	}
	c.LiftDeadline()
	for err == nil {
		err = c.step()
	}
}

// step handles one frame or interruption.
func (c *conn) step() error {
	if err := c.RunTasks(); err != nil {
		return err
	}
	if err := c.awaitWriter(int64(c.BacklogLimit())); err != nil {
		return err
	}
	switch f, err := c.in.next(c.frameMax); {
	case err == nil:
		c.releaseFrame()
		return c.dispatch(f)
	case errors.Is(err, pushconn.ErrInterrupted):
		return nil
	default:
		return err
	}
}

func (c *conn) disconnect(reason string) { c.Abort(connectionForced.errorf("%s", reason)) }

func (c *conn) waiting() bool {
	return c.Handling() || c.unstored.Load() > 0 || c.registered.ConsumesFromCluster()
}

// finish releases all that the connection holds, and only then tells the client. A client that reconnects at once thus
// finds its messages requeued and its exclusive queues deleted.
func (c *conn) finish(err error) {
	err = c.End(err)
	defer c.in.discard()
	c.nc.Withdraw()
	var last []byte
	e, failed := errors.AsType[exception](err)
	switch {
	case failed:
		last = e.encode(0, connectionClose).end()
		ctx, cancel := context.WithTimeout(c.server.Aborting, pushconn.CloseTimeout)
		defer cancel()
		_ = c.awaitPublishes(ctx) // each confirm saves the client a duplicate
	case errors.Is(err, errClientClosed):
		last = newMethod(0, connectionCloseOK).end()
	default:
		_ = c.nc.Close()
	}
	c.seal()
	for _, ch := range c.channels {
		for _, k := range ch.consumers {
			k.stop()
		}
	}
	if c.registered != nil {
		c.registered.Close()
	}
	clientCloses := c.writeLast(last, failed)
	if clientCloses && c.registered != nil {
		c.in.discard()
		c.nc.AwaitClose(min(cmp.Or(c.heartbeat, closeWait), closeWait))
	}
}

// writeLast writes connection.close if the connection has failed, and otherwise connection.close-ok. It reports whether
// the client is the one to close the socket. That is so after close-ok: amqp091-go takes an earlier end for a failure.
func (c *conn) writeLast(last []byte, failed bool) (clientCloses bool) {
	defer c.CloseAfter(5 * pushconn.CloseTimeout)()
	c.WaitForWriter()
	if _, err := c.nc.Write(last); err != nil {
		return false
	}
	return !failed || c.awaitCloseOK()
}

// awaitCloseOK discards input. Closing a socket with unread data would reset it before the client has read the reason.
// It reports whether the client is the one to close the socket: it has sent connection.close too, or it is slow.
func (c *conn) awaitCloseOK() (clientCloses bool) {
	c.ReadFor(pushconn.CloseTimeout)
	for {
		f, err := c.in.next(c.frameMax)
		if _, invalid := errors.AsType[exception](err); invalid {
			c.in.discard()
		} else if err != nil && !errors.Is(err, pushconn.ErrInterrupted) {
			_ = c.nc.CloseWrite() // a client that will never answer learns of the end
			return errors.Is(err, os.ErrDeadlineExceeded)
		}
		switch c.methodOf(f) {
		case connectionClose:
			return c.writeNow(newMethod(0, connectionCloseOK)) == nil
		case connectionCloseOK:
			return false
		}
	}
}
