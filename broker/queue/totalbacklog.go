package queue

import (
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

var _, _ partition.BacklogCounter = (*Machine)(nil), (*joined)(nil)

// awaitsGroup reports whether a group that needs all messages has yet to begin. only is Settings.Only. The caller holds
// m.mu.
func (m *Machine) awaitsGroup(only []string) bool {
	for _, name := range only {
		if m.groups[name] == nil {
			return true
		}
	}
	return len(only) == 0 && m.groups[""] == nil
}

// TotalBacklog implements partition.BacklogCounter.
func (m *Machine) TotalBacklog(before record.Offset, keeps bool) (total int64) {
	if !keeps {
		return 0
	}
	only := m.only()
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.awaitsGroup(only) {
		return int64(before)
	}
	for name, g := range m.groups {
		if name != "" || len(only) == 0 {
			unread := int64(max(before-m.floor.next(g), 0))
			total += unread + g.waiting() + int64(g.openCount()+g.paged())
		}
	}
	return total
}

// TotalBacklog implements partition.BacklogCounter.
func (j *joined) TotalBacklog(before record.Offset, keeps bool) int64 {
	c, ok := j.companion.(interface{ TotalBacklog(record.Offset) int64 })
	if !ok {
		return int64(before)
	}
	return j.Machine.TotalBacklog(before, keeps) + c.TotalBacklog(before)
}
