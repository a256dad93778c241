package state

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Idle selects the sessions that have had no connection since a time. The zero value selects all sessions.
type Idle struct {
	Required bool
	SinceMs  int64
}

func (i Idle) selects(x *Session) bool {
	return !i.Required || x.Owner == Conn{} && x.Mirror == "" && x.DisconnectedMs <= i.SinceMs
}

// Delete ends a session as its expiry would, and disconnects its owner. The outcome is Present if it did. It leaves
// a mirrored session. It needs feature.MQTTOrder.
type Delete struct {
	Client Key
	Idle   Idle
}

func (c *Delete) apply(s step) Outcome {
	x := s.clients[c.Client]
	if x == nil || x.Mirror != "" || !c.Idle.selects(x) {
		return Done
	}
	x.Expiry = 0
	s.evict(x, s.nowMs)
	if c.Idle.Required {
		s.countExpired(x)
	}
	return Present
}

// Abandoned returns a Delete for each session that has no expiry of its own, and no connection since a time.
func (s *State) Abandoned(sinceMs int64) (changes []Change) {
	idle := Idle{true, sinceMs}
	for _, x := range s.Sessions {
		if x.Expiry == mqtt.NeverExpires && idle.selects(x) {
			changes = append(changes, &Delete{x.Key, idle})
		}
	}
	return changes
}

// List returns a page of a tenant's sessions whose client IDs have a prefix and come after an ID.
func (s *State) List(tenant tenancy.Key, prefix, after string, idle Idle) (page mqtt.SessionPage) {
	var found []*Session
	trim := func() {
		slices.SortFunc(found, func(a, b *Session) int { return strings.Compare(a.Key.Name, b.Key.Name) })
		if len(found) > mqtt.SessionsPerCall {
			found = found[:mqtt.SessionsPerCall]
			page.Next = found[len(found)-1].Key.Name
		}
	}
	for client, x := range s.clients {
		inPage := client.Name > after && (page.Next == "" || client.Name < page.Next)
		selected := client.Tenant == tenant && strings.HasPrefix(client.Name, prefix) && idle.selects(x)
		if inPage && selected {
			found = append(found, x)
		}
		if len(found) == 2*mqtt.SessionsPerCall {
			trim()
		}
	}
	trim()
	for _, x := range found {
		page.Sessions = append(page.Sessions, x.describe())
	}
	return page
}

func (x *Session) describe() mqtt.SessionInfo {
	info := mqtt.SessionInfo{ClientID: x.Key.Name, User: tenancy.Local(x.User), Connected: x.Owner != Conn{},
		Expiry: x.Expiry, Subscriptions: int32(len(x.Subscriptions)), Unacknowledged: int32(len(x.Flights)),
		Bytes: int64(x.charged)}
	info.Connected = info.Connected || x.InUseElsewhere()
	if !info.Connected {
		info.DisconnectedMs = x.DisconnectedMs
	}
	return info
}

// Details describes a client's session, with its subscriptions in no particular order. The result is zero if there is
// no such session.
func (s *State) Details(client Key) (d mqtt.SessionDetails) {
	x := s.clients[client]
	if x == nil {
		return d
	}
	d.SessionInfo, d.Mirror = x.describe(), x.Mirror
	for _, sub := range x.Subscriptions {
		d.Filters = append(d.Filters, sub.Subscription)
	}
	if will := x.Will; will != nil {
		d.Will = mqtt.WillInfo{Topic: will.Topic, QoS: will.QoS, Retain: will.Retain, Delay: x.WillDelay,
			Bytes: int64(len(will.Payload))}
	}
	return d
}

// Usage counts the sessions, and says how full the budgets of the existing tenants are.
func (s *State) Usage(exists func(tenancy.Key) bool) *mqtt.StateUsage {
	u := &mqtt.StateUsage{}
	for _, l := range s.Leases {
		u.Connected += len(l.sessions)
	}
	u.Offline = len(s.Sessions) - u.Connected
	for _, queue := range s.Waiting {
		u.Waiting += len(queue)
	}
	for _, tenant := range s.Tenants() {
		if !exists(tenant) {
			continue
		}
		u.Budgets = append(u.Budgets, mqtt.BudgetUsage{Tenant: tenant.Name(),
			Sessions: s.ratio(tenant, sessionBytes) * 100 / newPercent, Retained: s.ratio(tenant, retainedBytes)})
	}
	return u
}
