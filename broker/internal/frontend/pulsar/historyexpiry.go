package pulsar

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Each producer without a name of its own leaves a random one in the history. Under memory pressure, a history forgets
// most of the names that have been silent for silentRounds of expiryInterval, so that the pressure ends by itself.
const (
	expiryInterval = time.Minute
	silentRounds   = 15
)

// silence finds the producers that have been silent for long. It is not replicated, so a new leader starts anew.
type silence struct {
	counted record.Offset   // follows the last entry that the history has counted
	rounds  []record.Offset // the values of counted in the last rounds, oldest first
	unsaved bool            // the replicated snapshot may still have forgotten names
}

// round returns an offset that was reached silentRounds ago, or 0.
func (s *silence) round() record.Offset {
	s.rounds = append(s.rounds, s.counted)
	if len(s.rounds) <= silentRounds {
		return 0
	}
	reached := slices.Min(s.rounds) // the first, unless a restore has shortened the log
	s.rounds = slices.Delete(s.rounds, 0, 1)
	return reached
}

// keepExpiring calls expire until ctx ends, also while the partition has no producer.
func (h *history) keepExpiring(ctx context.Context, connected func() map[string]bool) {
	for server.Pause(ctx, expiryInterval) {
		h.forgetAbsent(ctx, connected())
		h.expire(ctx)
	}
}

// expire forgets the silent producers that exceed the leader's allowance. After a failure, the next round tries again.
func (h *history) expire(ctx context.Context) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before, most := h.silence.round(), h.leader.SilentProducersMax()
	if len(h.producers) > most {
		if err := h.refresh(ctx); err != nil {
			return
		}
		h.forgetSilent(before, most)
	}
	if h.silence.unsaved {
		h.silence.unsaved = h.save(ctx) != nil
	}
}

// forgetSilent keeps only the most recent of the producers whose last entry lies before an offset.
func (h *history) forgetSilent(before record.Offset, most int) {
	list := slices.SortedFunc(maps.Values(h.producers), newestFirst)
	active := slices.IndexFunc(list, func(p progress) bool { return p.Offset < before })
	if active < 0 || len(list)-active <= most {
		return
	}
	h.producers = make(map[string]progress, active+most) // a map never shrinks
	for _, p := range list[:active+most] {
		h.producers[p.Name] = p
	}
	h.silence.unsaved = true
}
