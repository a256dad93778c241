package queue

import "github.com/flotilla-log/flotilla/raftlog"

// OldestCommand returns the first log entry that holds a page of any group. Tiered storage keeps the log on the local
// disk from there on, also in a topic that is not a queue but has share groups.
func (m *Machine) OldestCommand() (oldest raftlog.Index, found bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for g := range m.withPages {
		for i := range g.pages {
			if entry := g.pages[i].entry; !found || entry < oldest {
				oldest, found = entry, true
			}
		}
	}
	return oldest, found
}
