package replicas

import (
	"testing"
	"time"
)

// TestPausesAreBounded: a pass that had to wait for a processor does not hold up the next one for long. After a restart
// of a broker with thousands of replicas, that is the one which makes it ready.
func TestPausesAreBounded(t *testing.T) {
	for _, c := range []struct{ took, fresh, others time.Duration }{
		{0, passPause, passPause},
		{10 * time.Millisecond, 20 * time.Millisecond, 300 * time.Millisecond},
		{time.Minute, newPauseMax, passPauseMax},
	} {
		if fresh, others := pauses(c.took); fresh != c.fresh || others != c.others {
			t.Errorf("after a pass of %v new partitions wait for %v, and other changes for %v", c.took, fresh, others)
		}
	}
}
