package acl

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// access is an operation on a destination of package mq. Every path by which a message enters or leaves a destination
// states the accesses that it needs, and Rules.grants decides on them.
type access struct {
	op    api.Operation
	scope scope
	name  mq.Name
	// implied says that no ACL is needed. One that denies still applies.
	implied bool
}

// scope says what the name of an access stands for.
type scope uint8

const (
	oneObject  scope = iota // a queue or an exchange
	everyQueue              // of the virtual host
	oneTopic                // a routing key of mq.TopicExchange, which is a JMS topic
	topicsLike              // all routing keys that a binding key of mq.TopicExchange matches
)

// anyKey is the binding key that matches all routing keys.
const anyKey = "#"

// resource names the destination in refusals.
func (a access) resource() string {
	switch a.scope {
	case everyQueue:
		return a.name.Topic() + all
	case oneTopic:
		return mq.TopicResource(a.name.VHost, a.name.Name).Topic()
	case topicsLike:
		return mq.TopicResource(a.name.VHost, "").Topic() + a.name.Name
	}
	return a.name.Topic()
}

// grants decides on an access. An ACL of mq.TopicExchange covers all its keys.
func (r *Rules) grants(c *api.Caller, a access) bool {
	switch a.scope {
	case oneObject:
		return r.permits(c, a.op, a.name.Topic(), a.implied)
	case everyQueue:
		return r.permitsAll(c, a.op, a.name.Topic(), a.implied)
	}
	vhost, key := a.name.VHost, a.name.Name
	whole := r.decide(c.Principal, c.Host, a.op, api.ResourceTopic, mq.Name{VHost: vhost, Name: mq.TopicExchange}.Topic())
	if whole.denied {
		return false
	}
	implied := a.implied || whole.allowed
	permitsKey := func(key string) bool { return r.permits(c, a.op, mq.TopicResource(vhost, key).Topic(), implied) }
	prefix, wildcard := cutWildcard(key)
	switch {
	case a.scope == oneTopic || wildcard == "":
		return permitsKey(key)
	case wildcard == anyKey && prefix != "" && !permitsKey(prefix[:len(prefix)-1]): // "a.#" also matches "a"
		return false
	}
	return r.permitsAll(c, a.op, mq.TopicResource(vhost, prefix).Topic(), implied)
}

// cutWildcard returns the first wildcard of a binding key, and the text before it.
func cutWildcard(key string) (prefix, wildcard string) {
	at := 0
	for word := range strings.SplitSeq(key, ".") {
		if word == "*" || word == anyKey {
			return key[:at], word
		}
		at += len(word) + 1
	}
	return key, ""
}

// topicsBehind returns the access to JMS topics that an operation on one of their queues amounts to, in any protocol.
// topic is the name under which ACLs know the queue, without its tenant.
func topicsBehind(op api.Operation, topic string) (_ access, ok bool) {
	a := access{op: op, scope: topicsLike, name: mq.Name{VHost: mq.DefaultVHost, Name: anyKey}}
	if strings.HasPrefix(topic, mq.SubscriptionPrefix) { // its name does not say which topic it holds
		a.implied = true
		return a, op == api.OpRead || op == api.OpWrite
	}
	if op != api.OpRead || !strings.HasPrefix(topic, mq.ConsumerPrefix) {
		return a, false
	}
	queue, whole := mq.NameInTopic(topic)
	pattern, ok := mq.VirtualTopic(queue)
	if !whole { // the missing part could name any virtual topic
		a.name.Name, a.implied = pattern[:strings.LastIndex(pattern, ".")+1]+anyKey, !ok
		return a, true
	}
	a.name.Name = mq.BindingKey(pattern)
	return a, ok
}

// deniesTopics returns false if no ACL of a caller's tenant denies anything on a topic.
func (r *Rules) deniesTopics(c *api.Caller) bool {
	_, rules, _ := r.of(c.Principal)
	return rules == nil || rules.topicDenials
}

// require returns the refusal of the first access that a caller lacks.
func (a *authorizer) require(who *api.Caller, needs ...access) error {
	for _, need := range needs {
		if !a.rules().grants(who, need) {
			return a.refusal(who, need.op, api.ResourceTopic, need.resource())
		}
	}
	return nil
}

// later returns require as a function that can outlive the call.
func (g guard) later(needs ...access) func() error {
	a, who := g.authorizer, g.Caller()
	return func() error { return a.require(who, needs...) }
}
