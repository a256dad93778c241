package sessions

import (
	"testing"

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
		ticks           int
	}{
		"the owner's broker is silent":     {owner, owner, silentTicks + 1},
		"the successor's broker is silent": {successor, successor, silentTicks + 1},
		"the owner does not finish":        {0, owner, handoverTicks + 1},
	} {
		var e evictor
		for n := 1; n < c.ticks; n++ {
			if len(e.tick(s, map[uint64]int{c.silent: n})) > 0 {
				t.Fatalf("%s: an eviction at tick %d", name, n)
			}
		}
		changes := e.tick(s, map[uint64]int{c.silent: c.ticks})
		if len(changes) != 1 || changes[0].(*state.Evict).Conn.Lease != c.evicted {
			t.Errorf("%s: got %+v", name, changes)
		}
	}
}
