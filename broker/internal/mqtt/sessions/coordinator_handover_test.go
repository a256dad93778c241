package sessions

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

func TestEviction(t *testing.T) {
	const owner, successor = 1, 2
	s := state.New()
	for _, lease := range []uint64{owner, successor} {
		s.Apply(&state.Batch{Lease: lease, Sequence: 1, Commands: []state.Command{{Conn: 1, Change: &state.Claim{}}}})
	}
	for name, c := range map[string]struct {
		silent, evicted uint64
		evidence        presence.State
		ticks           int
	}{
		"the owner's broker has stopped":   {owner, owner, presence.Gone, silentTicks + 1},
		"the owner's broker is cut off":    {owner, owner, presence.Absent, int((cutOffTimeout + 3*time.Second) / tick)},
		"the successor's broker is silent": {successor, successor, presence.Absent, silentTicks + 1},
		"the owner does not finish":        {0, owner, presence.Heard, handoverTicks + 1},
	} {
		var e evictor
		var silence presence.Silence
		tickAt := func(n int) []state.Change {
			silence.Add(tick, c.evidence)
			return e.tick(s, map[uint64]int{c.silent: n}, map[uint64]presence.Silence{c.silent: silence})
		}
		for n := 1; n < c.ticks; n++ {
			if len(tickAt(n)) > 0 {
				t.Fatalf("%s: an eviction at tick %d", name, n)
			}
		}
		changes := tickAt(c.ticks)
		if len(changes) != 1 || changes[0].(*state.Evict).Conn.Lease != c.evicted {
			t.Errorf("%s: got %+v", name, changes)
		}
	}
}
