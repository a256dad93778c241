package backup

import (
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const (
	mqttFilters = "mqtt.filters"
	// moveTaskPrefix begins the settings that describe an SQS message move task.
	moveTaskPrefix = api.SQSPrefix + "MoveTask"
)

// settingsOfCopy returns the settings for a topic that is restored into a live cluster. They attract no traffic that
// belongs to another topic.
func settingsOfCopy(live *metadata.State, original *metadata.Topic, name string) map[string]string {
	set := maps.Clone(original.Settings)
	maps.DeleteFunc(set, func(key, _ string) bool { return key == mqttFilters || strings.HasPrefix(key, moveTaskPrefix) })
	if dead := set[metadata.DeadLetterTopic]; dead != "" { // the new name may be in another tenant
		set[metadata.DeadLetterTopic] = tenancy.Of(name).Qualify(tenancy.Local(dead))
	}
	if filters := unclaimedFilters(live, original); name == original.Name && len(filters) > 0 {
		set[mqttFilters] = strings.Join(filters, ",")
	}
	return set
}

// unclaimedFilters returns the MQTT filters of a topic that no live topic of its tenant has.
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
