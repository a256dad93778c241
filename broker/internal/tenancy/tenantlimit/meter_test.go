package tenantlimit

import (
	"math"
	"testing"
	"time"
)

const limit = 1_000_000

// simulate offers traffic to five brokers for ten minutes, and returns the rates as fractions of the limit.
func simulate(offered func(broker, second int) float64) (rates [5]float64, sum float64) {
	const seconds, steps = 600, 50
	var meters [len(rates)]meter
	var known [len(rates)][len(rates)]flow
	for step := range seconds * steps {
		now := time.Unix(0, 0).Add(time.Duration(step) * time.Second / steps)
		for i := range meters {
			m := &meters[i]
			if m.wait(now, limit) == 0 {
				m.use(now, limit, int(offered(i, step/steps)*limit/steps))
			}
			if step%steps != 7*i {
				continue
			}
			m.sample(now, limit, time.Second)
			var t traffic
			for j := range meters {
				if j != i {
					t.add(meters[j].last, known[i][j])
					known[i][j] = meters[j].last
				}
			}
			m.learn(now, limit, t)
		}
	}
	for i := range meters {
		rates[i] = float64(meters[i].total.Load()) / limit / seconds
		sum += rates[i]
	}
	return rates, sum
}

func TestSharesFollowDemand(t *testing.T) {
	for _, c := range []struct{ offered, want [5]float64 }{
		{[5]float64{10}, [5]float64{1}},
		{[5]float64{10, 10, 10, 10, 10}, [5]float64{.2, .2, .2, .2, .2}},
		{[5]float64{10, 2, .1}, [5]float64{.45, .45, .1}},
		{[5]float64{.7, .1, .1}, [5]float64{.7, .1, .1}},
	} {
		got, _ := simulate(func(broker, _ int) float64 { return c.offered[broker] })
		for i, want := range c.want {
			if math.Abs(got[i]-want) > want/10 {
				t.Errorf("offered %v: got %.2f, want %v", c.offered, got, c.want)
				break
			}
		}
	}
}

func TestShiftingDemandKeepsTheLimit(t *testing.T) {
	for period := 2; period < 8; period++ {
		for shift := range 2 {
			_, sum := simulate(func(broker, second int) float64 {
				if (second+shift*broker)%period == 0 {
					return 10
				}
				return 0
			})
			if sum > 1.03 || sum < .5 {
				t.Errorf("period %d, shift %d: %.2f times the limit", period, shift, sum)
			}
		}
	}
}

func TestNewLimitCancelsDebt(t *testing.T) {
	var m meter
	now := time.Now()
	m.use(now, 1, math.MaxInt32)
	if before, after := m.wait(now, 1), m.wait(now, limit); before != waitMax || after != 0 {
		t.Errorf("the wait was %s, and is %s", before, after)
	}
}

func TestBurstAfterAPause(t *testing.T) {
	_, sum := simulate(func(broker, second int) float64 {
		if broker < 3 && second >= 100 && second < 102 {
			return 2
		}
		return 0
	})
	if seconds := sum * 600; seconds < 2 || seconds > 3.3 {
		t.Errorf("three brokers admitted %.1f seconds' worth in 2 seconds, want about 3", seconds)
	}
}
