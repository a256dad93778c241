package tenantlimit

import (
	"cmp"
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/batching"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// On busy processors, a small tenant's request waits behind a large tenant's at every step. Go has no priorities, so
// the broker keeps some processor time idle instead. It gives all tenants, including the default one, the same quota
// of estimated work, and adjusts that quota to the measured load. Front ends enforce it like request_percentage.
//
//  1. There is a quota only while a tenant other than the largest is active.
//  2. When the load reaches loadHigh, the broker measures the tenants' work for measuredIntervals more. If the load is
//     that high in one of them, the quota begins. It then falls and rises to keep the load at loadTarget.
//  3. It stays above twice the smallest active tenant's work, above quotaMin, and above keptMin of the largest
//     measured work. That matters more than loadTarget, which small requests or other processes can put out of reach.
//  4. It ends when no tenant has used half of it for unusedMax.
//  5. It delays requests, and never refuses one.
//  6. A quota hides that a tenant's demand has grown, so it is lifted for a new measurement every measureEvery. Brokers
//     do that at the same time of day, because a client that one of them throttles also sends less to the others.

const (
	// adjustEvery is longer than the sampling interval of batching.CPU.
	adjustEvery          = 500 * time.Millisecond
	loadHigh, loadTarget = 0.75, 0.6
	// growthMax bounds the factor of one increase.
	growthMax = 1.15
	// gain is above 1 because the load falls less than the traffic does: fewer requests share each sync.
	gain = 1.5
	// quotaMin is for each processor. Quotas and rates of work are in estimated seconds per second.
	quotaMin = 0.02
	// keptMin leaves a tenant half of its throughput, with a margin for the error of the measurement.
	keptMin = 0.65
	// Measurements take less than a hundredth of the time, so they do not decide the p99 of the other tenants.
	measuredIntervals, measureEvery = 4, 4 * time.Minute
	// A tenant is active for activeFor after it has written or read a record.
	activeFor = 5 * time.Second
	unusedMax = 5 * time.Second
)

// processor divides the processors of one broker. Only the caller of adjust uses the fields that are not atomic.
type processor struct {
	tenants atomic.Pointer[map[tenancy.Key]*workMeter] // nil in a cluster without tenants

	quota, floor       float64 // 0: there is no quota
	adjusted, lastUsed time.Time
	measuring          int  // the intervals that are left of a measurement
	overloaded         bool // in any interval of that measurement
}

// ShareProcessors adjusts the tenants' quota of work until ctx ends.
func (l *Limiter) ShareProcessors(ctx context.Context) {
	tick := time.NewTicker(adjustEvery)
	defer tick.Stop()
	var cpu batching.CPU
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		var keys []tenancy.Key
		for _, t := range l.route.Metadata.Latest().Tenants {
			keys = append(keys, t.Key)
		}
		l.processor.setTenants(keys)
		l.processor.adjust(cpu.Load, cpu.Processors())
	}
}

// ThrottledTimes returns for how long each tenant has been held to its share of the processors.
func (l *Limiter) ThrottledTimes() map[string]time.Duration {
	times := map[string]time.Duration{}
	for k, m := range l.processor.all() {
		times[cmp.Or(k.Name(), "default")] = time.Duration(m.throttledFor.Load())
	}
	return times
}

func (p *processor) all() map[tenancy.Key]*workMeter {
	if all := p.tenants.Load(); all != nil {
		return *all
	}
	return nil
}

// of returns nil for a tenant that setTenants has not named.
func (p *processor) of(k tenancy.Key) *workMeter { return p.all()[k] }

// setTenants takes the tenants other than the default one.
func (p *processor) setTenants(keys []tenancy.Key) {
	if len(keys) == 0 {
		p.tenants.Store(nil)
		return
	}
	next := make(map[tenancy.Key]*workMeter, len(keys)+1)
	for _, k := range append([]tenancy.Key{tenancy.Default}, keys...) {
		next[k] = p.of(k)
		if next[k] == nil {
			next[k] = new(workMeter)
		}
	}
	p.tenants.Store(&next)
}

// adjust ends an interval. It asks for the load only while a tenant is active.
func (p *processor) adjust(load func() float64, procs float64) {
	now := time.Now()
	elapsed := now.Sub(p.adjusted)
	if elapsed < adjustEvery/2 { // the previous tick was late
		return
	}
	measureAgain := !now.Truncate(measureEvery).Equal(p.adjusted.Truncate(measureEvery))
	p.adjusted = now
	largest, smallest := 0.0, math.Inf(1)
	for _, m := range p.all() {
		m.sample(now, elapsed)
		largest = max(largest, m.rate)
		if now.Sub(m.lastActive) < activeFor {
			smallest = min(smallest, m.rate)
		}
	}
	if !math.IsInf(smallest, 1) {
		p.follow(load(), largest, max(2*smallest, quotaMin*procs))
	}
	if smallest >= largest { // no other tenant than the largest is active
		p.quota, p.measuring = 0, 0
	}
	if measureAgain && p.quota > 0 {
		p.quota, p.measuring = 0, measuredIntervals
	}
	for _, m := range p.all() {
		m.setQuota(p.quota)
	}
}

// measure applies rule 2 to an interval without a quota.
func (p *processor) measure(overloaded bool) {
	if p.measuring == 0 {
		if overloaded {
			p.measuring = measuredIntervals
		}
		return
	}
	if overloaded || p.measuring == measuredIntervals {
		p.overloaded = overloaded
	}
	p.measuring--
	if p.measuring > 0 || !p.overloaded {
		return
	}
	for _, m := range p.all() {
		p.quota = max(p.quota, m.peak())
	}
	p.floor, p.lastUsed = p.quota*keptMin, p.adjusted
}

// follow applies rules 2 to 4. largest is the highest rate of a tenant, and least is the lowest quota that is allowed.
func (p *processor) follow(load, largest, least float64) {
	if p.quota == 0 {
		p.measure(load >= loadHigh && largest > least)
	}
	if p.quota == 0 {
		return
	}
	if largest >= p.quota/2 {
		p.lastUsed = p.adjusted
		p.quota *= min(math.Pow(loadTarget/load, gain), growthMax)
	}
	p.quota = max(p.quota, p.floor, least)
	if p.adjusted.Sub(p.lastUsed) >= unusedMax {
		p.quota = 0
	}
}
