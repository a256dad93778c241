// Package pool has what all resources that clients share have in common: the share of each tenant, user and
// connection, the usage that metrics report, and the warning at the limit.
package pool

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Usage is the state of a pool, in bytes. The name is a metric label.
type Usage struct {
	Name        string
	Used, Limit int64
}

// Add includes a part of the pool.
func (u *Usage) Add(used, limit int64) {
	u.Used += used
	u.Limit += limit
}

// Warning logs that a pool is at its limit, at most once a minute. It is safe for concurrent use. A nil Warning logs
// nothing.
type Warning struct {
	logger hclog.Logger
	pool   string
	last   atomic.Pointer[time.Time]
}

// NewWarning returns the Warning of a pool.
func NewWarning(logger hclog.Logger, pool string) *Warning {
	return &Warning{logger: logger, pool: pool}
}

// Log takes keys and values that say who was refused.
func (w *Warning) Log(details ...any) {
	if w == nil {
		return
	}
	last := w.last.Load()
	if last != nil && time.Since(*last) < time.Minute {
		return
	}
	first := w.last.CompareAndSwap(last, new(time.Now()))
	if first {
		w.logger.Warn("a shared pool has reached a limit", append([]any{"pool", w.pool}, details...)...)
	}
}
