package topicrules

import (
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	// MQTTFiltersSetting lists the filters whose MQTT messages a topic stores.
	MQTTFiltersSetting = mqtt.FiltersSetting
	// MQTTBridgeSetting connects MQTT and amq.topic.
	MQTTBridgeSetting = mqtt.BridgeSetting
	maxFiltersBytes   = 4096
)

// StoresMQTT reports whether a topic has MQTT filters, or is the default MQTT topic of a tenant.
func StoresMQTT(name string, settings map[string]string) bool {
	return settings[MQTTFiltersSetting] != "" || tenancy.Local(name) == mqtt.DefaultTopic
}

// Terms returns what the replicas of a topic list in their term indexes, if they have any.
func Terms(name string, settings map[string]string) (_ mqtt.Terms, indexed bool) {
	name = api.OriginalTopic(name) // a deleted topic may come back
	return mqtt.Terms{Topic: tenancy.Local(name)}, StoresMQTT(name, settings)
}

// SplitMQTTFilters returns the filters in a value of MQTTFiltersSetting.
func SplitMQTTFilters(value string) (filters []string) {
	if value == "" {
		return nil
	}
	for f := range strings.SplitSeq(value, ",") {
		filters = append(filters, strings.TrimSpace(f))
	}
	return filters
}

func checkMQTTFilters(value string) error {
	if len(value) > maxFiltersBytes {
		return fmt.Errorf("it must not be longer than %d bytes", maxFiltersBytes)
	}
	for _, f := range SplitMQTTFilters(value) {
		if !filter.Valid(f) || strings.HasPrefix(f, "$share/") {
			return fmt.Errorf("%q is not an MQTT topic filter", f)
		}
	}
	return nil
}
