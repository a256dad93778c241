package cursor

import (
	"math"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/proto/record"
)

// EachHeld calls keep with ranges that cover all offsets that a cursor has not acknowledged. The last range of a cursor
// ends with the largest offset. A stopped machine holds everything. keep must not call the machine.
//
// The cursor of compaction holds all from its first such offset on. Otherwise the deletion of a key could go while an
// older value stays, and a consumer without readCompacted would take that value for the latest.
func (m *Machine) EachHeld(keep func(from, to record.Offset)) {
	err := m.Read(func(s *state) error {
		for name, c := range s.cursors {
			for missing := range c.Acked.Gaps(Range{0, math.MaxInt64}) {
				if name == pulsar.CompactionSubscription {
					keep(missing.From, math.MaxInt64)
					break
				}
				keep(missing.From, missing.To)
			}
			for _, p := range c.Pages {
				keep(p.From, p.To)
			}
		}
		return nil
	})
	if err != nil {
		keep(0, math.MaxInt64)
	}
}
