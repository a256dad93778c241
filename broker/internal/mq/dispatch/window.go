package dispatch

import (
	"bytes"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Windows keep the usual case within the broker's memory, but their sum has no limit. So a proxy also checks each
// delivery on arrival. When its budget is used up (budgets.go), a consumer may hold only twice windowMin. Stalled
// clients then cannot block the small messages of others. A larger message needs a reservation (reservation.go).

// charge returns the deliveries for which there is memory. If there are others, it pauses the consumer and returns them
// to the queue, as well as all that follow, which keeps their order.
func (c *consumer) charge(deliveries []mq.Delivery) []mq.Delivery {
	if c.unwritten.Size == 0 {
		c.pace.since = time.Now()
	}
	n := 0
	c.meanSize = sizeOf(deliveries) / max(len(deliveries), 1)
	for ; n < len(deliveries) && c.window > 0; n++ {
		size := deliveries[n].Size
		memory := size + mq.DeliveryOverhead
		fits := c.hasRoom() || c.unwritten.Memory+memory <= 2*windowMin
		if !fits {
			fits = c.useReservation(memory)
		}
		if !fits {
			c.lacked = memory
			c.grant(0)
			break
		}
		c.budget().Add(int64(c.unwritten.Add(1, size)))
	}
	if rest := deliveries[n:]; len(rest) > 0 {
		c.unreported += sizeOf(rest)
		c.sendSettlement(mq.Return, tokensOf(rest))
		c.returned = c.settled
		c.bounce(len(rest))
	}
	return deliveries[:n]
}

// copyBodies keeps a message that waits for its client from holding the whole batch in which it was read or sent. It
// does so only under a memory limit. A local volatile queue still has its messages, and they are in no batch.
func (c *consumer) copyBodies(deliveries []mq.Delivery) {
	if q := c.p.queue; c.reserve == nil || q.Topic == "" && q.Home == c.p.d.route.ID {
		return
	}
	for _, d := range deliveries {
		if len(d.Message.Body) < batchBytes/4 {
			d.Message.Body = bytes.Clone(d.Message.Body)
		}
	}
}

// pause returns deliveries that the client has not seen. Until the queue has them back, charge also returns all that
// follow.
func (c *consumer) pause(unseen []mq.Delivery) {
	c.discharge(sizeOf(unseen))
	c.grant(0)
	c.settle(mq.Return, tokensOf(unseen))
	c.returned = c.settled
	c.resume(false)
}

// discharge returns the memory that it has freed.
func (c *consumer) discharge(bytes int) (memory int) {
	c.unreported += min(bytes, c.unwritten.Size)
	memory = c.unwritten.Remove(bytes)
	c.budget().Add(-int64(memory))
	return memory
}

// Written implements mq.Consumer.
func (c *consumer) Written(bytes int) {
	if m := c.unlessMerged(func() { c.written(bytes) }); m != nil {
		m.written(bytes)
	}
}

func (c *consumer) written(bytes int) {
	freed := c.discharge(bytes)
	c.pace.wrote(freed, time.Now())
	c.chooseBudget()
	if r := c.reservation; r != nil && r.used && c.unwritten.Memory <= 2*windowMin {
		c.endReservation()
		c.lacked = 0
	}
	if c.window > 0 && c.unreported >= c.window/4 {
		c.grant(c.nextWindow(max(2*c.window, windowMin)))
	}
	c.resume(false)
}

// nextWindow returns the window to grant in place of the wanted one. The home counts only the sizes of messages, so
// the window leaves room for their overhead.
func (c *consumer) nextWindow(wanted int) int {
	most := int64(c.windowLimit())
	if size := int64(c.meanSize); size > 0 {
		most = most * size / (size + mq.DeliveryOverhead)
	}
	return min(wanted, int(most))
}

// resume lets a paused consumer try again, once it has written all its messages and the others are back in the queue.
// One that can get no memory tries only in the periodic check.
func (c *consumer) resume(periodic bool) {
	awaitsMemory := c.reservation != nil && c.reservation.bytes == 0
	if c.window > 0 || c.unwritten.Size > 0 || c.returned > c.p.stored || awaitsMemory {
		return
	}
	if r := c.reservation; r != nil && !r.open {
		c.openReservation(r)
		return
	}
	c.endReservation()
	fits := c.hasRoom() || c.lacked <= 2*windowMin
	switch {
	case fits, periodic && c.reserve == nil:
		c.lacked = 0
		c.grant(c.nextWindow(windowFirst))
	case c.reserve != nil && c.phase == consuming:
		c.awaitReservation()
	}
}

func (c *consumer) grant(window int) {
	c.p.send(frame{kind: kindWindow, consumer: c.id, number: uint64(c.unreported), window: window})
	c.window, c.unreported = window, 0
}
