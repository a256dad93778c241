package presence

import "time"

const (
	// StalledTimeout is how long a lease lasts without a renewal while its broker is Stalled. A process that gets no CPU
	// at all for so long hangs, and other clients wait for its messages and names.
	StalledTimeout = 15 * time.Second
	// HeardTimeout is how long a lease lasts without a renewal in any case. It is shorter than the time for which a
	// request of another client waits for the end of the lease.
	HeardTimeout = 45 * time.Second
	// HolderTimeout is how long a broker keeps its clients without a renewal, while a quorum of replicas is
	// Heard. No other broker is likely to serve them better, and a new leader does not count the time before its
	// election against the lease.
	HolderTimeout = 2 * time.Minute
	// releaseMargin allows for the holder's last call, which it does not interrupt, and for the different moments at
	// which the two sides notice a fault.
	releaseMargin = 3 * time.Second
)

// Silence measures the time without a renewal of a lease, and the evidence during that time. The caller adds the time
// in bounded steps, so that a pause of its own process ends no lease. The zero value follows a renewal.
type Silence struct {
	total time.Duration
	// unheard and absent are the times for which the state has been, without a break, less than Heard and Absent.
	unheard, absent time.Duration
	gone            bool
}

// Add adds a step, at whose end the other side has a state.
func (s *Silence) Add(step time.Duration, state State) {
	s.total += step
	s.unheard += step
	s.absent += step
	if state == Heard {
		s.unheard = 0
	}
	if state > Absent {
		s.absent = 0
	}
	s.gone = state == Gone
}

// Total returns the time since the last renewal.
func (s Silence) Total() time.Duration { return s.total }

// EndsLease reports whether a leader may end the lease, although its holder may still have clients. What those own
// exclusively has to wait for Releases. absentTimeout is the limit for a broker that is Absent or Gone.
func (s Silence) EndsLease(absentTimeout time.Duration) bool {
	return s.exceeds(absentTimeout, s.absent) || s.exceeds(StalledTimeout, s.unheard) || s.total >= HeardTimeout
}

// EndsHolding reports whether a broker is to give up its lease. The states are those of Func.OfPartition, and
// cutOffTimeout is the limit while the state is Absent. Stalled lasts only for HeardTimeout, because a proxy may accept
// the connections of a broker that is cut off.
func (s Silence) EndsHolding(cutOffTimeout time.Duration) bool {
	return s.exceeds(cutOffTimeout, s.absent) || s.exceeds(HeardTimeout, s.unheard) || s.total >= HolderTimeout
}

// Releases reports whether the holder has no clients left, or has had the time to disconnect them. cutOffTimeout is
// the one that the holder passes to EndsHolding.
func (s Silence) Releases(cutOffTimeout time.Duration) bool {
	s.total -= releaseMargin
	return s.gone || s.EndsHolding(cutOffTimeout)
}

// exceeds applies a limit only if its evidence has held for half of the limit. A single observation may be wrong.
func (s Silence) exceeds(limit, evidence time.Duration) bool {
	return s.total >= limit && evidence >= limit/2
}
