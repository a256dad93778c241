package pushconn

import (
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// writer is the state of the writing goroutine. Others use only wake and running.
type writer struct {
	wake    chan struct{}
	running sync.WaitGroup
	ticks   <-chan time.Time
	beat    func()
	failed  bool // all further output is discarded
}

// StartWriter starts the writer. It calls drain after each Wake and each heartbeat, until drain returns true. drain
// takes what the protocol has queued, and sends it. It must contain its panics with Panics.Run.
func (c *Conn) StartWriter(drain func() (last bool)) {
	w := &c.writer
	w.running.Go(func() {
		for last := false; !last; last = drain() {
			c.checkBacklog()
			select {
			case <-w.ticks:
				w.beat()
			case <-w.wake:
			}
		}
	})
}

// Wake makes the writer call its function once more. Any goroutine may call it, and it never blocks.
func (c *Conn) Wake() { signal(c.writer.wake) }

// WaitForWriter returns when the writer has ended, and at once if it was never started.
func (c *Conn) WaitForWriter() { c.writer.running.Wait() }

// SetHeartbeat has the writer call beat at an interval, or never if that is 0. beat queues a heartbeat frame. Once the
// writer runs, only the writer may call SetHeartbeat.
func (c *Conn) SetHeartbeat(interval time.Duration, beat func()) {
	c.writer.ticks, c.writer.beat = time.Tick(interval), beat
}

// Send writes to the client. After a failure it discards all output. Once the writer runs, only the writer may call
// Send and the methods below.
func (c *Conn) Send(b []byte) {
	if c.writer.failed {
		return
	}
	c.setWriteDeadline()
	c.AwaitingClient(1)
	defer c.AwaitingClient(-1)
	if _, err := c.opts.Stream.Write(b); err != nil {
		c.FailWrites(err)
	}
}

// SendBuffers is Send for several buffers, which it does not copy on a plain connection.
func (c *Conn) SendBuffers(buffers net.Buffers) {
	if c.writer.failed {
		return
	}
	c.setWriteDeadline()
	c.AwaitingClient(1)
	defer c.AwaitingClient(-1)
	if err := server.WriteBuffers(c.opts.Stream, buffers); err != nil {
		c.FailWrites(err)
	}
}

func (c *Conn) setWriteDeadline() {
	timeout := max(server.IdleTimeout, c.Silence()) // some clients do not read while they process a message
	if c.Principal() == (api.Principal{}) {
		timeout = server.StallTimeout
	}
	_ = c.opts.Stream.SetWriteDeadline(time.Now().Add(timeout)) // on a closed connection the write fails too
}

// FailWrites ends a connection that cannot be written to. The reader first gets CloseTimeout for what has already
// arrived, because a client may publish or acknowledge, and exit at once.
func (c *Conn) FailWrites(cause error) {
	c.writer.failed = true
	time.AfterFunc(CloseTimeout, func() { c.Abort(fmt.Errorf("cannot write to the client: %w", cause)) })
	_ = c.client.CloseWrite() // without it, the client learns of the end from the close
}

// WritesFailed reports whether output is being discarded.
func (c *Conn) WritesFailed() bool { return c.writer.failed }
