package mqtt

import "strings"

// NamedPrefix begins the MQTT topics that name a Flotilla topic: $topic/NAME, and for publishers also $topic/NAME/KEY.
// Below feature.MQTTCrossings, they are ordinary names.
const NamedPrefix = "$topic/"

// MaxNamedTopics bounds a session's subscriptions to such topics.
const MaxNamedTopics = 100

// SplitNamed returns the Flotilla topic, without a tenant's prefix, and the record key that an MQTT topic or filter
// names. Neither is validated, and both may be empty.
func SplitNamed(topic string) (name, key string, named bool) {
	rest, named := strings.CutPrefix(topic, NamedPrefix)
	if !named {
		return "", "", false
	}
	name, key, _ = strings.Cut(rest, "/")
	return name, key, true
}

// IsNamed reports whether an MQTT topic or filter begins with NamedPrefix.
func IsNamed(topic string) bool { return strings.HasPrefix(topic, NamedPrefix) }
