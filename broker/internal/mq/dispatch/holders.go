package dispatch

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// HolderHere finds the consumer at this broker that holds a delivery, and when it got it. part is the ID of the queue's
// part that has the message.
func (d *Dispatcher) HolderHere(part mq.QueueID, t mq.Token) (_ mq.ConsumerInfo, since time.Time, found bool) {
	p := lookup(d, d.proxies, part)
	if p == nil {
		return mq.ConsumerInfo{}, since, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.consumers {
		if since, ok := c.held[t]; ok {
			return c.info, since, true
		}
	}
	return mq.ConsumerInfo{}, since, false
}
