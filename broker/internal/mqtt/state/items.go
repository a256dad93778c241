package state

import (
	"cmp"
	"iter"
	"maps"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// ItemKind says what an Item names. The values are stored, and sent between clusters.
type ItemKind byte

// The kinds of item, in the order in which a mirror copies them.
const (
	GroupItem ItemKind = iota + 1
	SessionItem
	RetainedItem
)

// Item names a unit of the state that mirrors copy: a group by its filter, a session by its client ID, or a retained
// message by its topic. The zero value sorts before all items.
type Item struct {
	Kind ItemKind
	Key
}

// Compare orders items by kind and key.
func (i Item) Compare(other Item) int {
	if i.Kind != other.Kind {
		return cmp.Compare(i.Kind, other.Kind)
	}
	return i.Key.Compare(other.Key)
}

// Session returns a client's session, or nil.
func (s *State) Session(client Key) *Session { return s.clients[client] }

// Group returns the group of a shared filter, or nil.
func (s *State) Group(filter Key) *Group { return s.shares[filter] }

// RetainedOn returns the retained message of a topic, or nil.
func (s *State) RetainedOn(topic Key) *Retained {
	if i, ok := s.findRetained(topic.Tenant, topic.Name); ok {
		return s.Retained[topic.Tenant][i]
	}
	return nil
}

// Members yields the sessions that have the group's filter.
func (g *Group) Members() iter.Seq[*Session] { return maps.Values(g.members) }

// Items yields a tenant's groups, persistent sessions and retained messages, in no particular order.
func (s *State) Items(tenant tenancy.Key) iter.Seq[Item] {
	return func(yield func(Item) bool) {
		for key := range s.shares {
			if key.Tenant == tenant && !yield(Item{GroupItem, key}) {
				return
			}
		}
		for key, x := range s.clients {
			if key.Tenant == tenant && x.Expiry > 0 && !yield(Item{SessionItem, key}) {
				return
			}
		}
		for _, r := range s.Retained[tenant] {
			if !yield(Item{RetainedItem, Key{tenant, r.Message.Topic}}) {
				return
			}
		}
	}
}

// Touched returns the items that the last batch may have changed or removed. The next Apply overwrites the list.
func (s *State) Touched() []Item { return s.touched }

func (s *State) touch(kind ItemKind, key Key) { s.touched = append(s.touched, Item{kind, key}) }

// touchSession ignores a session that neither is persistent nor was so when it was last charged.
func (s *State) touchSession(x *Session) {
	if x.Expiry > 0 || x.charged != x.chargedTransient {
		s.touch(SessionItem, x.Key)
	}
}

// touchedKept bounds the capacity that the list of Touched keeps from one batch to the next.
const touchedKept = 1024

func (s *State) clearTouched() {
	clear(s.touched)
	s.touched = s.touched[:0]
	if cap(s.touched) > touchedKept {
		s.touched = nil
	}
}
