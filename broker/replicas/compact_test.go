package replicas

import (
	"testing"
	"time"
)

// TestPacer: waits that last too long, as on a busy machine, do not slow the work down, and a pause is no reason to
// hurry.
func TestPacer(t *testing.T) {
	const piece = 2 * time.Millisecond
	var p pacer
	start := time.Unix(1000, 0)
	now := start
	for range 1000 {
		if d := p.wait(now, piece); d > 0 {
			now = now.Add(d + 9*time.Millisecond)
		}
	}
	if took := now.Sub(start); took < 1000*piece-pacerSlack || took > 1000*piece+pacerSlack {
		t.Errorf("1,000 pieces of %s took %s", piece, took)
	}
	now = now.Add(time.Hour)
	at := now
	for range 1000 {
		now = now.Add(max(0, p.wait(now, piece)))
	}
	if took := now.Sub(at); took != 1000*piece-pacerSlack {
		t.Errorf("after a pause, 1,000 pieces of %s took %s", piece, took)
	}
}

func TestCompactRate(t *testing.T) {
	for _, c := range []struct{ limit, dirty, want int64 }{
		{192 << 20, 0, 32 << 20}, {192 << 20, 512 << 20, 64 << 20}, {192 << 20, 1 << 40, 192 << 20},
		{1 << 20, 0, 1 << 20}, {-1, 0, -1},
	} {
		if got := compactRate(c.limit, c.dirty); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}
