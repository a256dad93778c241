package readers

import (
	"testing"
	"time"
)

// The usual patterns are in the table of package overview.
func TestPaceWithoutAcknowledgements(t *testing.T) {
	for name, c := range map[string]struct {
		at      func(second int64) Observation
		stalled bool
	}{
		"a queue in which messages wait until they expire": {func(s int64) Observation {
			return Observation{Backlog: s, Ready: s, AgeMs: 1000 * s}
		}, false},
		"a Pulsar subscription that is too slow": {func(s int64) Observation {
			return Observation{Backlog: s, Ready: s, AgeMs: 900 * s, Delivered: Unknown, Finished: Unknown}
		}, false},
		"a Pulsar subscription whose consumer hangs after a minute": {func(s int64) Observation {
			waited := max(s-60, 0)
			return Observation{Backlog: 1 + waited, Ready: 1 + waited, AgeMs: 1000 * waited, Delivered: Unknown,
				Finished: Unknown}
		}, true},
	} {
		var p Pace
		for second := int64(0); second < 300; second += 5 {
			o := c.at(second)
			o.At = time.Unix(second, 0)
			p.Observe(o)
		}
		if stall, stalled := p.Stall(); stalled != c.stalled {
			t.Errorf("%s: stalled: %t, %+v", name, stalled, stall)
		}
	}
}
