package sessions

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// subscribedTimeout bounds the search for a subscriber.
const subscribedTimeout = 2 * time.Second

type subscribedRequest struct {
	tenant tenancy.Key
	topic  string
}

func subscribedFields(f *calls.Fields, r *subscribedRequest) {
	calls.String(f, &r.tenant)
	calls.String(f, &r.topic)
}

// The coordinator knows the persistent and the shared subscriptions. Each broker knows those of its connections.
var (
	methodStoredSubscriber = calls.Method[subscribedRequest, bool]{
		Number: peercall.MQTTStoredSubscriber, Request: subscribedFields, Response: calls.Bool}
	methodLiveSubscriber = calls.Method[subscribedRequest, bool]{
		Number: peercall.MQTTLiveSubscriber, Request: subscribedFields, Response: calls.Bool}
)

// MayBeSubscribed returns false if no subscription in the cluster matches a topic. If in doubt, it returns true.
func (s *Service) MayBeSubscribed(ctx context.Context, tenant tenancy.Key, topic string) bool {
	req := subscribedRequest{tenant, topic}
	if s.Route.Metadata.Level() < feature.MQTTCrossings || s.hasLiveSubscriber(req) { // older brokers cannot be asked
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, subscribedTimeout)
	defer cancel()
	stored, err := query(ctx, s, methodStoredSubscriber, req)
	if err != nil || stored {
		return true
	}
	var found atomic.Bool
	var asking panics.WaitGroup
	for id := range s.Route.Metadata.Latest().Brokers {
		if id == s.Route.ID || !s.Reachable(id) { // a broker that is down has no connections
			continue
		}
		asking.Go(func() {
			live, err := methodLiveSubscriber.Call(ctx, s.Route.Peers, metadata.ServerAddress(id), req)
			if live || err != nil {
				found.Store(true)
			}
		})
	}
	asking.Wait()
	return found.Load()
}

func (s *Service) onLiveSubscriber(_ context.Context, req subscribedRequest) (bool, error) {
	return s.hasLiveSubscriber(req), nil
}

func (s *Service) hasLiveSubscriber(req subscribedRequest) bool {
	sp := s.existingSpace(req.tenant)
	return sp != nil && sp.hub.Matches(req.topic)
}

func (s *Service) existingSpace(tenant tenancy.Key) *space {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.spaces[tenant]
}

// onStoredSubscriber confirms its leadership only for a negative answer, since a positive one may be wrong anyway.
func (c *coordinator) onStoredSubscriber(ctx context.Context, req subscribedRequest) (found bool, _ error) {
	search := func(s *state.State) { found = s.MayBeSubscribed(req.tenant, req.topic) }
	if err := c.read(search); err != nil || found {
		return found, err
	}
	if err := c.confirm(ctx); err != nil {
		return false, err
	}
	err := c.read(search)
	return found, err
}
