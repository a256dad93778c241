package queue

import "github.com/flotilla-log/flotilla/proto/record"

// OldestSubscribed implements partition.Subscribed.
func (m *Machine) OldestSubscribed() record.Offset {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.oldestNamed()
}
