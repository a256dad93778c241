package bridge

import (
	"strings"
	"testing"
)

func TestNames(t *testing.T) {
	for topic, key := range map[string]string{
		"a/b": "a.b", "/a//": ".a..", "é/a*b": "é.a*b", strings.Repeat("x", 255): strings.Repeat("x", 255),
	} {
		if got, ok := RoutingKey(topic); !ok || got != key {
			t.Errorf("the topic %q has the key %q, %t", topic, got, ok)
		}
		if got, ok := TopicName(key); !ok || got != topic {
			t.Errorf("the key %q has the topic %q, %t", key, got, ok)
		}
	}
	key, _ := RoutingKey("a.b/c")
	topic, _ := TopicName("a.b/c")
	if key != "a.b.c" || topic != "a/b/c" {
		t.Errorf("mixed separators give the key %q and the topic %q", key, topic)
	}
	for _, name := range []string{
		"", strings.Repeat("x", 256), "a.#", "a+", "a.*.b", "a/*", "$SYS/a", "$topic.orders", "a\n", "a\x00", "\u0085",
		"\uffff", "\xff",
	} {
		_, toExchange := RoutingKey(name)
		_, toMQTT := TopicName(name)
		if toExchange || toMQTT {
			t.Errorf("%.20q crosses", name)
		}
	}
}
