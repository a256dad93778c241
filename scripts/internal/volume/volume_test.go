package volume

import (
	"testing"
	"time"
)

func TestTimeForFollowsTheTighterLimit(t *testing.T) {
	for _, c := range []struct {
		limits Limits
		work   Counts
		want   time.Duration
	}{
		{GP3, Counts{Operations: 6000, WrittenBytes: 125 << 20}, 2 * time.Second},
		{GP3, Counts{Operations: 6000, ReadBytes: 125 << 20, WrittenBytes: 12_500 << 20}, 101 * time.Second},
		{Limits{}, Counts{Operations: 6000, WrittenBytes: 125 << 20}, 0},
	} {
		if got := c.limits.TimeFor(c.work); got != c.want {
			t.Errorf("%+v takes %v for %+v, want %v", c.limits, got, c.work, c.want)
		}
	}
}
