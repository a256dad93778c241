package metadata

import (
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// protocolSettings are the settings of the cluster that package topicrules defines.
func protocolSettings() (defs []BrokerSettingDef) {
	for _, s := range topicrules.ClusterSettings {
		parse := wholeNumber(s.Least, s.Most, s.Besides...)
		if s.Type == api.ConfigBool {
			parse = parseBool
		}
		defs = append(defs, BrokerSettingDef{s.Key, s.Doc, s.Type, "", parse})
	}
	return defs
}

// withProtocolSettings adds the topic settings that package topicrules defines, and sorts the table.
func withProtocolSettings(table []setting) []setting {
	for _, s := range topicrules.TopicSettings {
		parse := func(_ *TopicConfig, value string) error { return s.Check(value) }
		table = append(table, setting{s.Key, s.Default, s.Doc, parse})
	}
	slices.SortFunc(table, func(a, b setting) int { return strings.Compare(a.key, b.key) })
	return table
}

func protocolSetting(key string) (topicrules.TopicSetting, bool) {
	for _, s := range topicrules.TopicSettings {
		if s.Key == key {
			return s, true
		}
	}
	return topicrules.TopicSetting{}, false
}

// checkProtocolLevels refuses settings that older brokers would ignore.
func (c *AlterBroker) checkProtocolLevels(level feature.Level) error {
	for _, s := range topicrules.ClusterSettings {
		if _, set := c.Set[s.Key]; set && level < s.Since {
			return api.Errorf(api.CodeInvalidConfig,
				"%s needs feature level %d and the cluster has %d: upgrade all brokers first", s.Key, s.Since, level)
		}
	}
	return nil
}

func (t *Topic) forRules() topicrules.Topic {
	return topicrules.Topic{Name: t.Name, Settings: t.Settings, Sharded: t.Shards != nil}
}

// WithOwnDefaults changes a result of DescribeTopicSettings to the defaults of this topic, and returns it. A default
// can depend on the topic's name, which that method does not know.
func (t *Topic) WithOwnDefaults(described []api.TopicSetting) []api.TopicSetting {
	messageBytes := topicrules.MessageBytes(t.forRules())
	for i := range described {
		if s := &described[i]; s.Key == "max.message.bytes" && len(s.Synonyms) > 0 && messageBytes > 0 {
			s.Synonyms[len(s.Synonyms)-1].Value = strconv.Itoa(messageBytes)
			s.Value = s.Synonyms[0].Value
		}
	}
	return described
}

// MQTTFilters returns the filters whose MQTT messages the topic stores.
func (t *Topic) MQTTFilters() []string {
	return topicrules.SplitMQTTFilters(t.Settings[topicrules.MQTTFiltersSetting])
}

// BridgesMQTT reports whether messages cross between MQTT and the exchange amq.topic.
func (s *State) BridgesMQTT() bool {
	if value, set := s.SetAt(api.NoBroker)[topicrules.MQTTBridgeSetting]; set {
		return value == "true"
	}
	return s.BridgesMQTTByDefault()
}

// BridgesMQTTByDefault is BridgesMQTT without the setting. An older cluster's applications do not expect the messages.
func (s *State) BridgesMQTTByDefault() bool { return s.FirstLevel >= feature.MQTTCrossings }
