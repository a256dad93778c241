package sessions

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// methodDescribe needs feature.MQTTOrder. Its response has no client ID if there is no such session.
var methodDescribe = calls.Method[state.Key, mqtt.SessionDetails]{Number: peercall.MQTTDescribe,
	Request: func(f *calls.Fields, k *state.Key) {
		calls.String(f, &k.Tenant)
		calls.String(f, &k.Name)
	},
	Response: func(f *calls.Fields, d *mqtt.SessionDetails) {
		sessionInfo(f, &d.SessionInfo)
		calls.List(f, &d.Filters, subscriptionFields)
		calls.String(f, &d.Will.Topic)
		byteField(f, &d.Will.QoS)
		calls.Bool(f, &d.Will.Retain)
		calls.Uint(f, &d.Will.Delay)
		calls.Int(f, &d.Will.Bytes)
		calls.String(f, &d.Mirror)
	}}

func subscriptionFields(f *calls.Fields, s *mqtt.Subscription) {
	calls.String(f, &s.Filter)
	byteField(f, &s.QoS)
	calls.Bool(f, &s.NoLocal)
	calls.Bool(f, &s.RetainAsPublished)
	byteField(f, &s.RetainHandling)
	calls.Uint(f, &s.ID)
}

func (c *coordinator) onDescribe(ctx context.Context, client state.Key) (d mqtt.SessionDetails, _ error) {
	if err := c.confirm(ctx); err != nil {
		return d, err
	}
	err := c.read(func(s *state.State) { d = s.Details(client) })
	slices.SortFunc(d.Filters, func(a, b mqtt.Subscription) int { return strings.Compare(a.Filter, b.Filter) })
	d.Filters = d.Filters[:min(len(d.Filters), mqtt.FiltersListedMax)]
	return d, err
}

// DescribeMQTTSession implements mqtt.Operations. Its backlogs have only their topics.
func (s *Service) DescribeMQTTSession(ctx context.Context, clientID string) (mqtt.SessionDetails, error) {
	if err := checkSelection(0, clientID); err != nil {
		return mqtt.SessionDetails{}, err
	}
	tenant := tenancy.FromContext(ctx)
	d, err := administer(ctx, s, methodDescribe, state.Key{Tenant: tenant, Name: clientID})
	if err != nil {
		return d, err
	}
	if d.ClientID == "" {
		return d, api.Errorf(api.CodeUnknownGroup, "there is no MQTT session with the client ID %q", clientID)
	}
	topics := s.topicsRead(tenant, d.Filters)
	d.MoreTopics = len(topics) > mqtt.BacklogTopicsMax || int(d.Subscriptions) > len(d.Filters)
	for _, topic := range topics[:min(len(topics), mqtt.BacklogTopicsMax)] {
		d.Backlogs = append(d.Backlogs, mqtt.TopicBacklog{Topic: tenancy.Local(topic)})
	}
	return d, nil
}

// topicsRead returns, in order, the topics that can have messages for the subscriptions that are not shared. It stops
// at the first topic beyond mqtt.BacklogTopicsMax.
func (s *Service) topicsRead(tenant tenancy.Key, subscriptions []mqtt.Subscription) (topics []string) {
	set := s.Rules()
	candidates := map[string]bool{}
	for _, source := range set.Of(tenant).Sources {
		candidates[source.Topic] = true
	}
	var own []string
	for _, sub := range subscriptions {
		if share, _ := filter.SplitShared(sub.Filter); share != "" {
			continue
		}
		own = append(own, sub.Filter)
		if name, _, named := mqtt.SplitNamed(sub.Filter); named && set.Metadata.Topic(tenant.Qualify(name)) != nil {
			candidates[tenant.Qualify(name)] = true
		}
	}
	names := slices.Sorted(maps.Keys(candidates))
	served := selectTopics(tenant, set.Of(tenant), names)
	for _, name := range names {
		if slices.ContainsFunc(own, topicFilters{name: served[name]}.matches) {
			topics = append(topics, name)
		}
		if len(topics) > mqtt.BacklogTopicsMax {
			break
		}
	}
	return topics
}
