package pulsar

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// As in Pulsar, turning deduplication off drops all sequence IDs of a topic. Operators do that so that producers can
// begin again at a lower ID, whose messages would otherwise be confirmed as duplicates and not stored.

// followPolicies resets the histories of the topics whose deduplication is off, until the listener stops.
func (s *listener) followPolicies() {
	for server.Pause(s.Stopping, updatePause) {
		changed := s.host.Unchecked.MetadataChanged()
		s.resetAllThatAreOff()
		_ = await(s.Stopping, changed)
	}
}

func (s *listener) resetAllThatAreOff() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.topics {
		s.resetIfOff(t)
	}
}

// followHistory loads the history of a partition that may have only consumers, so that its sequence IDs can expire or
// be reset before a producer returns. After a failure, the next client of the partition loads it.
func (s *listener) followHistory(ctx context.Context, at target) {
	found := at.broker.Metadata([]string{at.Topic.Topic}).Topics
	if len(found) != 1 {
		return
	}
	name, _ := s.host.TopicName(found[0].ID) // with its tenant's prefix
	leader, err := pulsar.Lead(ctx, s.host.Unchecked, api.TopicPartition{Topic: name, Partition: at.Partition})
	if err == nil {
		_, _ = s.topicOf(leader, at)
	}
}

// resetIfOff needs s.mu. After a failure, the next change of the metadata starts another attempt.
func (s *listener) resetIfOff(t *topic) {
	h := t.history
	if !h.needsReset.Load() || t.policies.DeduplicatesNow(&t.deduplication) {
		return
	}
	h.needsReset.Store(false)
	s.Go(func() {
		ctx, cancel := context.WithTimeout(s.Stopping, operationTimeout)
		defer cancel()
		// A new leader may not know yet that deduplication is on.
		err := s.host.Unchecked.AwaitCurrent(ctx)
		h.mu.Lock()
		defer h.mu.Unlock()
		on := t.policies.DeduplicatesNow(new(admin.DeduplicationCache))
		if err == nil && !on {
			err = h.reset(ctx)
		}
		h.needsReset.Store(err != nil || on)
	})
}

// reset forgets all producers. It needs h.mu.
func (h *history) reset(ctx context.Context) error {
	if err := h.refresh(ctx); err != nil {
		return err
	}
	h.producers = map[string]progress{}
	h.resets.Add(1)
	err := h.save(ctx)
	h.silence.unsaved = err != nil
	return err
}
