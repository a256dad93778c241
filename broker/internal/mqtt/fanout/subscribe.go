package fanout

import (
	"fmt"
	"maps"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// A subscription is charged these bytes and twice its filter. They cover its nodes in the tree, its entries in the
// maps of its subscriber and session, and two positions in each partition.
const (
	subscriptionOverhead = 1024
	partitionOverhead    = 64
)

func subscriptionBytes(sub *state.Subscription) int64 {
	return int64(subscriptionOverhead + 2*len(sub.Filter) + partitionOverhead*len(sub.Since))
}

// Subscribed returns the bytes that the subscriptions of all hubs are charged.
func (c *Config) Subscribed() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subscribed.Total()
}

func (s *Subscriber) holder() pool.Holder[*Subscriber] {
	return pool.Holder[*Subscriber]{Tenant: s.hub.tenant, User: s.start.User, Connection: s}
}

func (s *Subscriber) charge(bytes int64) {
	c := s.hub.cfg
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribed.Add(s.holder(), bytes)
}

// checkRoom is for new subscriptions. Those of a resumed session are always accepted.
func (s *Subscriber) checkRoom(bytes int64) error {
	c := s.hub.cfg
	c.mu.Lock()
	defer c.mu.Unlock()
	free := c.subscriptionsClaim.Limit(c.SubscriptionBytes, c.subscribed.Total()) - c.subscribed.Total()
	if whose := c.subscribed.Exceeded(s.holder(), bytes, free, free); whose != "" {
		return fmt.Errorf("%w: the %s's share of the broker's memory for subscriptions is full", mqtt.ErrLimit, whose)
	}
	return nil
}

// Subscribe adds a subscription, or replaces its options. The result's Since has the offsets, no lower than ends, from
// which the subscriber gets every matching message with these options.
func (s *Subscriber) Subscribe(options mqtt.Subscription, ends state.Positions) (state.Subscription, error) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for _, id := range s.start.Unreached {
		if end, ok := ends[id]; ok {
			s.reach(id, end)
		}
	}
	sub := state.Subscription{Subscription: options, Since: maps.Clone(ends)}
	if v := s.hub.views[viewOf(&sub)]; v != nil {
		v.advanceToLive(sub.Since)
	}
	if old := s.subscriptions[sub.Filter]; old != nil {
		sub.Backlog = s.backlog(&old.Subscription, &sub)
		old.Subscription.Subscription, old.Backlog = options, sub.Backlog
		return sub, nil
	}
	if err := s.hub.checkFeeds(s.hub.newFeeds(sub.Filter, ends)); err != nil {
		return sub, err
	}
	if err := s.checkRoom(subscriptionBytes(&sub)); err != nil {
		return sub, err
	}
	s.add(sub)
	return sub, nil
}

// backlog keeps the options of a subscription for the messages that it has matched, if its replacement would deliver
// fewer of them [MQTT-3.8.4-4]. If an earlier backlog is unfinished, the two get the wider options.
func (s *Subscriber) backlog(old, replacement *state.Subscription) *state.Backlog {
	narrows := replacement.QoS < old.QoS || replacement.NoLocal && !old.NoLocal
	if !narrows {
		return old.Backlog
	}
	b := &state.Backlog{QoS: old.QoS, NoLocal: old.NoLocal, End: replacement.Since}
	if earlier := old.Backlog; earlier != nil && !s.hasTaken(earlier.End) {
		b.QoS = max(b.QoS, earlier.QoS)
		b.NoLocal = b.NoLocal && earlier.NoLocal
	}
	return b
}

func (s *Subscriber) hasTaken(end state.Positions) bool {
	taken := s.positions()
	taken.Advance(s.start.Positions)
	for id, offset := range end {
		if s.hub.source(id) != nil && taken[id] < offset {
			return false
		}
	}
	return true
}
