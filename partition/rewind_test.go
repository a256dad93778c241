package partition

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// TestRewindDatesOpenTransactions: a transaction that began by the wrong clock is not young for a year.
func TestRewindDatesOpenTransactions(t *testing.T) {
	s, open := &state{}, &openTransaction{since: 9000e9}
	s.tick(time.Unix(9000, 0))
	s.producers.record(record.Header{ProducerID: 7, Count: 1}, open, 0)
	if s.rewind(time.Unix(1000, 0)); s.producers.get(7).open.since != 1000e9 {
		t.Errorf("it is open since %d", s.producers.get(7).open.since)
	}
}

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
