package state

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Bounds on one page of retained messages.
const (
	pageBytes  = 128 << 10
	pageTopics = 20_000 // compared with the filter
)

// Retained is a topic's retained message, and where the log had it. It never changes.
type Retained struct {
	Message *mqtt.Message
	Ref     Ref
	user    string // see State.retainedBy
}

// Expired reports whether a message's expiry interval has passed.
func Expired(m *mqtt.Message, nowMs int64) bool {
	return m.Expires && nowMs-m.Time.UnixMilli() >= 1000*int64(max(m.Expiry, 1))
}

func (s *State) findRetained(tenant tenancy.Key, topic string) (int, bool) {
	return slices.BinarySearchFunc(s.Retained[tenant], topic,
		func(r *Retained, topic string) int { return strings.Compare(r.Message.Topic, topic) })
}

// reservedBytes is what a message will take in the retained store.
func reservedBytes(m *mqtt.Message) int {
	if !m.Retain || len(m.Payload) == 0 {
		return 0
	}
	return MessageBytes(m)
}

func (s *State) canRetain(tenant tenancy.Key, m *mqtt.Message) bool {
	return s.fits(tenant, retainedBytes, s.retainedGrowth(tenant, m), 100)
}

// retainedGrowth is what a message adds to the retained store. It may be negative.
func (s *State) retainedGrowth(tenant tenancy.Key, m *mqtt.Message) int {
	growth := reservedBytes(m)
	if i, ok := s.findRetained(tenant, m.Topic); ok {
		growth -= MessageBytes(s.Retained[tenant][i].Message)
	}
	return growth
}

// chargeRetained charges a tenant, and its user unless that is empty.
func (s *State) chargeRetained(tenant tenancy.Key, user string, n int) {
	s.charge(tenant, retainedBytes, n)
	if user == "" || n == 0 {
		return
	}
	who := holder{tenant, user}
	put(&s.retainedBy, who, s.retainedBy[who]+n)
	if s.retainedBy[who] == 0 {
		delete(s.retainedBy, who)
	}
}

func (s *State) retain(tenant tenancy.Key, r *Retained) {
	if !r.Message.Retain {
		return
	}
	s.chargeRetained(tenant, r.user, reservedBytes(r.Message))
	s.touch(RetainedItem, Key{tenant, r.Message.Topic})
	list := s.Retained[tenant]
	i, found := s.findRetained(tenant, r.Message.Topic)
	if found {
		s.chargeRetained(tenant, list[i].user, -MessageBytes(list[i].Message))
	}
	switch keep := len(r.Message.Payload) > 0; {
	case found && keep:
		list[i] = r
	case found:
		list = slices.Delete(list, i, i+1)
	case keep:
		list = slices.Insert(list, i, r)
	}
	s.setRetained(tenant, list)
}

func (s *State) setRetained(tenant tenancy.Key, list []*Retained) {
	if s.Retained[tenant] = list; len(list) == 0 {
		delete(s.Retained, tenant)
	}
}

func (s *State) dropRetained(tenant tenancy.Key, drop func(*mqtt.Message) bool) {
	list := slices.DeleteFunc(s.Retained[tenant], func(r *Retained) bool {
		if !drop(r.Message) {
			return false
		}
		s.chargeRetained(tenant, r.user, -MessageBytes(r.Message))
		s.touch(RetainedItem, Key{tenant, r.Message.Topic})
		return true
	})
	s.setRetained(tenant, list)
}

// ExpireRetained removes a tenant's expired retained messages.
type ExpireRetained struct {
	Tenant  tenancy.Key
	UntilMs int64
}

func (c *ExpireRetained) apply(s step) Outcome {
	s.dropRetained(c.Tenant, func(m *mqtt.Message) bool { return Expired(m, c.UntilMs) })
	return Done
}

// Page is a part of the retained messages that match a filter.
type Page struct {
	Messages []*Retained
	// Next is the topic at which the following page begins, or empty.
	Next string
}

// MatchRetained returns the page that begins at a topic.
func (s *State) MatchRetained(tenant tenancy.Key, pattern, from string) (p Page) {
	prefix, wildcard := pattern, strings.IndexAny(pattern, "+#")
	if wildcard >= 0 {
		prefix = pattern[:max(wildcard-1, 0)] // a/# matches a
	}
	first, _ := s.findRetained(tenant, max(prefix, from))
	bytes := 0
	for i, r := range s.Retained[tenant][first:] {
		switch topic := r.Message.Topic; {
		case !strings.HasPrefix(topic, prefix), wildcard < 0 && i > 0:
			return p
		case bytes >= pageBytes, i == pageTopics:
			p.Next = topic
			return p
		case filter.Match(pattern, topic):
			p.Messages, bytes = append(p.Messages, r), bytes+MessageBytes(r.Message)
		}
	}
	return p
}

// Retaining reports whether the log may have a retained message for a filter that the retained store still lacks. It
// considers the outbox entries up to an ID, except for partitions that have just refused their batch.
func (s *State) Retaining(tenant tenancy.Key, pattern string, lastID uint64, refused func(api.PartitionID) bool) bool {
	for id, o := range s.Outboxes {
		if refused(id) {
			continue
		}
		for _, e := range o.Entries[:o.Sealed] {
			if e.ID <= lastID && e.Tenant == tenant && e.Message.Retain && filter.Match(pattern, e.Message.Topic) {
				return true
			}
		}
	}
	return false
}
