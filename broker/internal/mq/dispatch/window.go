package dispatch

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Windows keep the usual case within the broker's memory, but their sum has no limit. So a proxy also checks each
// delivery on arrival. When the budget is used up, a consumer may hold only twice windowMin. Stalled clients then
// cannot block the small messages of others.

// window returns the window to grant in place of the wanted one.
func (d *Dispatcher) window(wanted int) int {
	if d.unwritten.Load() > d.unwrittenLimit()/2 {
		return windowMin
	}
	return min(wanted, windowMax)
}

func (d *Dispatcher) hasRoom() bool { return d.unwritten.Load() < d.unwrittenLimit() }

func (d *Dispatcher) unwrittenLimit() int64 {
	return d.claim.Limit(d.limits.unwritten, d.unwritten.Load())
}

// charge returns the deliveries for which there is memory. If there are others, it pauses the consumer and returns them
// to the queue, as well as all that follow, which keeps their order.
func (c *consumer) charge(deliveries []mq.Delivery) []mq.Delivery {
	d, n := c.p.d, 0
	for ; n < len(deliveries) && c.window > 0; n++ {
		size := deliveries[n].Size
		if !d.hasRoom() && c.unwritten+size > 2*windowMin {
			c.grant(0)
			break
		}
		c.unwritten += size
		d.unwritten.Add(int64(size))
	}
	if rest := deliveries[n:]; len(rest) > 0 {
		c.unreported += sizeOf(rest)
		c.sendSettlement(mq.Return, tokensOf(rest))
		c.returned = c.settled
		c.bounce(len(rest))
	}
	return deliveries[:n]
}

// pause returns deliveries that the client has not seen. Until the queue has them back, charge also returns all that
// follow.
func (c *consumer) pause(unseen []mq.Delivery) {
	c.discharge(sizeOf(unseen))
	c.grant(0)
	c.settle(mq.Return, tokensOf(unseen))
	c.returned = c.settled
	if c.p.d.hasRoom() {
		c.resume()
	}
}

func (c *consumer) discharge(bytes int) {
	bytes = min(bytes, c.unwritten)
	c.unwritten -= bytes
	c.unreported += bytes
	c.p.d.unwritten.Add(-int64(bytes))
}

// Written implements mq.Consumer.
func (c *consumer) Written(bytes int) {
	if m := c.unlessMerged(func() { c.written(bytes) }); m != nil {
		m.written(bytes)
	}
}

func (c *consumer) written(bytes int) {
	c.discharge(bytes)
	if c.window > 0 && c.unreported >= c.window/4 {
		c.grant(c.p.d.window(2 * c.window))
	} else if c.window == 0 && c.p.d.hasRoom() {
		c.resume()
	}
}

// resume lets a paused consumer try again, once it has written all its messages and the others are back in the queue.
func (c *consumer) resume() {
	if c.window == 0 && c.unwritten == 0 && c.returned <= c.p.stored {
		c.grant(c.p.d.window(windowFirst))
	}
}

func (c *consumer) grant(window int) {
	c.p.send(frame{kind: kindWindow, consumer: c.id, number: uint64(c.unreported), window: window})
	c.window, c.unreported = window, 0
}
