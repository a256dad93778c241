package cursor

import "github.com/flotilla-log/flotilla/proto/record"

// LargestBacklog is an upper bound on the offsets before end that any one cursor has not acknowledged.
func (m *Machine) LargestBacklog(end record.Offset) (largest int64) {
	m.EachBacklog(0, end, record.Gaps{}, func(_ string, backlog int64, _ record.Offset) {
		largest = max(largest, backlog)
	})
	return largest
}
