// Package topicname converts between the names of topics and the names that applications use for them. Topic names
// follow Kafka's rules, so the queues of AMQP, STOMP and JMS and the topics of Pulsar are stored under escaped names.
package topicname

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// VHostMark separates the name of a queue from its virtual host, as in orders@vhost:shop.
const VHostMark = "@vhost:"

var (
	tenantPrefix = regexp.MustCompile(`^@[^@]+@`)
	// retainedSuffix ends the name of a deleted topic that its subscriptions still read.
	retainedSuffix = regexp.MustCompile(`~[0-9a-f]{32}$`)
	pulsarName     = regexp.MustCompile(`^(non-)?persistent://([^/]+)/([^/]+)/([^/]+)$`)
	pubSubName     = regexp.MustCompile(`^projects/[^/]+/topics/([-.\w]+)$`)
)

// Stored returns the topic that an operator means by a name. The name of a topic always means that topic. Any other
// name is the full name of a Pulsar or Pub/Sub topic, or that of a queue with an optional VHostMark and virtual host.
func Stored(name string) string {
	tenant := tenantPrefix.FindString(name)
	local := name[len(tenant):]
	if !strings.ContainsFunc(local, func(r rune) bool { return !legal(r) }) || retainedSuffix.MatchString(local) {
		return name
	}
	if at := strings.LastIndex(local, VHostMark); at > 0 {
		return tenant + OfQueue(local[at+len(VHostMark):], local[:at])
	}
	if m := pulsarName.FindStringSubmatch(local); m != nil {
		return tenant + Pulsar{m[2], m[3], m[4], m[1] != ""}.Topic()
	}
	if m := pubSubName.FindStringSubmatch(local); m != nil {
		return tenant + m[1]
	}
	return tenant + OfQueue(defaultVHost, local)
}

// Shown returns the name that applications use for a topic, in a form that Stored reverses. It returns the topic's
// own name if that has a hash, or if the application's name cannot be typed.
func Shown(topic string) string {
	if !strings.Contains(topic, escapeMark) && !strings.Contains(topic, VHostPrefix) &&
		!strings.Contains(topic, longPrefix) {
		return topic
	}
	tenant := tenantPrefix.FindString(topic)
	for _, name := range readingsOf(topic[len(tenant):]) {
		if typable(name) && Stored(tenant+name) == topic {
			return tenant + name
		}
	}
	return topic
}

// readingsOf returns the names from which a topic may have got its own, beginning with the most likely one.
func readingsOf(topic string) []string {
	if n, ok := PulsarOf(topic); ok && strings.HasPrefix(topic, longPrefix) {
		name := "persistent://" + n.Tenant + "/" + n.Namespace + "/" + n.Local
		if n.NonPersistent {
			name = "non-" + name
		}
		return []string{name}
	}
	if rest, ok := strings.CutPrefix(topic, VHostPrefix); ok {
		vhost, name, _ := strings.Cut(rest, ".")
		vhost, _ = UnescapeQueue(vhost)
		name, _ = UnescapeQueue(name)
		return []string{name + VHostMark + vhost}
	}
	name, _ := UnescapeQueue(topic)
	return []string{name, name + VHostMark + defaultVHost}
}

func typable(name string) bool {
	return utf8.ValidString(name) && name == strings.TrimSpace(name) &&
		!strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) })
}
