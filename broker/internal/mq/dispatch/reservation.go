package dispatch

import (
	"context"
	"time"
)

// A reservation that no message has used ends after unusedMin, because another consumer may have taken the message.
// That time doubles up to unusedMax, in case the queue is only slow.
const unusedMin, unusedMax = 200 * time.Millisecond, 10 * time.Second

// reservation is the front end's memory for one message that the Dispatcher's budget has no room for. See
// mq.Consume.Reserve. The proxy's mutex guards it.
type reservation struct {
	release context.CancelFunc
	bytes   int  // 0 while the consumer waits for the memory
	open    bool // the home may deliver
	used    bool // the receiver has the message
}

// awaitReservation resumes a paused consumer when the front end has memory for the message that it has returned.
func (c *consumer) awaitReservation() {
	ctx, cancel := context.WithCancel(c.p.d.ctx)
	r, bytes := &reservation{release: cancel}, c.lacked
	c.reservation = r
	c.p.d.spawn(func() {
		reserved := c.reserve(ctx, bytes)
		c.locked(func() {
			if !reserved || c.reservation != r { // the consumer or its connection has ended
				return
			}
			r.bytes = bytes
			c.resume(false) // it may have returned more messages meanwhile, which must go first
		})
	})
}

// openReservation asks the home for the message.
func (c *consumer) openReservation(r *reservation) {
	r.open = true
	c.grant(windowMin)
	c.unusedWait = min(max(2*c.unusedWait, unusedMin), unusedMax)
	time.AfterFunc(c.unusedWait, func() { c.expire(r) })
}

func (c *consumer) expire(r *reservation) {
	c.locked(func() {
		if c.reservation == r && !r.used {
			c.endReservation()
		}
	})
}

// useReservation reports whether the consumer had a reservation for a message. The message may be another one than the
// consumer has returned, and somewhat larger.
func (c *consumer) useReservation(bytes int) bool {
	r := c.reservation
	if r == nil || r.used || bytes > 2*r.bytes {
		return false
	}
	r.used, c.unusedWait = true, 0
	return true
}

func (c *consumer) endReservation() {
	if c.reservation != nil {
		c.reservation.release()
		c.reservation = nil
	}
}
