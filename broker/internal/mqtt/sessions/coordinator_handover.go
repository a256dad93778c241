package sessions

import "github.com/flotilla-log/flotilla/broker/internal/mqtt/state"

// A connection that others wait for is evicted when its broker has not called for silentTicks, which is twice
// pollWait, or when it has not moved for handoverTicks. That does not wait for the broker's lease: a connection with
// the same client ID is the same client, which MQTT lets replace its old connection at any time.
const (
	silentTicks   = 10
	handoverTicks = 50
)

// evictor finds the connections that keep a handover from finishing.
type evictor struct {
	ticks map[state.Conn]int // for how long each connection has been waited for
}

// tick takes the ticks for which each lease has been silent.
func (e *evictor) tick(s *state.State, silent map[uint64]int) (changes []state.Change) {
	before := e.ticks
	e.ticks = map[state.Conn]int{}
	for client, queue := range s.Waiting {
		awaited := s.OwnerOf(client)
		if awaited == (state.Conn{}) || silent[queue[0].Lease] > silentTicks {
			awaited = queue[0]
		}
		e.ticks[awaited] = before[awaited] + 1
		if silent[awaited.Lease] > silentTicks || e.ticks[awaited] > handoverTicks {
			changes = append(changes, &state.Evict{Client: client, Conn: awaited})
		}
	}
	return changes
}
