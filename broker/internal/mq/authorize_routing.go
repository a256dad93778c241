package mq

import (
	"iter"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
)

// permittedKeysMax bounds the routing keys of one message that are matched against the expressions of a permission.
const permittedKeysMax = 100

// keyedAccess is an access to an exchange with a routing key or a binding key.
func keyedAccess(op api.Operation, exchange Name, key string) destination.Access {
	return destination.Access{Op: op, Name: destination.Name(exchange), Use: destination.ExchangeWithKey, Key: key}
}

// keyAccess is an access to the routing keys of a virtual host's TopicExchange.
func keyAccess(op api.Operation, scope destination.Scope, vhost, key string) destination.Access {
	return destination.Access{Op: op, Scope: scope, Name: destination.Name{VHost: vhost, Name: key}}
}

// sending is what a message with a routing key needs at an exchange.
func sending(exchange Name, key string) destination.Access {
	switch exchange.Name {
	case "":
		return objectAccess(api.OpWrite, Name{exchange.VHost, key}, isGenerated(key))
	case TopicExchange:
		return keyAccess(api.OpWrite, destination.OneTopic, exchange.VHost, key)
	}
	need := keyedAccess(api.OpWrite, exchange, key)
	need.Implied = exchange.Name == DirectExchange && strings.HasPrefix(key, ClaimPrefix) // a temporary topic
	return need
}

// forwarding is what it takes to have the broker pass messages on to an exchange. With a nil key they keep their own
// keys, which can be any.
func forwarding(exchange Name, key any) destination.Access {
	switch {
	case key != nil && exchange.Name == "":
		need := sending(exchange, string(Text(key)))
		need.Use = destination.DurableQueue
		return need
	case key != nil:
		return sending(exchange, string(Text(key)))
	case exchange.Name == "":
		return destination.Access{Op: api.OpWrite, Scope: destination.EveryQueue, Name: destination.Name(exchange)}
	case exchange.Name == TopicExchange:
		return keyAccess(api.OpWrite, destination.TopicsLike, exchange.VHost, destination.AnyKey)
	}
	return destination.Access{Op: api.OpWrite, Name: destination.Name(exchange), Use: destination.ExchangeWithAnyKey}
}

// receiving is what a binding needs at its source.
func receiving(exchange Name, key string) destination.Access {
	if exchange.Name == TopicExchange {
		return keyAccess(api.OpRead, destination.TopicsLike, exchange.VHost, key)
	}
	return keyedAccess(api.OpRead, exchange, key)
}

// indirectDenial returns Checks.Topics for messages with a key, or nil if no ACL denies their JMS topic. Whoever
// connected other exchanges to TopicExchange has allowed the rest.
func indirectDenial(p ops.Permissions, vhost string, key any) func() error {
	need := forwarding(Name{vhost, TopicExchange}, key)
	need.Implied = true
	if !p.Rules().DeniesTopics(p.Who) || hasAccess(p, need) {
		return nil
	}
	return requireLater(p, need)
}

func authorizePublish(g ops.Guard) error {
	p := g.Arg.(*Publish)
	m := p.Message
	p.writer = g.Permissions
	if p.Queue != "" {
		need := objectAccess(api.OpWrite, Name{p.VHost, p.Queue}, false)
		if p.Imported { // whoever has the ACL can also write any user-id through Kafka
			need.Use = destination.ACLsOnly
		}
		return requireAccess(g.Permissions, need)
	}
	err := checkSending(g.Permissions, p.VHost, m)
	if err != nil || m.Exchange == "" || !g.Rules().DeniesTopics(g.Who) {
		return err
	}
	for key := range routingKeys(m) {
		if denial := indirectDenial(g.Permissions, p.VHost, key); denial != nil {
			p.deniedViaTopics = denial
			break
		}
	}
	return nil
}

func checkSending(p ops.Permissions, vhost string, m *Message) error {
	keys := 0
	for key := range routingKeys(m) {
		need := sending(Name{vhost, m.Exchange}, key)
		keys++
		if keys > permittedKeysMax {
			need.Use = destination.ACLsOnly
		}
		if err := requireAccess(p, need); err != nil {
			return err
		}
	}
	return nil
}

// CheckRouted completes the authorisation of a message that has been routed. It may have reached TopicExchange through
// other exchanges. At the default exchange, a name that was free at the first check may have become that of a plain
// topic, which no permission covers.
func (p *Publish) CheckRouted(to []Destination, via Passage) error {
	if via.ViaTopics && p.deniedViaTopics != nil {
		return p.deniedViaTopics()
	}
	if p.writer.Who == nil || p.Message.Exchange != "" && p.Queue == "" {
		return nil
	}
	for _, d := range to {
		if !d.Queue.IsPlainTopic() {
			continue
		}
		if err := requireAccess(p.writer, objectAccess(api.OpWrite, d.Queue.Name, false)); err != nil {
			return err
		}
	}
	return nil
}

// authorizeCommit checks the messages of a transaction again, because it may have been open for long.
func authorizeCommit(g ops.Guard) error {
	for _, r := range g.Arg.(*Commit).Transaction.Messages() {
		if len(r.To) == 0 {
			continue
		}
		vhost := r.To[0].Queue.Name.VHost
		if err := checkSending(g.Permissions, vhost, r.Published); err != nil {
			return err
		}
		for key := range routingKeys(r.Published) {
			if denial := indirectDenial(g.Permissions, vhost, key); denial != nil && r.To[0].ViaTopics {
				return denial()
			}
		}
	}
	g.Arg.(*Commit).Transaction.dropForbiddenCopies(g.Permissions)
	return nil
}

func routingKeys(m *Message) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, header := range [...]string{"CC", "BCC"} {
			keys, _ := m.Headers[header].([]any)
			for _, key := range keys {
				if !yield(string(Text(key))) {
					return
				}
			}
		}
		yield(m.RoutingKey)
	}
}

// checkDeadLetters checks the dead-letter exchange of a queue, and sets Confined. read is what reading the queue needs.
func checkDeadLetters(g ops.Guard, read destination.Access, d *DeclareQueue) error {
	exchange, key := d.Arguments["x-dead-letter-exchange"], d.Arguments["x-dead-letter-routing-key"]
	d.Confined = exchange == "" && !forwardsByACL(g.Permissions, d.Name.VHost, key)
	return checkForwarding(g, &d.Checks, read, exchange, key)
}

// forwardsByACL reports whether ACLs alone let a caller pass messages on to the default exchange. key may be nil.
func forwardsByACL(p ops.Permissions, vhost string, key any) bool {
	need := forwarding(Name{VHost: vhost}, key)
	need.Use = destination.ACLsOnly
	return hasAccess(p, need)
}

// checkForwarding checks a call after which the broker reads messages and passes them on to an exchange, unless that is
// nil.
func checkForwarding(g ops.Guard, checks *Checks, read destination.Access, exchange, key any) error {
	if exchange == nil {
		return nil
	}
	to := Name{read.Name.VHost, string(Text(exchange))}
	checks.Topics = indirectDenial(g.Permissions, to.VHost, key)
	checks.Lasting = requireLater(g.Permissions, read, forwarding(to, key))
	return checks.Lasting()
}

func authorizeBinding(g ops.Guard) (err error) {
	b := g.Arg.(*AlterBinding)
	source, to := Name{b.VHost, b.Source}, Name{b.VHost, b.Destination}
	read, write := receiving(source, b.Key), objectAccess(api.OpWrite, to, false)
	write.Use = destination.Exchange
	if !b.ToExchange {
		write.Use = destination.BoundQueue
		write.Implied, err = ownsQueue(g, to, b.Owner)
		recheckWhenFound(g, &b.Checks, write)
	}
	switch {
	case err != nil:
		return err
	case b.Delete && g.May(api.OpRead, api.ResourceTopic, source.Topic()): // also if a denial now forbids the binding
		return requireAccess(g.Permissions, write)
	case b.Delete:
		return requireAccess(g.Permissions, read, write)
	case b.ToExchange: // with CC, a message of any key can match the binding
		return checkForwarding(g, &b.Checks, read, b.Destination, nil)
	}
	b.Checks.Lasting = requireLater(g.Permissions, read, write)
	return b.Checks.Lasting()
}
