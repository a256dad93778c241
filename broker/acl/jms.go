package acl

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// managed checks a call that carries an mq.Permission, and reports whether the call is one.
func (g guard) managed() (handled bool, err error) {
	switch g.Op {
	case ops.FindQueue, ops.DeclareQueue, ops.DeleteQueue, ops.AlterBinding, ops.Consume:
	default:
		return false, nil
	}
	p, ok := mq.PermissionOf(g.Context)
	if d, declares := g.Arg.(*mq.DeclareQueue); ok && declares && d.Arguments[mq.DropTransientArgument] == nil {
		// The client has chosen where dead letters go.
		exchange, key := d.Arguments["x-dead-letter-exchange"], d.Arguments["x-dead-letter-routing-key"]
		if err := g.forwards(d.Name, p.Operation != api.OpCreate, exchange, key); err != nil {
			return true, err
		}
	}
	if !ok || p == (mq.Permission{}) {
		return ok, nil
	}
	vhost, who := g.tenant().Qualify(mq.DefaultVHost), g.Caller()
	implied := p.Operation == api.OpCreate && g.may(api.OpCreate, api.ResourceCluster, api.ClusterName)
	if !p.Topic {
		return true, g.named(p.Operation, mq.Name{VHost: vhost, Name: p.Name}, implied)
	}
	permitted := func(r *Rules) bool { return r.permitsPattern(who, p.Operation, vhost, p.Name, implied) }
	shown := mq.TopicResource(vhost, "").Topic() + p.Name
	if !permitted(g.rules()) {
		return true, g.refuse(p.Operation, api.ResourceTopic, shown)
	}
	if c, ok := g.Arg.(*mq.Consume); ok {
		g.guardReceiver(c, shown, permitted)
	}
	return true, nil
}

// publishesTo checks a message to an exchange other than the default one.
func (g guard) publishesTo(p *mq.Publish) error {
	m := p.Message
	if m.Exchange == mq.TopicExchange {
		return eachKey(m, func(key string) error {
			if g.rules().permitsKey(g.Caller(), api.OpWrite, p.VHost, key, false) {
				return nil
			}
			return g.refuse(api.OpWrite, api.ResourceTopic, mq.TopicResource(p.VHost, key).Topic())
		})
	}
	if m.Exchange == mq.DirectExchange {
		return eachKey(m, func(key string) error {
			return g.named(api.OpWrite, mq.Name{VHost: p.VHost, Name: m.Exchange}, strings.HasPrefix(key, mq.ClaimPrefix))
		})
	}
	return g.topic(api.OpWrite, p.Target())
}

// eachKey checks all routing keys of a message.
func eachKey(m *mq.Message, check func(key string) error) error {
	for _, header := range [...]string{"CC", "BCC"} {
		keys, _ := m.Headers[header].([]any)
		for _, key := range keys {
			if err := check(string(mq.Text(key))); err != nil {
				return err
			}
		}
	}
	return check(m.RoutingKey)
}

func (r *Rules) decideExchange(c *api.Caller, op api.Operation, vhost string) verdict {
	return r.decide(c.Principal, c.Host, op, api.ResourceTopic, mq.Name{VHost: vhost, Name: mq.TopicExchange}.Topic())
}

// permitsKey decides on one routing key of mq.TopicExchange. An ACL of the exchange covers all keys.
func (r *Rules) permitsKey(c *api.Caller, op api.Operation, vhost, key string, implied bool) bool {
	whole := r.decideExchange(c, op, vhost)
	return !whole.denied && r.permits(c, op, mq.TopicResource(vhost, key).Topic(), implied || whole.allowed)
}

// permitsPattern decides on a binding key. A wildcard needs every key that begins with the words before it.
func (r *Rules) permitsPattern(c *api.Caller, op api.Operation, vhost, pattern string, implied bool) bool {
	at := 0
	for word := range strings.SplitSeq(pattern, ".") {
		if word != "*" && word != "#" {
			at += len(word) + 1
			continue
		}
		if word == "#" && at > 0 && !r.permitsKey(c, op, vhost, pattern[:at-1], implied) { // "a.#" also matches "a"
			return false
		}
		whole := r.decideExchange(c, op, vhost)
		return !whole.denied && r.permitsAll(c, op, mq.TopicResource(vhost, pattern[:at]).Topic(), implied || whole.allowed)
	}
	return r.permitsKey(c, op, vhost, pattern, implied)
}
