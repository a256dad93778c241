package dispatch

import (
	"sync/atomic"
	"time"
)

// A worker that is busy with a task does not read its socket, so its next messages stay in the broker's memory. A few
// dozen such workers fill a budget, and then every consumer of that budget has the smallest window. So there is a
// second budget, which only consumers that keep reading can use.
//
// The invariants:
//
//  1. All unwritten deliveries of a consumer count in one budget. It changes budgets only while it holds no more than
//     any consumer may, so a change takes no budget beyond what it would admit.
//  2. A consumer enters the second budget only after it has read more than its sockets can buffer.
//  3. One that stalls there keeps what it has. One that becomes slow gets the smallest window, and so leaves.

const (
	// A consumer is fast when it has read fastBytes, and no write has been slow meanwhile. A write is slow if it takes
	// longer than slowWrite, and as long again for each MiB.
	fastBytes = 2 * windowMax
	slowWrite = time.Second
)

// budgets hold the bytes that the receivers of a broker have yet to write. Each is limited to limits.unwritten.
type budgets struct{ common, fast atomic.Int64 }

func (b *budgets) used() int64 { return b.common.Load() + b.fast.Load() }

// limitOf returns how much one of the two budgets may hold at present.
func (d *Dispatcher) limitOf(budget *atomic.Int64) int64 {
	all := d.unwritten.used()
	other := all - budget.Load()
	return min(d.limits.unwritten, d.claim.Limit(2*d.limits.unwritten, all)-other)
}

// tight reports whether half of a budget is in use.
func (d *Dispatcher) tight(budget *atomic.Int64) bool { return budget.Load() > d.limitOf(budget)/2 }

// pace is how promptly a consumer's client reads.
type pace struct {
	since  time.Time // of the last write, or of the first delivery after all were written
	prompt int       // bytes of memory that writes have freed since the last slow one, up to fastBytes
}

func (p *pace) wrote(memory int, now time.Time) {
	p.prompt = min(p.prompt+memory, fastBytes)
	if now.Sub(p.since) > slowWrite+slowWrite*time.Duration(memory)/(1<<20) {
		p.prompt = 0
	}
	p.since = now
}

func (p *pace) fast() bool { return p.prompt == fastBytes }

func (c *consumer) budget() *atomic.Int64 {
	if c.inFastBudget {
		return &c.p.d.unwritten.fast
	}
	return &c.p.d.unwritten.common
}

func (c *consumer) hasRoom() bool { return c.budget().Load() < c.p.d.limitOf(c.budget()) }

// chooseBudget moves a fast consumer to the second budget while the common one is tight and fuller, and moves it back
// afterwards.
func (c *consumer) chooseBudget() {
	d, held := c.p.d, int64(c.unwritten.Memory)
	if held > 2*windowMin {
		return
	}
	common := &d.unwritten.common
	wanted := c.pace.fast() && d.tight(common) && d.unwritten.fast.Load() < common.Load()
	if wanted == c.inFastBudget {
		return
	}
	c.budget().Add(-held)
	c.inFastBudget = wanted
	c.budget().Add(held)
}

// windowLimit is the largest window that the consumer may have now.
func (c *consumer) windowLimit() int {
	leaving := c.inFastBudget && !c.pace.fast()
	if leaving || c.p.d.tight(c.budget()) {
		return windowMin
	}
	return windowMax
}

// firstWindow is the window of a new consumer.
func (d *Dispatcher) firstWindow() int {
	if d.tight(&d.unwritten.common) {
		return windowMin
	}
	return windowFirst
}
