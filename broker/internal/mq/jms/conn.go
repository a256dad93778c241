package jms

import (
	"cmp"
	"context"
	"net"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
)

var (
	errClosed   = Errorf(Unavailable, "the connection is closed")
	errShutdown = Errorf(Unavailable, "the broker is shutting down")
	errNotOpen  = Errorf(Unauthenticated, "the connection is not open")
)

// Conn is a client's connection. Close waits for its writer and flusher. The lock order is calling, then mu. The broker
// is never called while mu is held.
type Conn struct {
	server *Server
	nc     *server.Client
	socket *pushconn.Conn
	ctx    context.Context // of socket
	// flushing outlasts ctx, so that a closing connection still reports what was stored.
	flushing     context.Context
	stopFlushing context.CancelFunc

	// These do not change after Open.
	identity
	broker     api.Broker
	registered mq.Connection
	holder     mq.Holder
	owner      mq.Owner

	// These belong to the reader.
	consumers     map[*Consumer]struct{}
	temporaries   map[Destination]struct{}
	watchers      watchers
	transactions  int
	patterns      int // the wildcard queues of all consumers
	selectorBytes int
	moreTopics    int    // of all consumers; each counts towards consumersMax
	serial        uint64 // numbers messages and consumers
	closed        bool

	stored  chan struct{} // wakes the flusher
	workers sync.WaitGroup
	calling sync.Mutex // held during a call of a Handler
	ended   bool       // belongs to the writer: the outbox is sealed
	lost    error      // belongs to the flusher: the first epoch.lost

	mu     sync.Mutex
	outbox outbox
	epoch  *epoch   // collects new sends and settlements
	epochs []*epoch // those that the flusher has yet to report
	events int      // of all consumers
}

// Accept starts a connection, which the caller must close. It uses stream in place of nc's socket, unless that is nil.
func (s *Server) Accept(nc *server.Client, stream net.Conn) *Conn {
	c := &Conn{
		server: s, nc: nc, epoch: new(epoch), stored: make(chan struct{}, 1),
		consumers: map[*Consumer]struct{}{}, temporaries: map[Destination]struct{}{},
	}
	socket := pushconn.New(s.Server, nc,
		pushconn.Options{Stream: stream, ErrShutdown: errShutdown, ErrSessionOver: errSessionOver, Backlog: c.backlog})
	c.socket, c.ctx = socket, socket.Context()
	c.flushing, c.stopFlushing = context.WithCancel(socket.ClosingContext())
	socket.StartWriter(c.drain)
	return c
}

func (c *Conn) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// Context ends, with a cause, when the connection is aborted or closed.
func (c *Conn) Context() context.Context { return c.ctx }

// Abort makes Read fail with cause. Any goroutine may call it.
func (c *Conn) Abort(cause error) { c.socket.Abort(cause) }

// Close releases all that the connection holds, and only then writes last. A client that reconnects at once thus finds
// its messages requeued and its client ID free. Only the reader may call it.
func (c *Conn) Close(last []byte) {
	if c.closed {
		return
	}
	c.closed = true
	_ = c.socket.End(errClosed) // the protocol has put the cause into last
	for k := range c.consumers {
		k.pause()
	}
	c.cancelConsumers()
	c.flushBriefly()
	if c.registered != nil {
		c.nc.Withdraw()
		c.registered.Close()
	}
	defer c.socket.CloseAfter(5 * pushconn.CloseTimeout)()
	c.Post(func() { c.seal(last) })
	c.socket.WaitForWriter()
	c.workers.Wait()
	for k := range c.consumers {
		k.releaseRetained()
	}
}

// cancelConsumers returns the messages that the client never saw, so that they do not count as redelivered.
func (c *Conn) cancelConsumers() {
	ctx, cancel := context.WithTimeout(c.flushing, pushconn.CloseTimeout)
	defer cancel()
	for k := range c.consumers {
		if k.source != nil && !k.private() {
			_ = k.source.Cancel(ctx) // no deliveries follow even if it fails
		}
		k.stop()
	}
}

// invoke calls the broker as the client, and retries while the cluster is unavailable.
func invoke[T, A, R any](
	ctx context.Context, c *Conn, op *ops.Op, f func(T, context.Context, A) (R, error), arg A,
) (result R, err error) {
	if c.broker == nil {
		return result, errNotOpen
	}
	server.Pause(ctx, c.broker.Throttled(api.UsesTime))
	ctx, cancel := context.WithTimeout(ctx, server.RetryTimeout)
	defer cancel()
	began := time.Now()
	precedesSend := op == mq.OpOpenConnection || op == mq.OpDeclareQueue || op == mq.OpAlterBinding
	err = server.Retry(ctx, func() error {
		result, err = ops.Invoke(ctx, c.broker, op, f, arg)
		if precedesSend && err != nil && api.CodeOf(err) == api.CodeStorageFull &&
			time.Since(began) >= mq.FullDiskWait {
			return Errorf(LimitExceeded, "%v", err) // a send that has to create its queue fails like any other
		}
		return err
	})
	if err != nil {
		err = cmp.Or(context.Cause(c.ctx), err)
	}
	return result, err
}

// complete is invoke for the methods of an mq.Consumer. It succeeds if the queue has been deleted.
func complete(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, server.RetryTimeout)
	defer cancel()
	if err := server.Retry(ctx, func() error { return f(ctx) }); mq.RefusalOf(err) != mq.NotFound {
		return err
	}
	return nil
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
