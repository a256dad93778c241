package mq

import "time"

// GiveBack returns deliveries that the client never saw, so that they do not count as redelivered.
func GiveBack(to Consumer, deliveries []Delivery) {
	if len(deliveries) == 0 {
		return
	}
	tokens, size := make([]Token, len(deliveries)), 0
	for i, d := range deliveries {
		tokens[i], size = d.Token, size+d.Size
	}
	to.Settle(Return, tokens...)
	to.Written(size)
}

// WrittenAfter calls Consumer.Written after a delay, without waiting for it. A listener thus throttles deliveries.
func WrittenAfter(to Consumer, size int, delay time.Duration) {
	if delay > 0 {
		time.AfterFunc(delay, func() { to.Written(size) })
	} else {
		to.Written(size)
	}
}
