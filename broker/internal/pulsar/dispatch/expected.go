package dispatch

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	// expectedMax limits the topics that a broker expects. Further ones are created at once.
	expectedMax = 1024
	// expectedFor is twice the default operation timeout of clients.
	expectedFor = time.Minute
	// expectedTimeout bounds the wait for the other brokers.
	expectedTimeout = 3 * time.Second
)

var methodExpected = calls.Method[string, bool]{
	Number: peercall.PulsarExpected, Request: calls.String[string], Response: calls.Bool,
}

// expectedTopics are the missing topics whose partitions clients have asked this broker for. Package admin says why.
type expectedTopics struct {
	mu    sync.Mutex
	until map[string]time.Time
}

func (e *expectedTopics) add(topic string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.until) >= expectedMax {
		return false
	}
	if e.until == nil {
		e.until = map[string]time.Time{}
	}
	e.until[topic] = time.Now().Add(expectedFor)
	return true
}

func (e *expectedTopics) has(topic string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return time.Now().Before(e.until[topic])
}

// prune removes the topics that exist, and those whose time is up.
func (e *expectedTopics) prune(cluster *metadata.State) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(e.until, func(topic string, until time.Time) bool {
		return now.After(until) || cluster.Topic(topic) != nil
	})
}

// PruneExpected forgets each expected topic once it is created, so that no lookup creates it again after a deletion.
// It returns when ctx ends.
func (s *Service) PruneExpected(ctx context.Context) {
	for {
		changed := s.route.Metadata.Changed()
		s.expected.prune(s.route.Metadata.Latest())
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// ExpectPulsarTopic implements pulsar.Operations.
func (s *Service) ExpectPulsarTopic(_ context.Context, tp api.TopicPartition) (bool, error) {
	if s.route.Metadata.Level() < feature.PulsarCreation {
		return false, nil
	}
	added := s.expected.add(tp.Topic)
	s.expected.prune(s.route.Metadata.Latest()) // the topic may have been created meanwhile
	return added, nil
}

// FindExpectedPulsarTopic implements pulsar.Operations. A broker that does not answer expects nothing.
func (s *Service) FindExpectedPulsarTopic(ctx context.Context, tp api.TopicPartition) (bool, error) {
	if here := s.expected.has(tp.Topic); here || s.route.Metadata.Level() < feature.PulsarCreation {
		return here, nil
	}
	ctx, cancel := context.WithTimeout(ctx, expectedTimeout)
	defer cancel()
	var found atomic.Bool
	var g panics.Group
	for id, b := range s.route.Metadata.Latest().Brokers {
		if id == s.route.ID || b.AwaySinceMs != 0 {
			continue
		}
		g.Go(func() error {
			there, err := methodExpected.Call(ctx, s.route.Peers, metadata.ServerAddress(id), tp.Topic)
			if err == nil && there {
				found.Store(true)
				cancel()
			}
			return nil
		})
	}
	err := g.Wait()
	return found.Load(), err
}

func (s *Service) onExpected(_ context.Context, topic string) (bool, error) {
	return s.expected.has(topic), nil
}
