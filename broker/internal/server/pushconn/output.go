package pushconn

import (
	"context"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const (
	// SmallOutput is the size of output for which a limited server needs no reservation.
	SmallOutput = 16 << 10
	// BacklogMax is the size of Options.Backlog at which the reader always pauses.
	BacklogMax = 1 << 20
)

// output is what a connection holds of server.Deliveries. A client is evicted for it while the broker waits for the
// client, and not while the broker itself reads the messages.
type output struct {
	mu sync.Mutex
	// reserved has the function that stops each reservation's eviction, or nil while awaited is 0.
	reserved       map[*server.Delivery]func()
	awaited        int                // see AwaitingClient
	releaseBacklog context.CancelFunc // nil unless the backlog has a reservation
}

// ReserveOutput waits until n bytes of messages for the client may be in memory, and holds them until ctx or the
// connection ends. It reports false if that happens first. A client that keeps them from others is disconnected: soon
// if it does not read, and otherwise after server.StallTimeout. Any goroutine may call it.
func (c *Conn) ReserveOutput(ctx context.Context, n int) bool {
	ctx, cancel := context.WithCancel(ctx)
	unlink := context.AfterFunc(c.ctx, cancel)
	context.AfterFunc(ctx, func() { unlink() })
	for ctx.Err() == nil {
		memory := c.beginOutput(n)
		if memory == nil {
			return true
		}
		reserved := memory.Enter(ctx, server.IdleTimeout)
		if reserved {
			c.keepOutput(ctx, memory, n)
			context.AfterFunc(ctx, memory.Keeping(c.client.Conn))
			return true
		}
	}
	return false
}

// OutputReserver returns ReserveOutput, or nil if the server is not limited.
func (c *Conn) OutputReserver() func(context.Context, int) bool {
	if !c.server.Limited() {
		return nil
	}
	return c.ReserveOutput
}

// TryReserveOutput is ReserveOutput if that needs no wait. It disconnects only a client that does not read. ctx must
// end with the connection.
func (c *Conn) TryReserveOutput(ctx context.Context, n int) bool {
	memory := c.beginOutput(n)
	if memory == nil {
		return true
	}
	reserved := memory.TryEnter()
	if reserved {
		c.keepOutput(ctx, memory, n)
	}
	return reserved
}

func (c *Conn) beginOutput(n int) *server.Delivery {
	_, memory := c.server.Deliveries.Begin(c.ctx, n)
	memory.ChargeTo(c.Principal())
	return memory
}

func (c *Conn) keepOutput(ctx context.Context, memory *server.Delivery, n int) {
	memory.Leave(int64(n))
	c.changeOutput(func(o *output) {
		if o.reserved == nil {
			o.reserved = map[*server.Delivery]func(){}
		}
		o.reserved[memory] = nil
	})
	context.AfterFunc(ctx, func() {
		c.changeOutput(func(o *output) {
			if stop := o.reserved[memory]; stop != nil {
				stop()
			}
			delete(o.reserved, memory)
		})
		memory.Close()
	})
}

// changeOutput makes a change under the lock, and then starts or stops the evictions.
func (c *Conn) changeOutput(change func(*output)) {
	o := &c.output
	o.mu.Lock()
	defer o.mu.Unlock()
	change(o)
	for memory, stop := range o.reserved {
		switch {
		case o.awaited > 0 && stop == nil:
			o.reserved[memory] = memory.Sending(c.client.Conn)
		case o.awaited == 0 && stop != nil:
			stop()
			o.reserved[memory] = nil
		}
	}
}

// AwaitingClient adds to the number of outputs that wait for the client, for example for its flow control. Send calls
// it by itself. Any goroutine may call it.
func (c *Conn) AwaitingClient(delta int) {
	if c.server.Limited() {
		c.changeOutput(func(o *output) { o.awaited += delta })
	}
}

// BacklogLimit returns the size of Options.Backlog above which the reader has to wait for the writer. That is
// BacklogMax, unless a limited server has no memory for it.
func (c *Conn) BacklogLimit() int {
	if !c.server.Limited() || c.opts.Backlog() <= SmallOutput {
		return BacklogMax
	}
	var reserved bool
	c.changeOutput(func(o *output) { reserved = o.releaseBacklog != nil })
	if reserved {
		return BacklogMax
	}
	ctx, cancel := context.WithCancel(c.ctx)
	reserved = c.TryReserveOutput(ctx, BacklogMax)
	if !reserved {
		cancel()
		return SmallOutput
	}
	c.changeOutput(func(o *output) { o.releaseBacklog = cancel })
	c.Wake() // the writer may have finished meanwhile
	return BacklogMax
}

// checkBacklog returns the memory of a backlog that has been written.
func (c *Conn) checkBacklog() {
	if !c.server.Limited() || c.opts.Backlog == nil || c.opts.Backlog() > SmallOutput {
		return
	}
	c.changeOutput(func(o *output) {
		if o.releaseBacklog != nil {
			o.releaseBacklog()
			o.releaseBacklog = nil
		}
	})
}
