package mq

import "time"

// DeliveryOverhead is the memory of a decoded Delivery besides its Size.
const DeliveryOverhead = 512

// Unwritten counts the deliveries that a front end has yet to report to Consumer.Written.
type Unwritten struct {
	// Size is the sum of their sizes, and Memory also has their overhead.
	Size, Memory int
}

// Add counts deliveries with a total size, and returns their memory.
func (u *Unwritten) Add(count, size int) (memory int) {
	memory = size + count*DeliveryOverhead
	u.Size += size
	u.Memory += memory
	return memory
}

// Remove takes the argument of Consumer.Written, and returns the proportional part of the memory.
func (u *Unwritten) Remove(size int) (memory int) {
	memory = u.Memory
	if size < u.Size {
		memory = int(int64(u.Memory) * int64(size) / int64(u.Size))
	}
	u.Size -= min(size, u.Size)
	u.Memory -= memory
	return memory
}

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
