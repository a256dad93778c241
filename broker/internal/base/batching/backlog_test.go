package batching

import (
	"testing"
	"testing/synctest"
	"time"
)

// The processors are idle, as when the disk is the limit.
func TestBackloggedProducers(t *testing.T) {
	wide := producer{interval: 500 * time.Millisecond, latency: 2 * time.Second, batches: 300, bytes: 1500,
		paused: [2]int{64, 15_000}}
	for name, c := range map[string]struct {
		change      func(*producer)
		least, most int
	}{
		"batches grow":          {func(*producer) {}, 35, 60},
		"throughput falls":      {func(p *producer) { p.paused = [2]int{64, 3000} }, 1, 25},
		"distant brokers":       {func(p *producer) { p.interval, p.latency = 100e6, 300e6 }, 0, 0},
		"few partitions":        {func(p *producer) { p.batches = 33 }, 0, 0},
		"full batches":          {func(p *producer) { p.batches, p.bytes = 64, 15_000 }, 0, 0},
		"compact batches":       {func(p *producer) { p.compact = true }, 0, 0},
		"one request at a time": {func(p *producer) { p.interval = p.latency }, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := wide
			c.change(&p)
			times, longest := p.run(policyAt(0.3))
			if len(times) < c.least || len(times) > c.most || len(times) > 0 && longest != backloggedPauseMax {
				t.Errorf("%s: %d pauses of up to %v, want %d to %d", name, len(times), longest, c.least, c.most)
			}
		})
	}
}

// An election or a pause of the disk delays the requests in flight, and no others.
func TestOneDelayIsNoBacklog(t *testing.T) {
	for _, delay := range []time.Duration{time.Second, 3 * time.Second, 12 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := policyAt(0.3).NewController()
			for round := range 100 {
				arrived, latency := time.Now(), 200*time.Millisecond
				if round%25 == 10 {
					latency = delay
				}
				for range 5 {
					c.Arrived(Request{ReservesBatches: true, batches: 300, small: 300, bytes: 300_000})
				}
				<-time.After(latency)
				for range 5 {
					if pause := c.Answered(arrived); pause > 0 {
						t.Fatalf("a pause of %v in round %d, after a delay of %v", pause, round, delay)
					}
				}
			}
		})
	}
}
