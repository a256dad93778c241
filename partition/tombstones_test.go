package partition

import (
	"context"
	"sync/atomic"
	"testing"
	"time"
)

// TestTombstonesWaitForTheTruth: a broker has just started. By its clock, or by the settings that it remembers, the
// tombstones are old enough. It learns better when it asks for the current settings.
func TestTombstonesWaitForTheTruth(t *testing.T) {
	for name, mislead := range map[string]func(*Replica, *atomic.Int64){
		"clock": func(_ *Replica, clock *atomic.Int64) { clock.Store(int64(30 * time.Minute)) },
		"settings": func(r *Replica, _ *atomic.Int64) {
			s := *r.settings.Load()
			s.Compaction.TombstoneAge = time.Nanosecond
			r.UpdateSettings(s)
		},
	} {
		t.Run(name, func(t *testing.T) {
			var clock atomic.Int64
			c := newCluster(t, 1, compacted(&clock), func(cfg *Config) {
				s := cfg.Settings
				cfg.CurrentSettings = func(context.Context) (Settings, bool) {
					clock.Store(0)
					return s, true
				}
			})
			m := newKeyedModel(c, 1)
			m.appendAndCompact()
			m.agree()
			r := c.leader().rep
			mislead(r, &clock)
			if done, err := r.Compact(testContext(t), 1<<20, noPace); err != nil || done.Records != 0 {
				t.Errorf("a pass has removed %d tombstones: %v", done.Records, err)
			}

			m.appendAndCompact()
			mislead(r, &clock)
			m.agree()
			if upTo := r.cleaned().removable; upTo != 0 {
				t.Errorf("all replicas are told that tombstones below %d may go", upTo)
			}
		})
	}
}
