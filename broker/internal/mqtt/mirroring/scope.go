package mirroring

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// scope finds the items of one tenant that follow some topics.
type scope struct {
	rules  *rules.Set
	tenant tenancy.Key
	table  *rules.Table
	topics map[string]bool
}

func newScope(set *rules.Set, tenant tenancy.Key, topics []string) scope {
	s := scope{rules: set, tenant: tenant, table: set.Of(tenant), topics: map[string]bool{}}
	for _, name := range topics {
		s.topics[name] = true
	}
	return s
}

// has accepts nil.
func (s scope) has(t *metadata.Topic) bool { return t != nil && s.topics[t.Name] }

// owns reports whether the tenant's clients could read a topic, which may be nil.
func (s scope) owns(t *metadata.Topic) bool {
	return t != nil && !t.Internal && tenancy.Of(t.Name) == s.tenant
}

func (s scope) hasAny(topics []*metadata.Topic) bool { return slices.ContainsFunc(topics, s.has) }

// readBy returns the topics that a subscription or a group reads. since says whether it names a topic.
func (s scope) readBy(name string, since state.Positions) []*metadata.Topic {
	_, pattern := filter.SplitShared(name)
	if strings.HasPrefix(pattern, mqtt.SystemPrefix) {
		return nil
	}
	if !since.Named() {
		return s.table.Storing(pattern)
	}
	topic, _, _ := mqtt.SplitNamed(pattern)
	if t := s.rules.Metadata.Topic(s.tenant.Qualify(topic)); t != nil {
		return []*metadata.Topic{t}
	}
	return nil
}

// usedBy returns the topics that a session reads, or else the default topic.
func (s scope) usedBy(x *state.Session) (topics []*metadata.Topic) {
	for name, sub := range x.Subscriptions {
		for _, t := range s.readBy(name, sub.Since) {
			if !slices.Contains(topics, t) {
				topics = append(topics, t)
			}
		}
	}
	if len(topics) == 0 && s.table.Default != nil {
		return []*metadata.Topic{s.table.Default}
	}
	return topics
}

// storing returns the topic that would store a message, or nil.
func (s scope) storing(m *mqtt.Message) *metadata.Topic {
	if to := s.rules.Route(s.tenant, m); to != nil {
		return to.Of
	}
	return nil
}

// servesMQTT reports whether a rule sends messages to one of the topics.
func (s scope) servesMQTT() bool {
	for _, source := range s.table.Sources {
		if s.has(source.Of) {
			return true
		}
	}
	return false
}
