package sessions

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Stored counts the MQTT state that depends on some topics, and names the first of each kind.
type Stored struct {
	// Sessions counts the persistent sessions that can get a message from one of the topics. Retained counts the
	// retained messages whose MQTT topics are stored in one of them.
	Sessions, Retained                int
	FirstClientID, FirstRetainedTopic string
}

// methodStored needs feature.MQTTOrder.
var methodStored = calls.Method[[]string, Stored]{Number: peercall.MQTTStored,
	Request: calls.ListOf(calls.String[string]),
	Response: func(f *calls.Fields, s *Stored) {
		calls.Int(f, &s.Sessions)
		calls.Int(f, &s.Retained)
		calls.String(f, &s.FirstClientID)
		calls.String(f, &s.FirstRetainedTopic)
	}}

// StateIn returns the state that depends on some topics. In a cluster that has served MQTT, it needs feature.MQTTOrder.
func (s *Service) StateIn(ctx context.Context, topics []string) (Stored, error) {
	return administer(ctx, s, methodStored, topics)
}

func (c *coordinator) onStored(ctx context.Context, topics []string) (found Stored, _ error) {
	set, err := c.currentRules(ctx)
	if err == nil {
		err = c.confirm(ctx)
	}
	if err != nil {
		return found, err
	}
	byTenant := map[tenancy.Key][]string{}
	for _, name := range topics {
		byTenant[tenancy.Of(name)] = append(byTenant[tenancy.Of(name)], name)
	}
	for _, tenant := range slices.Sorted(maps.Keys(byTenant)) {
		table := set.Of(tenant)
		selected := selectTopics(tenant, table, byTenant[tenant])
		if err := c.read(func(s *state.State) { found.add(s, tenant, table, selected) }); err != nil {
			return found, err
		}
	}
	return found, nil
}

// add counts the state of one tenant.
func (found *Stored) add(s *state.State, tenant tenancy.Key, table *rules.Table, selected topicFilters) {
	for _, x := range s.Sessions {
		if x.Key.Tenant == tenant && x.Expiry > 0 && selected.reach(x) {
			found.Sessions++
			found.FirstClientID = min(cmp.Or(found.FirstClientID, x.Key.Name), x.Key.Name)
		}
	}
	for _, r := range s.Retained[tenant] {
		if to := table.Route(r.Message.Topic); to != nil && selected[to.Topic] != nil {
			found.Retained++
			found.FirstRetainedTopic = cmp.Or(found.FirstRetainedTopic, r.Message.Topic)
		}
	}
}

// topicFilters has, for each of some topics, filters that cover the MQTT topics of its records.
type topicFilters map[string][]string

func selectTopics(tenant tenancy.Key, table *rules.Table, topics []string) topicFilters {
	serving, selected := topicFilters{}, topicFilters{}
	for _, source := range table.Sources {
		serving[source.Topic] = append(source.Of.MQTTFilters(), tenancy.Local(source.Topic))
	}
	serving[tenant.Qualify(mqtt.DefaultTopic)] = []string{"#"}
	for _, name := range topics {
		selected[name] = append(serving[name], mqtt.NamedPrefix+tenancy.Local(name))
	}
	return selected
}

// reach reports whether a record of the topics can match one of a session's subscriptions.
func (t topicFilters) reach(x *state.Session) bool {
	for name := range x.Subscriptions {
		if t.matches(name) {
			return true
		}
	}
	return false
}

// matches reports whether a record of the topics can match a subscription, which may be shared.
func (t topicFilters) matches(subscription string) bool {
	_, subscribed := filter.SplitShared(subscription)
	overlaps := func(f string) bool {
		return mqtt.IsNamed(f) == mqtt.IsNamed(subscribed) && filter.Overlap(f, subscribed)
	}
	for _, filters := range t {
		if slices.ContainsFunc(filters, overlaps) {
			return true
		}
	}
	return false
}
