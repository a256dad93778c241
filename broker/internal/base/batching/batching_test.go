package batching

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// producer sends a request at each interval, which is answered after the latency.
type producer struct {
	interval, latency time.Duration
	batches, bytes    int
	// paused replaces batches and bytes for two seconds after a pause. If it is empty, the producer ignores pauses.
	paused [2]int
	// compact says that a batch takes only the memory of its records.
	compact bool
}

var stuck = producer{interval: 100 * time.Millisecond, latency: 400 * time.Millisecond, batches: 30, bytes: 2000,
	paused: [2]int{2, 60_000}}

// run returns the times of the pauses within a minute, and the longest.
func (p producer) run(policy *Policy) (times []time.Time, longest time.Duration) {
	c := policy.NewController()
	var inFlight []time.Time
	var pausedAt time.Time
	tick := time.NewTicker(p.interval)
	defer tick.Stop()
	for range time.Minute / p.interval {
		now := <-tick.C
		for ; len(inFlight) > 0 && now.Sub(inFlight[0]) >= p.latency; inFlight = inFlight[1:] {
			if pause := c.Answered(inFlight[0]); pause > 0 {
				times, longest, pausedAt = append(times, now), max(longest, pause), now
			}
		}
		batches, bytes := p.batches, p.bytes
		if p.paused[0] > 0 && now.Sub(pausedAt) < 2*time.Second {
			batches, bytes = p.paused[0], p.paused[1]
		}
		r := Request{ReservesBatches: !p.compact}
		for range batches {
			r.Add(bytes)
		}
		c.Arrived(r)
		inFlight = append(inFlight, now)
	}
	return times, longest
}

func policyAt(load float64) *Policy {
	return &Policy{Load: func() float64 { return load }, Paused: func(time.Duration) {}}
}

func TestPauses(t *testing.T) {
	for name, c := range map[string]struct {
		policy      *Policy
		change      func(*producer)
		least, most int
	}{
		"batches grow":          {policyAt(1), func(*producer) {}, 35, 60},
		"a short queue":         {policyAt(1), func(p *producer) { p.latency = 2 * p.interval }, 35, 60},
		"pauses are ignored":    {policyAt(1), func(p *producer) { p.paused = [2]int{} }, 12, 12},
		"throughput falls":      {policyAt(1), func(p *producer) { p.paused = [2]int{1, 20_000} }, 12, 12},
		"turned off":            {nil, func(*producer) {}, 0, 0},
		"time to spare":         {policyAt(0.8), func(*producer) {}, 0, 0},
		"no queue":              {policyAt(1), func(p *producer) { p.interval, p.latency = 10e6, 50e6 }, 0, 0},
		"one request at a time": {policyAt(1), func(p *producer) { p.interval, p.batches = p.latency, 100 }, 0, 0},
		"few batches":           {policyAt(1), func(p *producer) { p.batches = 3 }, 0, 0},
		"full batches":          {policyAt(1), func(p *producer) { p.bytes = 15_000 }, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := stuck
			c.change(&p)
			times, longest := p.run(c.policy)
			if len(times) < c.least || len(times) > c.most || longest > min(p.latency, PauseMax) {
				t.Errorf("%s: %d pauses of up to %v, want %d to %d", name, len(times), longest, c.least, c.most)
			}
			for i := 1; i < len(times); i++ {
				if gap := times[i].Sub(times[i-1]); gap < time.Second {
					t.Errorf("%s: two pauses within %v", name, gap)
				}
			}
		})
	}
}

func TestQuietNeighbourIsNotPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		policy, quiet, ofBusy := policyAt(1), stuck, make(chan []time.Time)
		quiet.batches, quiet.bytes = 10, 100
		go func() {
			times, _ := stuck.run(policy)
			ofBusy <- times
		}()
		<-time.After(time.Second)
		times, _ := quiet.run(policy)
		if busy := <-ofBusy; len(times) > 0 || len(busy) == 0 {
			t.Errorf("the quiet producer got %d pauses, and the busy one %d", len(times), len(busy))
		}
	})
}

func TestPausesEndWithTheShortage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end, counted := time.Now().Add(10*time.Second), time.Duration(0)
		policy := &Policy{Paused: func(d time.Duration) { counted += d }, Load: func() float64 {
			if time.Now().Before(end) {
				return 1
			}
			return 0.5
		}}
		times, _ := stuck.run(policy)
		if len(times) == 0 || slices.ContainsFunc(times, end.Before) || counted != PauseMax*time.Duration(len(times)) {
			t.Errorf("pauses at %v, counted as %v", times, counted)
		}
	})
}
