package metadata

import (
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// mqttSettings apply to the whole cluster.
var mqttSettings = []BrokerSettingDef{
	{mqtt.MaxSubscriptionsSetting, "Maximum number of subscriptions of one MQTT session. Flotilla-specific.",
		api.ConfigInt, "", wholeNumber(1, 100_000)},
	{mqtt.SessionExpirySetting,
		"How long an MQTT session without an expiry of its own, such as a persistent session of MQTT 3.1.1, outlasts " +
			"its connection. It also applies to existing sessions. At least 1 second; -1: no limit. Flotilla-specific.",
		api.ConfigLong, "", wholeNumber(1000, maxMs, -1)},
}

// checkMQTTLevel refuses settings that older brokers would ignore.
func (c *AlterBroker) checkMQTTLevel(level feature.Level) error {
	for _, def := range mqttSettings {
		if _, set := c.Set[def.Key]; set && level < feature.MQTTOrder {
			return api.Errorf(api.CodeInvalidConfig,
				"%s needs feature level %d and the cluster has %d: upgrade all brokers first",
				def.Key, feature.MQTTOrder, level)
		}
	}
	return nil
}

// mqttMessageBytes is the default max.message.bytes of a topic that stores MQTT messages.
const mqttMessageBytes = mqtt.MaxMessage + mqtt.RecordOverhead

func (t *Topic) storesMQTT() bool {
	return t.Settings[mqttFilters] != "" || tenancy.Local(t.Name) == mqtt.DefaultTopic
}

// WithOwnDefaults changes a result of DescribeTopicSettings to the defaults of this topic, and returns it. A default
// can depend on the topic's name, which that method does not know.
func (t *Topic) WithOwnDefaults(described []api.TopicSetting) []api.TopicSetting {
	for i := range described {
		if s := &described[i]; s.Key == "max.message.bytes" && len(s.Synonyms) > 0 && t.storesMQTT() {
			s.Synonyms[len(s.Synonyms)-1].Value = strconv.Itoa(mqttMessageBytes)
			s.Value = s.Synonyms[0].Value
		}
	}
	return described
}
