package stall

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// defaultClients is the size of a crowd for which a path gives its numbers of messages.
const defaultClients = 300

// manner is how the clients of a crowd stall.
type manner struct {
	name           string
	sending, large bool
}

func (p path) manners() (all []manner) {
	if p.receive != nil {
		all = append(all, manner{"read-large", false, true}, manner{"read-tiny", false, false})
	}
	if p.stallSenders {
		all = append(all, manner{"send-large", true, true}, manner{"send-tiny", true, false})
	}
	return all
}

// crowd is the stalled clients of one destination.
type crowd struct {
	destination
	manner  manner
	clients int
	// readBytes is what each reader takes before it stalls.
	readBytes int

	began   time.Time
	asking  context.Context // ends when all readers have asked for messages
	points  []*stallPoint
	sockets sync.Map
	ended   atomic.Int64
	lastEnd atomic.Value // the text of an error
}

func (c *cluster) newCrowd(p path, m manner, clients int) *crowd {
	size := markBytes
	if m.large {
		size = cmp.Or(p.largeBytes, largeBytes)
	}
	return &crowd{destination: c.newDestination(p, size), manner: m, clients: clients}
}

func (c *crowd) String() string { return c.path.listener + "/" + c.path.name + "/" + c.manner.name }

// fill sends the backlog.
func (c *crowd) fill(ctx context.Context) error {
	count, forAll, own := 20_000, 100_000, c.path.tinyCount
	if c.manner.large {
		count, forAll, own = 8, 150, c.path.largeCount
	}
	count = cmp.Or(own, count)
	if c.path.competing {
		count = max(cmp.Or(own, forAll)*c.clients/defaultClients, 1)
	}
	return c.send(ctx, 0, newBodies(count, c.size))
}

// prepare sends the messages that must be there before the clients.
func (c *crowd) prepare(ctx context.Context) error {
	if c.manner.sending || c.path.live {
		return nil
	}
	return c.fill(ctx)
}

// stall starts the clients, spread over the first brokers, and returns when it has proof that they have stalled. They
// end with ctx.
func (c *crowd) stall(ctx context.Context, brokers int) error {
	c.began = time.Now()
	asking, allAsked := context.WithCancel(ctx)
	defer allAsked()
	c.asking = asking
	bodies := newBodies(c.perSend(), c.size)
	for i := range c.clients {
		c.start(ctx, i%brokers, bodies)
	}
	if c.manner.sending {
		return eventually(ctx, c.checkSenders)
	}
	if err := eventually(ctx, c.checkAsked); err != nil {
		return err
	}
	allAsked()
	if !c.path.live {
		return eventually(ctx, c.checkPending)
	}
	filled := make(chan error, 1)
	go func() { filled <- c.fill(ctx) }()
	unproven := eventually(ctx, c.checkPending) // the broker may have evicted the clients by the end of fill
	return cmp.Or(<-filled, unproven)
}

// sentBytes is where a sender stops: late in a large message, or after the handshake and a few tiny ones.
func (c *crowd) sentBytes() int64 { return int64(max(c.size/8*7, 3001)) }

func (c *crowd) start(ctx context.Context, broker int, bodies [][]byte) {
	a, point := c.newActor(ctx, broker)
	a.stalls, point.sockets = true, &c.sockets
	c.points = append(c.points, point)
	run := func() error { return c.path.receive(ctx, a) }
	if c.manner.sending {
		point.writable.Store(c.sentBytes())
		run = func() error { return c.path.send(ctx, a, bodies) }
	} else {
		point.readable.Store(int64(c.readBytes))
		a.asked = func() { point.readsStopped.Store(true) }
		a.awaitOthers = func() { <-c.asking.Done() }
	}
	go func() {
		c.lastEnd.Store(fmt.Sprint(run()))
		c.ended.Add(1)
	}()
}

func (c *crowd) count(is func(*stallPoint) bool) (n int) {
	for _, p := range c.points {
		if is(p) {
			n++
		}
	}
	return n
}

func (c *crowd) unproven(format string, args ...any) error {
	return fmt.Errorf("%s: %s; %d of %d clients have ended, the last with: %v", c, fmt.Sprintf(format, args...),
		c.ended.Load(), c.clients, c.lastEnd.Load())
}

func (c *crowd) checkAsked() error {
	if n := c.count(func(p *stallPoint) bool { return p.readsStopped.Load() }); n < c.clients {
		return c.unproven("only %d clients have asked for messages", n)
	}
	return nil
}

// checkSenders does not expect all senders to reach their stall point, because backpressure stops the others earlier.
func (c *crowd) checkSenders() error {
	begun := c.count(func(p *stallPoint) bool { return p.writable.Load() < c.sentBytes() })
	cut := c.count(func(p *stallPoint) bool { return p.writable.Load() < 0 })
	if begun < c.clients || cut == 0 {
		return c.unproven("%d clients have begun to send, and %d have stopped in the middle", begun, cut)
	}
	return nil
}

// checkPending does not expect data for all readers, because the others wait for memory.
func (c *crowd) checkPending() error {
	open, pending, err := c.connections()
	if err == nil && pending == 0 && !c.path.waits {
		return c.unproven("the broker has no unsent data on any of %d connections", open)
	}
	return err
}

// connections counts those that the broker has not closed, and those of them on which it cannot send its data.
func (c *crowd) connections() (open, pending int, _ error) {
	const pendingBytesMin = 2 << 10 // more than a handshake or an error
	queues, err := sendQueues()
	for ports := range c.sockets.Range {
		unsent, established := queues[ports.(portPair)]
		if established {
			open++
		}
		if unsent >= pendingBytesMin {
			pending++
		}
	}
	return open, pending, err
}
