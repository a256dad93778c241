package txn

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Some applications take a new transactional ID for each transaction. The leader keeps those IDs from filling the
// state: see docs/reference/limits.md.

// crowdedRetentionMin is how long an unused ID is remembered even if room is short. A producer that has crashed needs
// its ID to learn that its last transaction was committed.
const crowdedRetentionMin = time.Hour

// admit refuses a new ID when the state has 7/8 of its limit. The rest is for the transactions of known IDs.
func (t *term) admit(id string) error {
	m := t.machine
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.producers[id] != nil || m.bytes < t.c.settings.StateBytesMax/8*7 {
		return nil
	}
	return api.Errorf(api.CodeStorageFull, "transactional ID %q: its coordinator partition has no room for another ID", id)
}

// retention is how long unused IDs are remembered now. It halves the setting until the IDs that remain take no more
// than 3/4 of the limit.
func (t *term) retention(now time.Time) time.Duration {
	s := t.c.settings
	keep, least := s.Retention, max(crowdedRetentionMin, s.TimeoutMax)
	for keep > least && t.machine.bytesUsedSince(now.Add(-keep)) > s.StateBytesMax/4*3 {
		keep = max(keep/2, least)
	}
	return keep
}

// bytesUsedSince is the size of the state without the IDs that were not used since a time.
func (m *Machine) bytesUsedSince(since time.Time) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n := m.bytes
	for _, p := range m.producers {
		if p.unused(since.UnixMilli()) {
			n -= p.bytes()
		}
	}
	return n
}
