package mq

import (
	"context"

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

type permissionKey struct{}

// WithPermission returns a context in which FindQueue, DeclareQueue, DeleteQueue, AlterBinding and Consume check p, in
// place of the ACLs of the objects that they name.
func WithPermission(ctx context.Context, p Permission) context.Context {
	return context.WithValue(ctx, permissionKey{}, p)
}

// PermissionOf returns what WithPermission has set.
func PermissionOf(ctx context.Context) (Permission, bool) {
	p, ok := ctx.Value(permissionKey{}).(Permission)
	return p, ok
}

// Checks are the parts of a call's authorisation that depend on the topology. Either may be nil. They do not block.
type Checks struct {
	// Topics returns the error of a call that would lead messages into TopicExchange through other exchanges.
	Topics func() error
	// Lasting returns an error once the caller has lost a permission for the binding or the dead-letter exchange that
	// the call sets up. If that belongs to a Temporary queue, the caller's connection is then closed.
	Lasting func() error
}

type checksKey struct{}

// WithChecks returns a context in which Publish, DeclareQueue, DeclareExchange and AlterBinding apply c.
func WithChecks(ctx context.Context, c Checks) context.Context {
	return context.WithValue(ctx, checksKey{}, c)
}

// ChecksOf returns what WithChecks has set.
func ChecksOf(ctx context.Context) Checks {
	c, _ := ctx.Value(checksKey{}).(Checks)
	return c
}

// VirtualTopic returns the JMS topic that feeds a queue named Consumer.NAME.VirtualTopic.REST.
func VirtualTopic(queue string) (topic string, ok bool) { return destination.VirtualTopic(queue) }

// BindingKey translates ActiveMQ's wildcard ">", after which words do not count.
func BindingKey(pattern string) string { return destination.BindingKey(pattern) }
