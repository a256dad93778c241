package pulsar

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// historyOf returns the only history of a leader's period, and keeps it expiring until the period ends. found is the
// metadata of the partition's topic. It needs s.mu.
func (s *listener) historyOf(leader pulsar.Leader, found []api.TopicMetadata, partition int32) (*history, error) {
	if len(found) != 1 || int(partition) >= len(found[0].Partitions) ||
		pulsar.LedgerOf(found[0].Incarnation) != leader.Ledger() {
		return nil, errMoved
	}
	if h := s.histories[leader]; h != nil {
		return h, nil
	}
	name, _ := s.host.TopicName(found[0].ID) // with its tenant's prefix
	h, err := loadHistory(leader, s.host.Unchecked, api.TopicPartition{Topic: name, Partition: partition},
		found[0].Partitions[partition].ID)
	if err != nil {
		return nil, err
	}
	s.histories[leader] = h
	leading, stop := context.WithCancel(s.Stopping)
	s.Go(func() { h.keepExpiring(leading, func() map[string]bool { return s.loadedTopic(leader).connected() }) })
	s.Go(func() {
		defer stop()
		if await(s.Stopping, leader.Done()) == nil {
			s.forget(leader)
		}
	})
	return h, nil
}

// loadedTopic returns nil if no client has used the partition in the leader's period.
func (s *listener) loadedTopic(leader pulsar.Leader) *topic {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.topics[leader]
}

// relieveHistories loads the histories that no client has asked for while their tenant is short of memory, so that
// their silent producers expire. After a failure, the next round tries again.
func (s *listener) relieveHistories() {
	for server.Pause(s.Stopping, expiryInterval) {
		for _, tp := range s.host.UnattendedPulsarState() {
			if err := s.attend(tp); err != nil {
				s.Logger.Debug("cannot load the state of Pulsar producers", "partition", tp, "error", err)
			}
		}
	}
}

func (s *listener) attend(tp api.TopicPartition) error {
	leader, err := pulsar.Lead(s.Stopping, s.host.Unchecked, tp)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err = s.historyOf(leader, s.host.Unchecked.Metadata([]string{tp.Topic}).Topics, tp.Partition)
	return err
}
