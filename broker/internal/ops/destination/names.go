// Package destination says how ACLs on topics apply to queues, exchanges and JMS topics. Packages acl and mq share it:
// the topic behind a queue is subject to the same ACLs in every protocol, also in a program that has no messaging.
//
//	names.go   the topic name of each destination
//	access.go  the decision on an access to a destination
package destination

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	// DefaultVHost is the virtual host that always exists.
	DefaultVHost = "/"
	// TopicExchange routes JMS topics. ACLs know each of its routing keys as the topic amq.topic.KEY.
	TopicExchange = "amq.topic"
	// SubscriptionPrefix begins the names of the queues of durable and shared JMS subscriptions.
	SubscriptionPrefix = "jms.subscription."
	// SchedulerQueue holds the scheduled messages of JMS topics, with the names of their senders.
	SchedulerQueue = "jms.scheduled-messages"
	// consumerPrefix begins the names of the queues of virtual topics.
	consumerPrefix = "Consumer."
)

// VHostPrefix begins the topic names of all virtual hosts but the default one.
const VHostPrefix = "vhost."

const escapeMark = "_-"

// CreatedAsStream marks the topics that declarations of streams create. Concurrent and repeated declarations find the
// topic existing, and must still agree on its origin.
var CreatedAsStream = catalog.Register(catalog.Kind[struct{}]{
	Name: "amqp.stream", Scope: catalog.TopicScope, Since: feature.TopicQueues, CountMax: 1, BytesMax: 1 << 10,
})

// MaxTopicName is the length in bytes that no result of Name.Topic exceeds, apart from a tenant's prefix.
const MaxTopicName = 249

// Name identifies a queue, an exchange or a routing key.
type Name struct{ VHost, Name string }

// Topic returns the topic that stores a durable queue. Different names have different topics. The mapping is a stored
// format.
//
// The topic is NAME in the default virtual host, and vhost.VHOST.NAME in others. A byte that is invalid or ambiguous
// there becomes "_-" and two hexadecimal digits. A result that is too long ends in "_-h" and a hash. A tenant's prefix
// moves from the virtual host to the front of the result.
func (n Name) Topic() string {
	k, vhost := tenancy.Split(n.VHost)
	return k.Prefix() + Name{vhost, n.Name}.localTopic()
}

func (n Name) localTopic() string {
	out := make([]byte, 0, 64)
	reserved := -1 // the byte to escape in a name that has another meaning
	switch {
	case n.VHost != DefaultVHost:
		out = append(out, VHostPrefix...)
		for i := range len(n.VHost) {
			out = appendEscaped(out, n.VHost, i, n.VHost[i] == '.')
		}
		out = append(out, '.')
	case strings.HasPrefix(n.Name, VHostPrefix):
		reserved = len(VHostPrefix) - 1
	case strings.HasPrefix(n.Name, "__"), n.Name == ".", n.Name == "..":
		reserved = 0
	}
	for i := range len(n.Name) {
		out = appendEscaped(out, n.Name, i, i == reserved)
	}
	if len(out) > MaxTopicName {
		sum := sha256.Sum256(out)
		suffix := escapeMark + "h" + hex.EncodeToString(sum[:20])
		return string(out[:MaxTopicName-len(suffix)]) + suffix
	}
	if string(out) == n.Name {
		return n.Name // saves an allocation
	}
	return string(out)
}

// appendEscaped appends s[i].
func appendEscaped(out []byte, s string, i int, force bool) []byte {
	const digits = "0123456789abcdef"
	c := s[i]
	valid := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-'
	if valid && !force && !strings.HasSuffix(s[:i+1], escapeMark) {
		return append(out, c)
	}
	return append(append(out, escapeMark...), digits[c>>4], digits[c&15])
}

// nameInTopic reverses Topic for the default virtual host. If the name was too long, it returns only its beginning.
func nameInTopic(topic string) (name string, whole bool) {
	for {
		plain, rest, escaped := strings.Cut(topic, escapeMark)
		name += plain
		if !escaped {
			return name, true
		}
		c, err := hex.DecodeString(rest[:min(2, len(rest))])
		if err != nil || len(c) == 0 {
			return name, false
		}
		name, topic = name+string(c), rest[2:]
	}
}

// VirtualTopic returns the JMS topic that feeds a queue named Consumer.NAME.VirtualTopic.REST.
func VirtualTopic(queue string) (topic string, ok bool) {
	rest, ok := strings.CutPrefix(queue, consumerPrefix)
	if !ok {
		return "", false
	}
	_, topic, _ = strings.Cut(rest, ".")
	return topic, strings.HasPrefix(topic, "VirtualTopic.")
}

// BindingKey translates ActiveMQ's wildcard ">", after which words do not count.
func BindingKey(pattern string) string {
	words := strings.Split(pattern, ".")
	if i := slices.Index(words, ">"); i >= 0 {
		words = append(words[:i], "#")
	}
	return strings.Join(words, ".")
}
