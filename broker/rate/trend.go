package rate

import "time"

// Trend tells how fast a figure changes that is only known when somebody asks for it, such as the length of a queue.
// The zero value is ready. It is not safe for concurrent use.
type Trend struct{ older, newer sample }

type sample struct {
	at    time.Time
	value int64
}

// Observe notes the figure's present value. It returns the change per second since an observation that is at least one
// Window old, or 0 if there is none.
func (t *Trend) Observe(value int64) float64 {
	now := time.Now()
	if t.newer.at.IsZero() || now.Sub(t.newer.at) >= Window {
		t.older, t.newer = t.newer, sample{now, value}
	}
	if t.older.at.IsZero() {
		return 0
	}
	return float64(value-t.older.value) / now.Sub(t.older.at).Seconds()
}
