package tenantlimit

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A broker saves unused throughput for localBurst, and the cluster for clusterBurst. clusterBurst must cover the
	// traffic of other brokers, which is charged in lumps of up to two intervals.
	localBurst   = time.Second
	clusterBurst = 3 * time.Second
	// A broker without recent traffic gets 1/ramp of the limit, and any other gets up to ramp times its demand.
	// Otherwise each broker would admit the whole limit until it learns that the others do too.
	ramp = 3
	// demandDecay is the part of the demand that is remembered after an interval.
	demandDecay = 0.9
	// waitMax bounds one wait. The debt remains.
	waitMax = time.Hour
)

// flow is one broker's traffic for one tenant in one direction.
type flow struct {
	total     int64 // bytes since the broker started
	rate      int64 // bytes per second in the last interval
	throttled bool  // clients wanted more than rate
}

// meter limits one rate with two token buckets, which can be overdrawn. The local bucket fills at this broker's share
// of the limit. Shares follow demand with a delay, so their sum can exceed the limit. The cluster bucket recovers that
// excess: it fills at the limit, and is charged with the traffic of all brokers.
type meter struct {
	total       atomic.Int64 // bytes on this broker
	clusterRate atomic.Int64 // bytes per second

	mu             sync.Mutex
	limit          int64
	share          float64 // bytes per second
	local, cluster float64 // bytes taken from the full buckets
	demand         float64 // recent peak rate, without the last interval, which other brokers may not know yet
	refilled       time.Time
	throttled      bool
	last           flow
	others         []flow
}

// refill brings the buckets up to date. A new limit starts with full buckets. The caller holds mu.
func (m *meter) refill(now time.Time, limit int64) {
	if limit != m.limit {
		m.limit, m.share, m.local, m.cluster = limit, m.shareOf(limit), 0, 0
	}
	if passed := now.Sub(m.refilled).Seconds(); passed > 0 {
		m.local = max(0, m.local-passed*m.share)
		m.cluster = max(0, m.cluster-passed*float64(limit))
		m.refilled = now
	}
}

// localDebt is in seconds, and negative while the bucket has tokens. The caller holds mu.
func (m *meter) localDebt() float64 { return m.local/m.share - localBurst.Seconds() }

func (m *meter) use(now time.Time, limit int64, bytes int) {
	if m.total.Add(int64(bytes)); limit == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refill(now, limit)
	m.local += float64(bytes)
	m.cluster += float64(bytes)
	m.throttled = m.throttled || m.localDebt() > 0
}

// wait returns the time until neither bucket is overdrawn.
func (m *meter) wait(now time.Time, limit int64) time.Duration {
	if limit == 0 {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refill(now, limit)
	seconds := max(0, m.localDebt(), m.cluster/float64(limit)-clusterBurst.Seconds())
	return time.Duration(min(seconds, waitMax.Seconds()) * float64(time.Second))
}

// sample ends an interval of the given length.
func (m *meter) sample(now time.Time, limit int64, length time.Duration) flow {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refill(now, limit)
	total := m.total.Load()
	m.demand = max(m.demand*demandDecay, float64(m.last.rate))
	m.last = flow{total, int64(float64(total-m.last.total) / length.Seconds()), m.throttled}
	m.throttled = limit > 0 && m.localDebt() > 0
	return m.last
}

// traffic is what the other brokers report of one meter.
type traffic struct {
	flows []flow
	bytes int64 // since their previous reports
}

func (t *traffic) add(now, before flow) {
	t.flows = append(t.flows, now)
	t.bytes += max(0, now.total-before.total) // a restart resets the total
}

func (m *meter) learn(now time.Time, limit int64, t traffic) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refill(now, limit)
	m.others = t.flows
	m.share = m.shareOf(limit)
	m.cluster += float64(t.bytes)
	rate := m.last.rate
	for _, f := range t.flows {
		rate += f.rate
	}
	m.clusterRate.Store(rate)
}

// shareOf returns the rate that this broker admits. The caller holds mu.
func (m *meter) shareOf(limit int64) float64 {
	initial := float64(limit) / float64(min(ramp, len(m.others)+1))
	return min(fairShare(limit, m.others), max(initial, ramp*m.demand))
}

// fairShare returns the max-min fair share of a broker with unlimited demand. Brokers that need less than an equal
// share keep what they use, and the others divide the rest.
func fairShare(limit int64, others []flow) float64 {
	var demands []float64
	for _, f := range others {
		if !f.throttled {
			demands = append(demands, float64(f.rate))
		}
	}
	slices.Sort(demands)
	left, brokers := float64(limit), float64(len(others)+1)
	for _, d := range demands {
		if d < left/brokers {
			left, brokers = left-d, brokers-1
		}
	}
	return left / brokers
}
