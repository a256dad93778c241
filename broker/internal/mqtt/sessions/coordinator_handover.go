package sessions

import (
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// A connection that others wait for is evicted when its broker has not called for silentTicks, which is twice
// pollWait, or when it has not moved for handoverTicks. A silent broker would not tell its client, so an owner there
// stays until its lease is released.
const (
	silentTicks   = 10
	handoverTicks = 50
)

// evictor finds the connections that keep a handover from finishing.
type evictor struct {
	ticks map[state.Conn]int // for how long each connection has been waited for
}

// tick takes the ticks for which each lease has been silent, and the evidence during that time.
func (e *evictor) tick(
	s *state.State, silent map[uint64]int, silences map[uint64]presence.Silence,
) (changes []state.Change) {
	before := e.ticks
	e.ticks = map[state.Conn]int{}
	for client, queue := range s.Waiting {
		awaited := s.OwnerOf(client)
		if awaited == (state.Conn{}) || silent[queue[0].Lease] > silentTicks {
			awaited = queue[0]
		}
		e.ticks[awaited] = before[awaited] + 1
		evict := e.ticks[awaited] > handoverTicks
		if silent[awaited.Lease] > silentTicks {
			evict = awaited == queue[0] || silences[awaited.Lease].Releases(cutOffTimeout)
		}
		if evict {
			changes = append(changes, &state.Evict{Client: client, Conn: awaited})
		}
	}
	return changes
}
