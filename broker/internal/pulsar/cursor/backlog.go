package cursor

import "github.com/flotilla-log/flotilla/proto/record"

// TotalBacklog is an upper bound on the offsets before end that any cursor has not acknowledged.
func (m *Machine) TotalBacklog(end record.Offset) (total int64) {
	m.EachBacklog(0, end, record.Gaps{}, func(_ string, backlog int64, _ record.Offset) {
		total += backlog
	})
	return total
}
