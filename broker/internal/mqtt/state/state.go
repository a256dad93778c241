// Package state is the replicated state of MQTT: sessions, wills, shared subscriptions, retained messages, and the
// outboxes of messages that must be stored together with a change of that state. It uses no clock and no I/O.
// The traces in ../sessions/testdata show its rules.
package state

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Key is a client ID or a shared filter within a tenant.
type Key struct {
	Tenant tenancy.Key
	Name   string
}

// Ref is a place in the log.
type Ref struct {
	Partition api.PartitionID
	Offset    record.Offset
}

// Compare orders places by partition and offset.
func (r Ref) Compare(other Ref) int {
	return cmp.Or(cmp.Compare(r.Partition, other.Partition), cmp.Compare(r.Offset, other.Offset))
}

// Positions has an offset for each of some partitions.
type Positions map[api.PartitionID]record.Offset

// Advance raises p's offsets to those of to.
func (p Positions) Advance(to Positions) {
	for id, offset := range to {
		p[id] = max(p[id], offset)
	}
}

// Conn identifies a connection for all time. The zero value is none.
type Conn struct{ Lease, Number uint64 }

// Compare orders connections by lease and number.
func (c Conn) Compare(other Conn) int {
	return cmp.Or(cmp.Compare(c.Lease, other.Lease), cmp.Compare(c.Number, other.Number))
}

// Lease owns the connections of one broker.
type Lease struct {
	// Sequence and Outcomes belong to the last batch, so that a retry applies once.
	Sequence uint64
	Outcomes []Outcome
	// Events are kept until the broker acknowledges them. Acknowledged counts the earlier ones.
	Acknowledged uint64
	Events       []Event

	sessions map[uint64]*Session // by connection number
}

// State is the whole state. Its unexported indexes and counters are derived from the rest.
type State struct {
	LastID   uint64 // of sessions, groups, wills, flights and outbox entries
	Leases   map[uint64]*Lease
	Sessions map[uint64]*Session
	Groups   map[uint64]*Group
	Wills    map[uint64]*Entry // due, but not yet in an outbox
	Outboxes map[api.PartitionID]*Outbox
	Retained map[tenancy.Key][]*Retained // sorted by topic
	// Bases has the offset at which each partition began to serve MQTT.
	Bases Positions
	// Waiting has the connections that wait for each client's session, in the order of their claims.
	Waiting map[Key][]Conn
	// WillUsers stores the Entry.User of Wills, so that a will is checked against the ACLs after a restart too. It is nil
	// until the first Claim, which shows that all brokers have feature.MQTTOrder.
	WillUsers map[uint64]string
	// Links has, in order, the mirror links that have had a session or a group since their last Promote.
	Links []string

	clients  map[Key]*Session
	shares   map[Key]*Group
	timed    map[uint64]*Session // offline sessions that have a deadline
	unstored map[Key]int         // counts each client's due wills and outbox entries
	usage    map[tenancy.Key]usage
	combined usage // of all tenants but the default one
	held     holdings
	// retainedBy is each user's part of retainedBytes. Stored messages name no user, so those from a checkpoint count
	// only for their tenant. No command may depend on it.
	retainedBy map[holder]int
	// expired is for Tally.Expired. No checkpoint has it, so no command may depend on it.
	expired map[tenancy.Key]int64
	touched []Item
	// quietUntil is at most the first deadline in timed, in Unix ms. AnyDue raises it while other readers run. No command
	// may depend on it.
	quietUntil atomic.Int64
}

// New returns an empty state.
func New() *State {
	return &State{
		Leases: map[uint64]*Lease{}, Sessions: map[uint64]*Session{}, Groups: map[uint64]*Group{},
		Wills: map[uint64]*Entry{}, Outboxes: map[api.PartitionID]*Outbox{}, Retained: map[tenancy.Key][]*Retained{},
		Bases: Positions{}, clients: map[Key]*Session{}, shares: map[Key]*Group{}, timed: map[uint64]*Session{},
		usage: map[tenancy.Key]usage{}, unstored: map[Key]int{},
	}
}

func (s *State) newID() uint64 {
	s.LastID++
	return s.LastID
}

// SessionOf returns nil unless the connection owns a session.
func (s *State) SessionOf(c Conn) *Session {
	if l := s.Leases[c.Lease]; l != nil {
		return l.sessions[c.Number]
	}
	return nil
}

// Tenants lists the tenants that have any state.
func (s *State) Tenants() []tenancy.Key { return sortedKeys(s.usage) }

func (s *State) notify(lease uint64, e Event) {
	if l := s.Leases[lease]; l != nil {
		l.Events = append(l.Events, e)
	}
}

func (s *State) endLease(id uint64, nowMs int64) {
	if l := s.Leases[id]; l != nil {
		for _, number := range sortedKeys(l.sessions) {
			s.disconnect(l.sessions[number], nowMs)
		}
		delete(s.Leases, id)
		s.dequeueLease(id)
	}
}

// dropTenant leaves wills and outboxes, which the leader discards when it finds no topic for them.
func (s *State) dropTenant(tenant tenancy.Key, nowMs int64) {
	for _, id := range sortedKeys(s.Sessions) {
		if x := s.Sessions[id]; x.Key.Tenant == tenant {
			x.Will, x.Expiry = nil, 0
			s.evict(x, nowMs)
		}
	}
	s.releaseGroups(func(g *Group) bool { return g.Key.Tenant == tenant })
	s.dropRetained(tenant, func(*mqtt.Message) bool { return true })
	delete(s.expired, tenant)
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// put sets a key of a map that may be nil.
func put[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}
