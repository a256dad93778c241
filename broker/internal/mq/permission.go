package mq

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
)

const (
	// TopicExchange routes JMS topics. ACLs know each of its routing keys as a topic.
	TopicExchange = destination.TopicExchange
	// DirectExchange routes temporary JMS topics. Their keys begin with ClaimPrefix.
	DirectExchange = "amq.direct"
	// ClaimPrefix begins the names of exclusive queues that a connection names itself. Like generated names, they need
	// no ACL.
	ClaimPrefix = GeneratedPrefix + "jms."
	// SubscriptionPrefix begins the names of the queues of durable and shared JMS subscriptions.
	SubscriptionPrefix = destination.SubscriptionPrefix
	// DropTransientArgument is the queue argument that drops expired messages unless they are Persistent, instead of
	// dead-lettering them.
	DropTransientArgument = "x-drop-expired-transient"
	// SubscriptionArgument marks the auto-delete queue of a non-durable subscription. When its backlog is out of memory,
	// its consumers are cancelled, and its publishers notice nothing.
	SubscriptionArgument = "x-flotilla-subscription"
)

// Permission is what a client needs for an object that its front end manages for it, such as the queue and the binding
// of a subscription. The zero value needs no ACL.
//
// If the field Managed of a request is not nil, the authorizer checks that permission in place of the ACLs of the
// objects that the request names. A front end must never take it from a client.
type Permission struct {
	Operation api.Operation
	// Name is a queue or exchange of the default virtual host or, with Topic, a binding key of its TopicExchange.
	Name  string
	Topic bool
	// Queue says that a client has named the queue, so FindQueue also accepts the ACLs of a subscription with that name.
	Queue bool
	// BindingKey, unless it is nil, says that Name is an exchange, and is the key of the binding.
	BindingKey *string
}

// Checks are the parts of a call's authorisation that depend on the topology. The authorizer sets them in the request,
// and the implementation must apply them. Each may be nil, and none blocks.
type Checks struct {
	// Source is the function behind CheckSource.
	Source func(source string) error
	// StreamTakeover returns the error of a declaration with arguments on an existing topic that the caller may not
	// delete. The topology calls it unless the stream only adopts a plain topic.
	StreamTakeover func() error
	// Topics returns the error of a call that would lead messages into TopicExchange through other exchanges.
	Topics func() error
	// Lasting returns an error once the caller has lost a permission for the binding or the dead-letter exchange that
	// the call sets up. If that belongs to a Temporary queue, the caller's connection is then closed.
	Lasting func() error
}

// CheckSource completes the authorisation of a call that has found or is about to create its queue. source is
// Queue.Source. The ACLs that apply depend on it, and the name may have changed hands since the call began.
func (c Checks) CheckSource(source string) error {
	if c.Source == nil {
		return nil
	}
	return c.Source(source)
}

// VirtualTopic returns the JMS topic that feeds a queue named Consumer.NAME.VirtualTopic.REST.
func VirtualTopic(queue string) (topic string, ok bool) { return destination.VirtualTopic(queue) }

// BindingKey translates ActiveMQ's wildcard ">", after which words do not count.
func BindingKey(pattern string) string { return destination.BindingKey(pattern) }
