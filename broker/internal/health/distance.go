package health

import (
	"slices"
	"time"
)

// A broker's links are slow once its round trip to a majority has taken slowRoundTrip, and slowFactor times as long as
// both its own best and that of a majority, for slowAfter. They stay so down to half of that. A broker that has always
// been distant was placed there on purpose, and is not sick.
const slowRoundTrip = 20 * time.Millisecond

// majorityRoundTrip returns the time in which enough peers answer to form a majority with this broker, or 0 if that is
// unknown. A peer whose round trip is unknown counts as near, so that its outage makes no other broker distant.
func majorityRoundTrip(times []time.Duration) time.Duration {
	if len(times) < 2 {
		return 0
	}
	return slices.Sorted(slices.Values(times))[(len(times)+1)/2-1]
}

// distance follows a broker's round trip from step to step.
type distance struct {
	// best is the shortest round trip since the number of brokers has changed.
	best    time.Duration
	brokers int
	// slower is the time for which the links have been slow without a break.
	slower time.Duration
}

// observe fills in what a report says about round trips.
func (d *distance) observe(o *observation, r *Report) {
	r.RoundTrip = majorityRoundTrip(o.roundTrips)
	complete := !slices.Contains(o.roundTrips, 0)
	r.PeerRoundTrip = o.ofMajority(func(r *Report) time.Duration { return r.RoundTrip })
	if d.brokers != o.brokers && d.slower == 0 {
		d.brokers, d.best = o.brokers, 0
	}
	if complete && (d.best == 0 || r.RoundTrip < d.best) {
		d.best = r.RoundTrip
	}
	r.comparesLinks = d.exceeds(r.RoundTrip, d.best)
	slow := r.comparesLinks && d.exceeds(r.RoundTrip, r.PeerRoundTrip)
	unproven := slow && d.slower < slowAfter
	if unproven && (o.writesMore() || o.shortOfCPU()) {
		return // the step does not count: an overloaded broker reads its answers late, and its load would only move on
	}
	d.slower = lasted(d.slower, slow)
}

// exceeds reports whether a round trip is slow in comparison with a usual one, which is 0 if it is unknown.
func (d *distance) exceeds(roundTrip, usual time.Duration) bool {
	limit := max(slowRoundTrip, slowFactor*usual)
	if d.slower >= slowAfter {
		limit /= 2
	}
	return usual > 0 && roundTrip >= limit
}
