package metadata

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// StoredSettings converts topic, broker or group settings from any spelling that Kafka accepts to the form that all
// brokers at a feature level parse. A broker ignores a stored value that it cannot parse, so a value without such a
// form gets CodeInvalidConfig. The result still needs validation. set is not modified.
func StoredSettings(set map[string]string, level feature.Level) (map[string]string, error) {
	out := maps.Clone(set)
	for _, key := range slices.Sorted(maps.Keys(set)) {
		value := canonical(key, set[key])
		if s, _ := protocolSetting(key); level < s.Since {
			return nil, api.Errorf(api.CodeInvalidConfig,
				"%s needs feature level %d and the cluster has %d: upgrade all brokers first", key, s.Since, level)
		}
		if level < feature.Readers && (key == DeliveryPaused || key == PausedTopics) {
			return nil, api.Errorf(api.CodeInvalidConfig,
				"%s needs feature level %d and the cluster has %d: upgrade all brokers first", key, feature.Readers, level)
		}
		if level < feature.ShareSettings && needsShareSettings(key, value) {
			return nil, api.Errorf(api.CodeInvalidConfig,
				"%s=%q needs feature level %d and the cluster has %d: upgrade all brokers first",
				key, set[key], feature.ShareSettings, level)
		}
		if level < feature.StreamsGroups && isStreamsSetting(key) {
			return nil, api.Errorf(api.CodeInvalidConfig,
				"%s needs feature level %d and the cluster has %d: upgrade all brokers first", key, feature.StreamsGroups, level)
		}
		if level < feature.KafkaSettings {
			var ok bool
			if value, ok = beforeKafkaSettings(key, value); !ok {
				return nil, api.Errorf(api.CodeInvalidConfig,
					"%s=%q needs feature level %d and the cluster has %d: upgrade all brokers first",
					key, set[key], feature.KafkaSettings, level)
			}
		}
		out[key] = value
	}
	return out, nil
}

// topicKey returns the topic setting of which a broker setting is the default, or else the key itself.
func topicKey(key string) string {
	if def, _ := findBrokerSetting(key); def.Topic != "" {
		return def.Topic
	}
	return key
}

// canonical follows Kafka's ConfigDef: it trims values and list items, drops repeated items, ignores the case of
// booleans, and writes numbers in one way.
func canonical(key, value string) string {
	kind, ok := typeOf(key)
	if !ok {
		return value
	}
	value = strings.TrimSpace(value)
	switch {
	case kind == api.ConfigBool:
		return strings.ToLower(value)
	case kind == api.ConfigList:
		var items []string
		seen := map[string]bool{}
		for item := range strings.SplitSeq(value, ",") {
			item = strings.TrimSpace(item)
			if !seen[item] || item == "" {
				items = append(items, item)
			}
			seen[item] = true
		}
		return strings.Join(items, ",")
	case kind == api.ConfigDouble:
		return javaDouble(value)
	case topicKey(key) == "retention.bytes":
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && n < 0 {
			return "-1"
		}
	case key == CatchUpRate, key == CompactionRate: // Kafka writes "no limit" as the largest long or double
		if f, err := strconv.ParseFloat(value, 64); err == nil && f > 1<<62 {
			return "-1"
		}
	}
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && (kind == api.ConfigInt || kind == api.ConfigLong) {
		return strconv.FormatInt(n, 10)
	}
	return value
}

// javaDouble writes a ratio as Java's Double.toString does. It leaves other values as they are.
func javaDouble(value string) string {
	number := value
	if strings.ContainsAny(value[max(len(value)-1, 0):], "fFdD") {
		number = value[:len(value)-1]
	}
	f, err := strconv.ParseFloat(number, 64)
	if err != nil || !(f >= 0 && f <= 1) {
		return value
	}
	digits, exponent := strconv.FormatFloat(f, 'f', -1, 64), ""
	if f > 0 && f < 0.001 {
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'E', -1, 64), "E-")
		exponent = "E-" + strings.TrimLeft(exponent, "0")
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + exponent
}

// beforeKafkaSettings returns an equivalent value for brokers without feature.KafkaSettings, if there is one.
func beforeKafkaSettings(key, value string) (string, bool) {
	own := topicKey(key)
	if _, ok := protocolSetting(own); ok {
		return value, false
	}
	switch own {
	case "delete.retention.ms", "retention.ms", "segment.ms":
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && n > maxMs {
			return strconv.FormatInt(maxMs, 10), true
		}
	case "cleanup.policy":
		return value, value != ""
	case localRetentionMs, localRetentionBytes, remoteCopyDisable,
		AutoPartitionsMax, AutoPartitionsRate, AutoPartitionsWindow,
		KeyValidation, KeyStrategy, KeyValidationLevel, ValueValidation, ValueStrategy, ValueValidationLevel:
		return value, false
	case KeyIndex, KeyPartitioner: // feature.KeyIndex
		return value, false
	case timestampAfterMax, timestampBeforeMax:
		return value, own == key && value == noLimit
	}
	return value, !slices.ContainsFunc(grantedLater, func(s setting) bool { return s.key == key })
}
