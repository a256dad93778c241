package pulsar

import (
	"context"
	"time"
)

// absentRounds is how many rounds a history remembers a producer that is not connected. Pulsar's default is 6 hours, so
// a daily job may use the same name and the same sequence IDs in each run.
const absentRounds = int32(6 * time.Hour / expiryInterval)

// connected returns the names of the topic's producers. A nil topic has none.
func (t *topic) connected() map[string]bool {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	names := make(map[string]bool, len(t.members))
	for _, p := range t.members {
		names[p.name] = true
	}
	return names
}

// forgetAbsent counts a round, and forgets the producers that have been away for too long. expire saves the result. The
// counts are not replicated, so a new leader starts anew.
func (h *history) forgetAbsent(ctx context.Context, connected map[string]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next >= 0 {
		if err := h.refresh(ctx); err != nil {
			return
		}
	}
	for name, p := range h.producers {
		p.Absent++
		if connected[name] {
			p.Absent = 0
		}
		h.producers[name] = p
		if p.Absent > absentRounds {
			delete(h.producers, name)
			h.silence.unsaved = true
		}
	}
}
