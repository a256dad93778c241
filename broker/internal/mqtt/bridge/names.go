package bridge

import (
	"strings"
	"unicode"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// As in RabbitMQ, each side's separator becomes the other's, and the other's own stays. So the MQTT topics a/b and a.b
// have the same routing key.

// RoutingKey returns false if an MQTT topic stays on its own side.
func RoutingKey(topic string) (key string, ok bool) {
	return strings.ReplaceAll(topic, "/", "."), crosses(topic)
}

// TopicName returns false if a routing key stays on its own side.
func TopicName(key string) (topic string, ok bool) {
	return strings.ReplaceAll(key, ".", "/"), crosses(key)
}

// crosses reports whether both sides can hold a name, and neither gives it a special meaning.
func crosses(name string) bool {
	if len(name) > mq.MaxName || !filter.ValidTopic(name) || name[0] == '$' || strings.ContainsFunc(name, unprintable) {
		return false
	}
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return r == '.' || r == '/' }) {
		if word == "*" {
			return false
		}
	}
	return true
}

func unprintable(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.Is(unicode.Noncharacter_Code_Point, r)
}
