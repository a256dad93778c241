package mqttmodule

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
)

const (
	sessionsKind = "MQTT sessions"
	retainedKind = "retained MQTT messages"
)

// State is the topic of sessions, wills, shared subscriptions and retained messages.
func (m *Module) State() module.State {
	return module.State{Topic: mqtt.StateTopic,
		NewService: func(h *replicas.Replica) service.Service { return m.service.NewService(h) }}
}

// CheckCut accepts every cut. The coordinator adapts its state to the metadata after a restore, as at any other time.
func (*Module) CheckCut(_, _ *metadata.State) error { return nil }

// AdaptCopy removes the filters of a topic that is restored under a new name. Under its old name, the topic keeps the
// filters that no live topic has taken since.
func (*Module) AdaptCopy(c module.Copy) {
	delete(c.Settings, mqtt.FiltersSetting)
	if filters := unclaimedFilters(c.Live, c.Original); c.Name == c.Original.Name && len(filters) > 0 {
		c.Settings[mqtt.FiltersSetting] = strings.Join(filters, ",")
	}
}

// unclaimedFilters returns the filters of a topic that no live topic of its tenant has.
func unclaimedFilters(live *metadata.State, t *metadata.Topic) []string {
	filters := t.MQTTFilters()
	for name, other := range live.MQTTTopics() {
		if tenancy.Of(name) == tenancy.Of(t.Name) && api.OriginalTopic(name) == name {
			claimed := other.MQTTFilters()
			filters = slices.DeleteFunc(filters, func(f string) bool { return slices.Contains(claimed, f) })
		}
	}
	return filters
}

// Unmirrored counts the persistent sessions and the retained messages that depend on the topics.
func (m *Module) Unmirrored(ctx context.Context, topics []*metadata.Topic) (items []module.Item, _ error) {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	stored, err := m.service.StateIn(ctx, names)
	if stored.Sessions > 0 {
		items = append(items, module.Item{Kind: sessionsKind,
			Description: fmt.Sprintf("%s (%d, such as %q)", sessionsKind, stored.Sessions, stored.FirstClientID)})
	}
	if stored.Retained > 0 {
		items = append(items, module.Item{Kind: retainedKind,
			Description: fmt.Sprintf("%s (%d, such as %.256q)", retainedKind, stored.Retained, stored.FirstRetainedTopic)})
	}
	return items, err
}

// CheckTenantDeletion accepts every deletion. A tenant that has used MQTT has a default topic, which the metadata
// notices. The coordinator removes the state of deleted tenants.
func (*Module) CheckTenantDeletion(context.Context, tenancy.Key) error { return nil }

// CheckGrowth adds nothing to the rule in package topicrules that MQTT's topics do not grow automatically.
func (*Module) CheckGrowth(context.Context, *metadata.Topic, bool) error { return nil }

// Inherits is false, because subscriptions have filters and belong to no partition.
func (*Module) Inherits(*metadata.Topic) bool { return false }

// FinishGrowth has nothing to copy. The coordinator follows the metadata, and gives new partitions their positions.
func (*Module) FinishGrowth(context.Context, *metadata.Topic) error { return nil }

// KeepsHistory is true for MQTT's topics. Sessions keep their positions in State, where retention does not see them.
func (*Module) KeepsHistory(_ *metadata.State, t *metadata.Topic) bool {
	return topicrules.StoresMQTT(t.Name, t.Settings)
}
