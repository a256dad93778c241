package metadata

import (
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt/filter"
)

const (
	mqttFilters         = "mqtt.filters"
	maxMQTTFiltersBytes = 4096
)

// MQTTFilters returns the filters whose MQTT messages the topic stores.
func (t *Topic) MQTTFilters() []string { return splitFilters(t.Settings[mqttFilters]) }

func splitFilters(value string) (filters []string) {
	if value == "" {
		return nil
	}
	for f := range strings.SplitSeq(value, ",") {
		filters = append(filters, strings.TrimSpace(f))
	}
	return filters
}

func parseMQTTFilters(_ *TopicConfig, value string) error {
	if len(value) > maxMQTTFiltersBytes {
		return errors.New("it must not be longer than 4096 bytes")
	}
	for _, f := range splitFilters(value) {
		if !filter.Valid(f) || strings.HasPrefix(f, "$share/") {
			return fmt.Errorf("%q is not an MQTT topic filter", f)
		}
	}
	return nil
}
