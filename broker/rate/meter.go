// Package rate counts messages, and turns the counts into rates. Queues, subscriptions, exchanges, producers and
// consumers of all protocols use it.
//
// A Meter is a field of the object that it measures, so it needs no registry and goes away with that object. It has no
// timer either. Time is divided into windows, and the first call in a new window notes the totals at its start. A rate
// is the increase since the start of the previous window, so it covers the last one to two windows.
//
// Nothing is replicated or stored. The totals of a new leader begin at zero, and its rates are right after two windows
// at the latest. Until then they are too low, and never too high.
package rate

import (
	"sync"
	"sync/atomic"
	"time"
)

// Window is the shortest period that a rate covers.
const Window = 5 * time.Second

// MeterBytes is the memory of a Meter that has counted something.
const MeterBytes = 384

// Kind is something that a Meter counts.
type Kind uint8

// The kinds, as brokers send them to each other: never renumber.
const (
	// Published counts the messages that have entered a partition, queue or exchange, or left a producer.
	Published Kind = iota
	PublishedBytes
	// Each delivery has exactly one of the next four kinds. Got is for RabbitMQ's basic.get, and NoAck is for a
	// consumer that does not acknowledge.
	Delivered
	DeliveredNoAck
	Got
	GotNoAck
	// DeliveredBytes is the size of all deliveries.
	DeliveredBytes
	// GotEmpty counts the basic.get requests that have found no message.
	GotEmpty
	// Redelivered counts the messages that are delivered again.
	Redelivered
	Acknowledged
	Expired
	// Routed counts the copies that an exchange has passed to queues.
	Routed
	// Confirmed counts publisher confirms.
	Confirmed
	// Returned and Dropped count the messages without a route, with and without the flag mandatory.
	Returned
	Dropped

	kinds
)

// Meter counts for one object, and is safe for concurrent use. The zero value is ready, and allocates its counters when
// it first counts. A nil *Meter counts nothing.
type Meter struct{ counters atomic.Pointer[counters] }

type counters struct {
	totals [kinds]atomic.Int64
	window atomic.Int64 // the number of the current window; it changes only with mu

	mu                sync.Mutex
	previous, current [kinds]int64 // the totals at the start of these windows
}

// Add counts n of a kind.
func (m *Meter) Add(kind Kind, n int) {
	if n > 0 {
		m.Tally().Add(kind, n)
	}
}

// Tally adds to several kinds of a Meter with one look at the clock. Do not keep one.
type Tally struct{ counters *counters }

// Tally returns the counters for the present moment. It takes a lock once in a window.
func (m *Meter) Tally() Tally {
	if m == nil {
		return Tally{}
	}
	if m.counters.Load() == nil {
		m.counters.CompareAndSwap(nil, new(counters))
	}
	c := m.counters.Load()
	if c.window.Load() != time.Now().UnixNano()/int64(Window) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.advance()
	}
	return Tally{c}
}

// Add counts n of a kind.
func (t Tally) Add(kind Kind, n int) {
	if t.counters != nil && n > 0 {
		t.counters.totals[kind].Add(int64(n))
	}
}

// advance moves to the current window, and returns how much of it has passed. It needs mu. After an idle window or a
// step of the clock, no earlier count belongs to the rate.
func (c *counters) advance() time.Duration {
	now := time.Now().UnixNano()
	window := now / int64(Window)
	if last := c.window.Load(); window != last {
		c.previous = c.current
		for kind := range kinds {
			c.current[kind] = c.totals[kind].Load()
		}
		if window != last+1 {
			c.previous = c.current
		}
		c.window.Store(window)
	}
	return time.Duration(now % int64(Window))
}

// Read returns the totals and rates. It returns nil if the Meter has never counted.
func (m *Meter) Read() Readings {
	if m == nil || m.counters.Load() == nil {
		return nil
	}
	c := m.counters.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	seconds := (Window + c.advance()).Seconds()
	out := make(Readings, kinds)
	for kind := range kinds {
		total := c.totals[kind].Load()
		out[kind] = Reading{Total: total, PerSecond: float64(total-c.previous[kind]) / seconds}
	}
	return out
}

// ReadKind returns the total and rate of one kind. Unlike Read, it allocates nothing.
func (m *Meter) ReadKind(kind Kind) Reading {
	if m == nil || m.counters.Load() == nil {
		return Reading{}
	}
	c := m.counters.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	seconds := (Window + c.advance()).Seconds()
	total := c.totals[kind].Load()
	return Reading{Total: total, PerSecond: float64(total-c.previous[kind]) / seconds}
}
