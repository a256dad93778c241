// Package pushconn is the connection runtime of protocols in which the broker sends without being asked: deliveries,
// confirms and heartbeats. A protocol adds its framing, its state and the queue of what it has yet to write.
//
// The broker's goroutines produce that output and must never wait for a client. They also need to change state that
// belongs to the connection, and to end it, while the connection waits for input. So a connection has two goroutines:
//
//   - The reader is the goroutine of server.HandleTCP. It handles the client's frames, and between them the tasks that
//     other goroutines pass to Later. Later and Abort interrupt a read by setting a deadline in the past.
//   - The writer runs the function given to StartWriter after each Wake and each heartbeat. It is optional.
//
// Only the reader may call a method, unless its comment says otherwise. These invariants hold:
//
//  1. The first cause of the end wins, whether it comes from Abort, End, a shutdown or the session.
//  2. No interruption is lost. Interrupt sets a flag and then the deadline. A read sets its deadline and then checks
//     the flag.
//  3. Only time spent waiting for input counts as the client's silence. The broker's own backpressure does not.
//  4. The writer outlasts a broken socket, so that the protocol can account for everything that it has queued.
//
// Package linetest is a complete example.
package pushconn

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// CloseTimeout bounds each step of closing a connection, such as the last confirms or the last write.
const CloseTimeout = time.Second

// Options are the parts of a connection that differ between protocols.
type Options struct {
	// Stream replaces the client's socket, for example with a WebSocket. It may be nil.
	Stream net.Conn
	// ErrShutdown ends the connection when the server stops, and ErrSessionOver when the client's session does.
	ErrShutdown, ErrSessionOver error
	// OnBlocked gets each reason of ReportBlocked that changes the result of Blocked. It may be nil.
	OnBlocked func(reason string)
	// Backlog returns the memory of the replies that wait for the writer. Only BacklogLimit needs it.
	Backlog func() int
}

// Conn is a client's connection. mu guards the tasks, and nothing is called while it is held.
type Conn struct {
	server *server.Server
	client *server.Client
	opts   Options
	parent context.Context
	ctx    context.Context
	cancel context.CancelCauseFunc

	// These belong to the reader.
	deadline       time.Time     // of the login, or of ReadFor; zero in between
	waited         time.Duration // how much of the limit on silence has passed since the last input
	extended       bool          // the limit has been extended since the last input; see missedSilence
	closing        bool          // reads ignore interruptions
	memory         server.Holding
	onShare        bool  // memory uses the share of the session's user
	expecting      bool  // see Expect
	spare          int64 // the part of memory that Hold has yet to use
	unwatch        func()
	ignoreShutdown func() bool

	session     atomic.Pointer[api.Session] // never nil
	silence     atomic.Int64                // see SetSilence
	interrupted atomic.Bool
	listening   atomic.Bool   // the reader waits for input
	waits       atomic.Int32  // see ReportBlocked
	progress    chan struct{} // wakes the reader in Await
	writer      writer
	output      output

	blocking sync.Mutex // keeps the calls of OnBlocked in order

	mu    sync.Mutex
	tasks []func() error
}

// New returns the connection of a client, which has server.LoginTimeout until LiftDeadline. The caller must call End.
func New(s *server.Server, client *server.Client, opts Options) *Conn {
	if opts.Stream == nil {
		opts.Stream = client.Conn
	}
	c := &Conn{
		server: s, client: client, opts: opts, deadline: time.Now().Add(server.LoginTimeout),
		memory: server.Holding{Server: s}, unwatch: func() {},
		progress: make(chan struct{}, 1), writer: writer{wake: make(chan struct{}, 1)},
	}
	c.session.Store(&noSession)
	c.parent = api.WithSession(api.WithListener(s.Aborting, client.Listener), api.Session{Revoked: c.SessionOver})
	c.ctx, c.cancel = context.WithCancelCause(c.parent)
	c.ignoreShutdown = context.AfterFunc(s.Stopping, func() { c.Abort(c.opts.ErrShutdown) })
	client.OnDisconnect(c.Abort)
	return c
}

// Context carries the client's session, and ends with the connection and its cause. Any goroutine may call it.
func (c *Conn) Context() context.Context { return c.ctx }

// ClosingContext is Context for the work of closing. It ends only when the server aborts. Any goroutine may call it.
func (c *Conn) ClosingContext() context.Context { return c.parent }

// Abort makes the reader fail with cause, unless the connection has ended already. Any goroutine may call it.
func (c *Conn) Abort(cause error) {
	if c.ctx.Err() == nil {
		c.cancel(cause)
		c.Interrupt()
	}
}

// End ends the Context and releases the connection's memory. It returns the first cause of the end, which may be an
// earlier one than cause. The protocol can still write its last frames.
func (c *Conn) End(cause error) error {
	c.cancel(cause)
	c.ignoreShutdown()
	c.unwatch()
	c.memory.Release(c.memory.Held())
	cause = context.Cause(c.ctx)
	c.server.Logger.Debug("connection closed", "protocol", c.server.Name, "client", c.client.RemoteAddr(), "reason", cause)
	return cause
}

// CloseAfter closes the socket after d, unless stop is called first. It bounds the last writes to a stalled client.
func (c *Conn) CloseAfter(d time.Duration) (stop func() bool) {
	return time.AfterFunc(d, func() { _ = c.client.Close() }).Stop
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
