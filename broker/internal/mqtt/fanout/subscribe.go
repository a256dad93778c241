package fanout

import (
	"fmt"
	"maps"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// A subscription is charged these bytes and twice its filter. They cover its nodes in the tree, its entries in the
// maps of its subscriber and session, and two positions in each partition.
const (
	subscriptionOverhead = 1024
	partitionOverhead    = 64
)

// ErrNoMemory refuses a new subscription. Those of a resumed session are always accepted.
var ErrNoMemory = fmt.Errorf("%w: the broker's memory for subscriptions is full", mqtt.ErrLimit)

func subscriptionBytes(sub *state.Subscription) int64 {
	return int64(subscriptionOverhead + 2*len(sub.Filter) + partitionOverhead*len(sub.Since))
}

// Subscribed returns the bytes that the subscriptions of all hubs are charged.
func (c *Config) Subscribed() int64 { return c.subscribed.Load() }

func (h *Hub) charge(bytes int64) {
	h.subscribed += bytes
	h.cfg.subscribed.Add(bytes)
}

func (h *Hub) hasRoom(bytes int64) bool {
	return h.subscribed+bytes <= h.subscriptionBytes && h.cfg.Subscribed()+bytes <= h.cfg.SubscriptionBytes
}

// Subscribe adds a subscription, or replaces its options. The result's Since has the offsets, no lower than ends, from
// which the subscriber gets every matching message with these options.
func (s *Subscriber) Subscribe(options mqtt.Subscription, ends state.Positions) (state.Subscription, error) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	sub := state.Subscription{Subscription: options, Since: maps.Clone(ends)}
	for id, f := range s.hub.feeds {
		if f.live != nil {
			sub.Since[id] = max(sub.Since[id], f.live.offset)
		}
	}
	if old := s.subscriptions[sub.Filter]; old != nil {
		sub.Backlog = s.backlog(&old.Subscription, &sub)
		old.Subscription.Subscription, old.Backlog = options, sub.Backlog
		return sub, nil
	}
	if !s.hub.hasRoom(subscriptionBytes(&sub)) {
		return sub, ErrNoMemory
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
		if s.hub.sources[id] != nil && taken[id] < offset {
			return false
		}
	}
	return true
}
