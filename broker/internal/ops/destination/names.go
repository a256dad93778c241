// Package destination says how ACLs on topics apply to queues, exchanges and JMS topics. Packages acl and mq share it:
// the topic behind a queue is subject to the same ACLs in every protocol, also in a program that has no messaging.
//
//	names.go   the topic name of each destination
//	access.go  the decision on an access to a destination
package destination

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/topicname"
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
	// DelayQueue holds the messages of the delayed-message exchanges of its virtual host.
	DelayQueue = "amq.delayed-messages"
	// consumerPrefix begins the names of the queues of virtual topics.
	consumerPrefix = "Consumer."
)

// VHostPrefix begins the topic names of all virtual hosts but the default one.
const VHostPrefix = topicname.VHostPrefix

// CreatedAsStream marks the topics that declarations of streams create. Concurrent and repeated declarations find the
// topic existing, and must still agree on its origin.
var CreatedAsStream = catalog.Register(catalog.Kind[struct{}]{
	Name: "amqp.stream", Scope: catalog.TopicScope, Since: feature.TopicQueues, CountMax: 1, BytesMax: 1 << 10,
})

// MaxTopicName is the length in bytes that no result of Name.Topic exceeds, apart from a tenant's prefix.
const MaxTopicName = topicname.BytesMax

// Name identifies a queue, an exchange or a routing key.
type Name struct{ VHost, Name string }

// Topic returns the topic that stores a durable queue. Different names have different topics. The mapping is a stored
// format.
//
// A tenant's prefix moves from the virtual host to the front of the result.
func (n Name) Topic() string {
	k, vhost := tenancy.Split(n.VHost)
	return k.Prefix() + topicname.OfQueue(vhost, n.Name)
}

// SchedulerOf returns the SchedulerQueue or DelayQueue that a topic stores. topic has no tenant.
func SchedulerOf(topic string) (_ Name, ok bool) {
	if topic == SchedulerQueue || topic == DelayQueue {
		return Name{DefaultVHost, topic}, true
	}
	host, ok := strings.CutSuffix(topic, "."+DelayQueue)
	if !ok {
		return Name{}, false
	}
	vhost, _ := topicname.UnescapeQueue(strings.TrimPrefix(host, VHostPrefix))
	return Name{vhost, DelayQueue}, topicname.OfQueue(vhost, DelayQueue) == topic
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
