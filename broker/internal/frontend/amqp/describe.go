package amqp

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// describeChannels lists the open channels, in no order. Any goroutine may call it.
func (c *conn) describeChannels() []mq.ChannelInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := make([]mq.ChannelInfo, 0, len(c.channels))
	for _, ch := range c.channels {
		if !ch.closed.Load() {
			list = append(list, ch.describe())
		}
	}
	return list
}

// describe needs conn.mu.
func (ch *channel) describe() mq.ChannelInfo {
	info := mq.ChannelInfo{Number: ch.id, Prefetch: ch.consumerPrefetch, GlobalPrefetch: ch.prefetch,
		Consumers: len(ch.consumers), Unacknowledged: ch.unacked.live, Rates: ch.meter.Read()}
	if ch.confirms != nil {
		info.Confirms = true
		info.Unconfirmed = int(ch.published.Load() - ch.confirms.reported)
	}
	if ch.tx != nil {
		info.Transactional = true
		info.Uncommitted, info.UncommittedAcks = len(ch.tx.publishes), len(ch.tx.settled)
	}
	return info
}

// countDelivery counts a message that the channel sends to its client.
func (ch *channel) countDelivery(kind rate.Kind, d *mq.Delivery) {
	tally := ch.meter.Tally()
	tally.Add(kind, 1)
	if d.Count > 1 {
		tally.Add(rate.Redelivered, 1)
	}
}
