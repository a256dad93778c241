package mirroring

import (
	"math"
	"slices"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// This file holds the items of another cluster to the rules that apply to clients.

const (
	subscriptionIDMax = 1<<28 - 1
	// flightsMax leaves room for the flights that a session has from an earlier connection.
	flightsMax = 2 * mqtt.MaxInFlight
	// pendingMax is twice the window of a group.
	pendingMax = 8192
	// timeMsMax keeps the deadlines of a session from overflowing.
	timeMsMax = 1 << 53
)

func validText(s string) bool { return len(s) <= math.MaxUint16 && utf8.ValidString(s) }

func validMessage(m *mqtt.Message, bytesMax int) bool {
	invalidProperty := func(p mqtt.Property) bool { return !validText(p.Name) || !validText(p.Value) }
	switch {
	case !filter.ValidTopic(m.Topic), mqtt.Reserved(m.Topic), m.Retain && mqtt.IsNamed(m.Topic):
		return false
	case m.QoS > 2, m.Size() > bytesMax, len(m.ClientID) > mqtt.MaxClientID, len(m.CorrelationData) > math.MaxUint16:
		return false
	}
	return validText(m.ContentType) && validText(m.ResponseTopic) && !slices.ContainsFunc(m.Properties, invalidProperty)
}

func validRetained(r *state.Retained, key state.Key) bool {
	m := r.Message
	return m.Topic == key.Name && m.Retain && len(m.Payload) > 0 && validMessage(m, mqtt.MaxMessage)
}

// validFilter takes the positions that say whether the filter names a topic.
func (s scope) validFilter(name string, since state.Positions) bool {
	if len(name) > mqtt.MaxFilter || !filter.Valid(name) {
		return false
	}
	if !since.Named() {
		return true
	}
	_, pattern := filter.SplitShared(name)
	topic, _, named := mqtt.SplitNamed(pattern)
	return named && pattern == mqtt.NamedPrefix+topic && s.rules.CheckName(s.tenant, topic) == nil
}

func (s scope) validGroup(g *state.Group, key state.Key) bool {
	share, _ := filter.SplitShared(key.Name)
	return g.Key == key && share != "" && s.validFilter(key.Name, g.Positions) && len(g.Pending) <= pendingMax
}

func (s scope) validSession(x *state.Session, key state.Key) bool {
	_, hasZeroID := x.Inbound[0]
	switch {
	case x.Key != key, key.Name == "", len(key.Name) > mqtt.MaxClientID:
		return false
	case !validText(x.User), x.User != "" && tenancy.Of(x.User) != s.tenant:
		return false
	case x.Expiry == 0, x.DisconnectedMs < 0, x.DisconnectedMs > timeMsMax:
		return false
	case len(x.Flights) > flightsMax, len(x.Inbound) > mqtt.MaxUnreleased, hasZeroID:
		return false
	case x.Will != nil && (x.Will.ClientID != key.Name || !validMessage(x.Will, mqtt.MaxWill)):
		return false
	}
	for id, f := range x.Flights {
		if id != f.PacketID || !validFlight(f) {
			return false
		}
	}
	return s.validSubscriptions(x.Subscriptions)
}

func (s scope) validSubscriptions(all map[string]state.Subscription) bool {
	named := 0
	for name, sub := range all {
		switch {
		case name != sub.Filter, !s.validFilter(name, sub.Since):
			return false
		case sub.QoS > 2, sub.RetainHandling > 2, sub.ID > subscriptionIDMax, sub.Backlog != nil && sub.Backlog.QoS > 2:
			return false
		case sub.Since.Named():
			named++
		}
	}
	return named <= mqtt.MaxNamedTopics
}

func validFlight(f state.Flight) bool {
	switch {
	case f.PacketID == 0, f.QoS != 1 && f.QoS != 2, f.Released && f.QoS != 2:
		return false
	case f.RetainedTopic != "" && !filter.ValidTopic(f.RetainedTopic):
		return false
	}
	return !slices.ContainsFunc(f.SubscriptionIDs, func(id uint32) bool { return id == 0 || id > subscriptionIDMax })
}
