package cursor

import "github.com/flotilla-log/flotilla/proto/record"

// AckedAround returns the acknowledged range of a cursor that has an offset. If there is none, it returns the empty
// range at that offset.
func (m *Machine) AckedAround(name string, o record.Offset) Range {
	around := Range{o, o}
	m.Peek(func(s *state) {
		acked := s.cursors[name].Acked
		if i := acked.search(o + 1); i < len(acked) && acked[i].From <= o {
			around = acked[i]
		}
	})
	return around
}
