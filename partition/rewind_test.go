package partition

import (
	"sync/atomic"
	"testing"
	"time"
)

// TestLeaderRewindsTheClock: the leader sets back a clock that is far ahead, on all replicas, where it may.
func TestLeaderRewindsTheClock(t *testing.T) {
	var may atomic.Bool
	c := newCluster(t, 3, func(cfg *Config) { cfg.Machine, cfg.MayRewind = &wordMachine{}, may.Load })
	c.fill(3, 100)
	c.waitReplicated()
	ahead := time.Now().AddDate(1, 0, 0)
	clocks := func(tick time.Time) (stillAhead int) {
		for _, n := range c.running() {
			s := n.rep.state
			s.mu.Lock()
			if s.tick(tick); s.clock == ahead.UnixNano() {
				stillAhead++
			}
			s.mu.Unlock()
		}
		return stillAhead
	}
	clocks(ahead)
	r := c.leader().rep
	if r.runUpkeep(); clocks(time.Time{}) != 3 {
		t.Fatal("the clock was set back while older releases may be there")
	}
	plain := *r.settings.Load()
	compacted := plain
	compacted.Compaction.Enabled = true
	r.settings.Store(&compacted)
	may.Store(true)
	if r.runUpkeep(); clocks(time.Time{}) != 3 {
		t.Fatal("the clock of a compacted topic was set back")
	}
	r.settings.Store(&plain)
	r.runUpkeep()
	c.eventually("all clocks are set back", func() bool { return clocks(time.Time{}) == 0 })
}
