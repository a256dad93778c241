package queue

import (
	"context"
	"slices"
)

// purgesMax is how many purges a partition remembers. All replicas must use the same number.
const purgesMax = 1024

// PurgeCall identifies a purge across retries and leaders. It needs feature.PurgeID.
type PurgeCall struct {
	ID uint64 // 0: the purge has no ID
	// Partitions is how many partitions the queue had at the first attempt. A retry must skip those added since.
	Partitions int
}

// purges are the last purges of a partition, oldest first. They belong to no group, so they outlive a seek or a drop.
type purges []PurgeCall

func (p purges) find(id uint64) (PurgeCall, bool) {
	if i := slices.IndexFunc(p, func(c PurgeCall) bool { return c.ID == id }); i >= 0 {
		return p[i], true
	}
	return PurgeCall{}, false
}

// add records a purge. It returns false if the ID is already recorded.
func (p *purges) add(c PurgeCall) bool {
	if _, repeated := p.find(c.ID); repeated {
		return false
	}
	*p = append((*p)[max(len(*p)+1-purgesMax, 0):], c)
	return true
}

// Purge ends all messages that are there now, also those that workers have.
func (s *Service) Purge(ctx context.Context, a Attempt, name string) error {
	_, err := s.PurgeOnce(ctx, a, name, PurgeCall{})
	return err
}

// PurgeOnce is like Purge, but does nothing if the partition has applied a purge with the same ID. It returns the call
// as it was first applied.
func (s *Service) PurgeOnce(ctx context.Context, a Attempt, name string, call PurgeCall) (PurgeCall, error) {
	err := s.once(ctx, a, name, func(t *term) error {
		log, err := s.records()
		if err != nil {
			return err
		}
		_, err = t.propose(ctx, &Purge{Group: name, UpTo: log.Offsets().Stable, Call: call})
		return err
	})
	return s.cfg.Machine.firstPurge(call), err
}

// firstPurge returns the recorded call with the same ID, or the call itself if there is none.
func (m *Machine) firstPurge(call PurgeCall) PurgeCall {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if first, ok := m.purges.find(call.ID); ok {
		return first
	}
	return call
}
