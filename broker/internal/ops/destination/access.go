package destination

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// Access is an operation on a destination. Every path by which a message enters or leaves a destination states the
// accesses that it needs, and Granted decides on them.
type Access struct {
	Op    api.Operation
	Scope Scope
	Name  Name
	// Implied says that no ACL is needed. One that denies still applies.
	Implied bool
	// Use and Key matter only to RabbitMQ's permissions, which tell more cases apart than ACLs do.
	Use Use
	Key string
}

// Use says what the object of an access is, and how it is used.
type Use uint8

// The uses. All but ACLsOnly are for the scope OneObject.
const (
	Queue              Use = iota // writing to it means sending a message through the default exchange
	BoundQueue                    // writing to it means binding it
	DurableQueue                  // as Queue, and the access creates a topic or stays in force for a later one
	Exchange                      // no key is involved
	ExchangeWithKey               // with the routing key or binding key in Access.Key
	ExchangeWithAnyKey            // with keys that are not known yet
	ACLsOnly                      // no permission allows the access
)

// NamesQueue reports whether the access is to one queue.
func (a Access) NamesQueue() bool {
	return a.Scope == OneObject && (a.Use == Queue || a.Use == BoundQueue || a.Use == DurableQueue)
}

// Scope says what the name of an access stands for.
type Scope uint8

// The scopes.
const (
	OneObject  Scope = iota // a queue or an exchange
	EveryQueue              // of the virtual host
	OneTopic                // a routing key of TopicExchange, which is a JMS topic
	TopicsLike              // all routing keys that a binding key of TopicExchange matches
	Reserved                // what no ACL can allow
)

// AnyKey is the binding key that matches all routing keys.
const AnyKey = "#"

// Topics are the ACLs on topics, and the RabbitMQ permissions that stand in for them.
type Topics interface {
	// Permits reports whether a permission of the user covers an access. It does not look at ACLs that deny.
	Permits(who api.Principal, a Access) bool
	// OnTopic reports whether an entry allows an operation, and whether one denies it.
	OnTopic(who api.Principal, host string, op api.Operation, topic string) (allowed, denied bool)
	// PermitsAll reports whether an operation is allowed on every topic with a prefix. With implied, it is enough that
	// no entry denies.
	PermitsAll(who api.Principal, host string, op api.Operation, prefix string, implied bool) bool
}

// keyTopic returns the name under which ACLs know a routing key of TopicExchange.
func keyTopic(vhost, key string) string { return Name{vhost, TopicExchange + "." + key}.Topic() }

// Resource names the destination in refusals.
func (a Access) Resource() string {
	switch a.Scope {
	case EveryQueue:
		return a.Name.Topic() + "*"
	case OneTopic:
		return keyTopic(a.Name.VHost, a.Name.Name)
	case TopicsLike:
		return keyTopic(a.Name.VHost, "") + a.Name.Name
	}
	return a.Name.Topic()
}

// Granted decides on an access. An ACL of TopicExchange covers all its keys.
func (a Access) Granted(acls Topics, who api.Principal, host string) bool {
	return a.grantedByACLs(acls, who, host) || a.grantedByPermission(acls, who, host)
}

func (a Access) grantedByPermission(acls Topics, who api.Principal, host string) bool {
	if a.Implied || !acls.Permits(who, a) {
		return false
	}
	a.Implied = true
	return a.grantedByACLs(acls, who, host)
}

func (a Access) grantedByACLs(acls Topics, who api.Principal, host string) bool {
	permits := func(topic string, implied bool) bool {
		allowed, denied := acls.OnTopic(who, host, a.Op, topic)
		return (allowed || implied) && !denied
	}
	switch a.Scope {
	case Reserved:
		return false
	case OneObject:
		return permits(a.Name.Topic(), a.Implied)
	case EveryQueue:
		return acls.PermitsAll(who, host, a.Op, a.Name.Topic(), a.Implied)
	}
	vhost, key := a.Name.VHost, a.Name.Name
	allowed, denied := acls.OnTopic(who, host, a.Op, Name{vhost, TopicExchange}.Topic())
	if denied {
		return false
	}
	implied := a.Implied || allowed
	prefix, wildcard := cutWildcard(key)
	if a.Scope == OneTopic || wildcard == "" {
		return permits(keyTopic(vhost, key), implied)
	}
	matchesParent := wildcard == AnyKey && prefix != "" // "a.#" also matches "a"
	if matchesParent && !permits(keyTopic(vhost, prefix[:len(prefix)-1]), implied) {
		return false
	}
	return acls.PermitsAll(who, host, a.Op, keyTopic(vhost, prefix), implied)
}

// cutWildcard returns the first wildcard of a binding key, and the text before it.
func cutWildcard(key string) (prefix, wildcard string) {
	at := 0
	for word := range strings.SplitSeq(key, ".") {
		if word == "*" || word == AnyKey {
			return key[:at], word
		}
		at += len(word) + 1
	}
	return key, ""
}

// Behind returns the access to JMS topics or exchanges that an operation on one of their queues amounts to, in any
// protocol. topic is the name under which ACLs know the queue, without its tenant.
func Behind(op api.Operation, topic string) (_ Access, ok bool) {
	a := Access{Op: op, Scope: TopicsLike, Name: Name{DefaultVHost, AnyKey}}
	if name, ok := SchedulerOf(topic); ok { // whoever writes to it can send in the name of any user
		if name.Name == DelayQueue {
			a = Access{Op: op, Scope: EveryQueue, Name: Name{VHost: name.VHost}, Use: ACLsOnly}
		}
		if op != api.OpRead && op != api.OpDelete {
			a.Scope = Reserved
		}
		return a, op != api.OpDescribe && op != api.OpDescribeConfigs
	}
	if strings.HasPrefix(topic, SubscriptionPrefix) { // its name does not say which topic it holds
		a.Implied = true
		return a, op == api.OpRead || op == api.OpWrite
	}
	if op != api.OpRead || !strings.HasPrefix(topic, consumerPrefix) {
		return a, false
	}
	queue, whole := topicname.UnescapeQueue(topic)
	pattern, ok := VirtualTopic(queue)
	if !whole { // the missing part could name any virtual topic
		a.Name.Name = pattern[:strings.LastIndex(pattern, ".")+1] + AnyKey
		a.Implied = !ok
		return a, true
	}
	a.Name.Name = BindingKey(pattern)
	return a, ok
}
