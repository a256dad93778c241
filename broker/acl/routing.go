package acl

import (
	"iter"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// sending is what a message with a routing key needs at an exchange.
func sending(exchange mq.Name, key string) access {
	keyed := mq.Name{VHost: exchange.VHost, Name: key}
	switch exchange.Name {
	case "":
		return access{op: api.OpWrite, name: keyed, implied: generated(key)}
	case mq.TopicExchange:
		return access{op: api.OpWrite, scope: oneTopic, name: keyed}
	}
	temporaryTopic := exchange.Name == mq.DirectExchange && strings.HasPrefix(key, mq.ClaimPrefix)
	return access{op: api.OpWrite, name: exchange, implied: temporaryTopic}
}

// forwarding is what it takes to have the broker pass messages on to an exchange. With a nil key they keep their own
// keys, which can be any.
func forwarding(exchange mq.Name, key any) access {
	switch {
	case key != nil:
		return sending(exchange, string(mq.Text(key)))
	case exchange.Name == "":
		return access{op: api.OpWrite, scope: everyQueue, name: exchange}
	case exchange.Name == mq.TopicExchange:
		return access{op: api.OpWrite, scope: topicsLike, name: mq.Name{VHost: exchange.VHost, Name: anyKey}}
	}
	return access{op: api.OpWrite, name: exchange}
}

// receiving is what a binding needs at its source.
func receiving(exchange mq.Name, key string) access {
	if exchange.Name == mq.TopicExchange {
		return access{op: api.OpRead, scope: topicsLike, name: mq.Name{VHost: exchange.VHost, Name: key}}
	}
	return access{op: api.OpRead, name: exchange}
}

// indirectDenial returns mq.Checks.Topics for messages with a key, or nil if no ACL denies their JMS topic. Whoever
// connected other exchanges to mq.TopicExchange has allowed the rest.
func (g guard) indirectDenial(vhost string, key any) func() error {
	need := forwarding(mq.Name{VHost: vhost, Name: mq.TopicExchange}, key)
	need.implied = true
	if !g.rules().deniesTopics(g.Caller()) || g.rules().grants(g.Caller(), need) {
		return nil
	}
	return g.later(need)
}

func (g guard) publishes(p *mq.Publish) error {
	m := p.Message
	err := g.sends(p.VHost, m)
	if err != nil || m.Exchange == "" || !g.rules().deniesTopics(g.Caller()) {
		return err
	}
	for key := range routingKeys(m) {
		if denial := g.indirectDenial(p.VHost, key); denial != nil {
			g.Context = mq.WithChecks(g.Context, mq.Checks{Topics: denial})
			break
		}
	}
	return nil
}

func (g guard) sends(vhost string, m *mq.Message) error {
	for key := range routingKeys(m) {
		if err := g.require(g.Caller(), sending(mq.Name{VHost: vhost, Name: m.Exchange}, key)); err != nil {
			return err
		}
	}
	return nil
}

// commitsMessages checks the messages of a transaction again, because it may have been open for long.
func (g guard) commitsMessages(c *mq.Commit) error {
	for _, r := range c.Transaction.Messages() {
		if len(r.To) == 0 {
			continue
		}
		if err := g.sends(r.To[0].Queue.Name.VHost, r.Message); err != nil {
			return err
		}
	}
	return nil
}

func routingKeys(m *mq.Message) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, header := range [...]string{"CC", "BCC"} {
			keys, _ := m.Headers[header].([]any)
			for _, key := range keys {
				if !yield(string(mq.Text(key))) {
					return
				}
			}
		}
		yield(m.RoutingKey)
	}
}

// deadLetters checks the dead-letter exchange of a queue. read is what reading the queue needs.
func (g guard) deadLetters(read access, arguments mq.Table) error {
	return g.forwards(read, arguments["x-dead-letter-exchange"], arguments["x-dead-letter-routing-key"])
}

// forwards checks a call after which the broker reads messages and passes them on to an exchange, unless that is nil.
func (g guard) forwards(read access, exchange, key any) error {
	if exchange == nil {
		return nil
	}
	to := mq.Name{VHost: read.name.VHost, Name: string(mq.Text(exchange))}
	check := g.later(read, forwarding(to, key))
	g.Context = mq.WithChecks(g.Context, mq.Checks{Topics: g.indirectDenial(to.VHost, key), Lasting: check})
	return check()
}

func (g guard) binds(b *mq.AlterBinding) (err error) {
	source := mq.Name{VHost: b.VHost, Name: b.Source}
	read, write := receiving(source, b.Key), access{op: api.OpWrite, name: mq.Name{VHost: b.VHost, Name: b.Destination}}
	if !b.ToExchange {
		write.implied, err = g.owns(write.name, b.Owner)
	}
	switch {
	case err != nil:
		return err
	case b.Delete && g.may(api.OpRead, api.ResourceTopic, source.Topic()): // also if a denial now forbids the binding
		return g.require(g.Caller(), write)
	case b.Delete:
		return g.require(g.Caller(), read, write)
	case b.ToExchange:
		return g.forwards(read, b.Destination, nil) // with CC, a message of any key can match the binding
	}
	check := g.later(read, write)
	g.Context = mq.WithChecks(g.Context, mq.Checks{Lasting: check})
	return check()
}
