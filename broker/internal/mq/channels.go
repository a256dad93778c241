package mq

import "github.com/flotilla-log/flotilla/broker/rate"

// ChannelInfo describes a channel of an AMQP 0-9-1 connection to operators.
type ChannelInfo struct {
	Number                  uint16
	Confirms, Transactional bool
	// Prefetch applies to each new consumer, and GlobalPrefetch to all together. Zero is no limit.
	Prefetch, GlobalPrefetch int
	Consumers                int
	// Unacknowledged counts deliveries, and Unconfirmed counts publishes.
	Unacknowledged, Unconfirmed int
	// Uncommitted and UncommittedAcks count the publishes and the settlements of the open transaction.
	Uncommitted, UncommittedAcks int
	// Rates counts the channel's publishes, confirms, deliveries and acknowledgements. It is nil before the first.
	Rates rate.Readings
}
