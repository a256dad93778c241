package mq

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	// TopicExchange routes JMS topics. ACLs know each of its routing keys by TopicResource.
	TopicExchange = "amq.topic"
	// DirectExchange routes temporary JMS topics. Their keys begin with ClaimPrefix.
	DirectExchange = "amq.direct"
	// ClaimPrefix begins the names of exclusive queues that a connection names itself. Like generated names, they need
	// no ACL.
	ClaimPrefix = GeneratedPrefix + "jms."
	// DropTransientArgument is the queue argument that drops expired messages unless they are Persistent, instead of
	// dead-lettering them.
	DropTransientArgument = "x-drop-expired-transient"
	// SubscriptionArgument marks the auto-delete queue of a non-durable subscription. When its backlog is out of memory,
	// its consumers are cancelled, and its publishers notice nothing.
	SubscriptionArgument = "x-flotilla-subscription"
)

// TopicResource returns the name under which ACLs know a routing key of TopicExchange.
func TopicResource(vhost, key string) Name { return Name{vhost, TopicExchange + "." + key} }

// Permission is what a client needs for an object that its front end manages for it, such as the queue and the binding
// of a subscription. The zero value needs no ACL.
type Permission struct {
	Operation api.Operation
	// Name is a queue of the default virtual host or, with Topic, a binding key of its TopicExchange.
	Name  string
	Topic bool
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
