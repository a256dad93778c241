package topicname

import (
	"fmt"
	"net/url"
	"strings"
)

const (
	publicTenant     = "public"
	defaultNamespace = "default"

	// These are part of stored topic names. No escaped tenant is a bare pulsarMark.
	longPrefix          = "pulsar."
	pulsarMark          = "_x"
	nonPersistentPrefix = longPrefix + pulsarMark + "."
)

// Pulsar is the name of a Pulsar topic.
type Pulsar struct {
	Tenant, Namespace, Local string
	NonPersistent            bool
}

// Topic returns the name that other protocols use for the whole topic. Different topics have different names.
func (n Pulsar) Topic() string {
	long := escape(n.Tenant, true) + "." + escape(n.Namespace, true) + "." + escape(n.Local, false)
	switch {
	case n.NonPersistent:
		return nonPersistentPrefix + long
	case n.Tenant == publicTenant && n.Namespace == defaultNamespace && plain(n.Local):
		return n.Local
	}
	return longPrefix + long
}

func plain(local string) bool {
	return !strings.ContainsFunc(local, func(r rune) bool { return !legal(r) }) && strings.Trim(local, ".") != "" &&
		!strings.HasPrefix(local, longPrefix) && !strings.HasPrefix(local, "__")
}

// PulsarOf is the inverse of Pulsar.Topic. It returns false for a topic that Pulsar's clients cannot name.
func PulsarOf(topic string) (Pulsar, bool) {
	n := Pulsar{Tenant: publicTenant, Namespace: defaultNamespace, Local: topic}
	if plain(topic) {
		return n, true
	}
	long, nonPersistent := strings.CutPrefix(topic, nonPersistentPrefix)
	if !nonPersistent {
		long = strings.TrimPrefix(topic, longPrefix)
	}
	parts := strings.SplitN(long, ".", 3)
	if len(parts) != 3 {
		return Pulsar{}, false
	}
	n = Pulsar{unescape(parts[0]), unescape(parts[1]), unescape(parts[2]), nonPersistent}
	return n, n.Local != "" && n.Topic() == topic
}

func unescape(text string) string {
	text, _ = url.PathUnescape(strings.ReplaceAll(text, pulsarMark, "%"))
	return text
}

func legal(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-'
}

func escape(text string, dots bool) string {
	var out []byte
	for i, c := range []byte(text) {
		if !legal(rune(c)) || dots && c == '.' || strings.HasPrefix(text[i:], pulsarMark) {
			out = fmt.Appendf(out, "%s%02X", pulsarMark, c)
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}
