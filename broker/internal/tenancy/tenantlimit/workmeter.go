package tenantlimit

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A tenant saves unused quota for workBurst. One that uses more than half of the quota saves it only for
	// busyWorkBurst, because its bursts are what delays the others.
	workBurst, busyWorkBurst = time.Second, 20 * time.Millisecond
	// A smaller debt is waited for like workDebtMin. A connection can then send several messages, which share a batch.
	workDebtMin = 10 * time.Millisecond
	// workDebtMax keeps every wait below server.HoldMax, from which front ends refuse a request.
	workDebtMax = 500 * time.Millisecond
)

// workMeter counts one tenant's estimated work on this broker. It takes no lock while there is no quota. A nil
// workMeter counts nothing.
type workMeter struct {
	// These cover the current interval.
	work              atomic.Int64 // ns
	active, throttled atomic.Bool

	throttledFor atomic.Int64 // ns, in all intervals
	limited      atomic.Bool  // quota is not 0

	// Only the caller of processor.adjust uses these.
	rate       float64
	recent     [measuredIntervals]float64 // the rates of single intervals, newest first
	lastActive time.Time

	mu    sync.Mutex
	quota float64
	burst time.Duration
	due   time.Time // when the quota will have made up for all work
}

func (m *workMeter) charge(cost time.Duration) {
	if m == nil || cost == 0 {
		return
	}
	m.work.Add(int64(cost))
	if !m.limited.Load() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.quota > 0 {
		now := time.Now()
		debt := max(m.due.Sub(now), -m.burst) + time.Duration(float64(cost)/m.quota)
		m.due = now.Add(min(debt, workDebtMax))
	}
}

// moved charges for records that were written or read.
func (m *workMeter) moved(bytes int) {
	if m != nil {
		m.active.Store(true)
		m.charge(time.Duration(bytes) * byteCost)
	}
}

// wait returns from half to one and a half times the debt. With equal waits, all connections of the tenant would send
// their next requests at the same moment.
func (m *workMeter) wait() time.Duration {
	if m == nil || !m.limited.Load() {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	debt := time.Until(m.due)
	if debt <= 0 {
		return 0
	}
	m.throttled.Store(true)
	debt = max(debt, workDebtMin)
	return debt/2 + rand.N(debt)
}

// sample ends an interval. The rate rises at once and falls gradually, so that a short stall changes no decision.
func (m *workMeter) sample(now time.Time, elapsed time.Duration) {
	rate := float64(m.work.Swap(0)) / float64(elapsed)
	m.rate = max(rate, (m.rate+rate)/2)
	copy(m.recent[1:], m.recent[:])
	m.recent[0] = rate
	active := m.active.Swap(false)
	if active {
		m.lastActive = now
	}
	throttled := m.throttled.Swap(false)
	if throttled {
		m.throttledFor.Add(int64(elapsed))
	}
}

// peak returns the highest rate of a measurement. A stall, or the quota of another broker, can have lowered the others.
// It leaves out the first interval, in which the requests arrive that have waited.
func (m *workMeter) peak() float64 { return slices.Max(m.recent[:measuredIntervals-1]) }

func (m *workMeter) setQuota(quota float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.quota, m.burst = quota, workBurst
	if m.rate > quota/2 {
		m.burst = busyWorkBurst
	}
	m.limited.Store(quota > 0)
}
