package mq

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Virtual hosts carry a tenant's prefix. Queues, exchanges and policies are named within them. A request or result that
// embeds one of these types, as AlterBinding embeds Binding, is translated by the embedded method.

// Translate implements tenancy.Translatable.
func (n *Name) Translate(t *tenancy.Translator) { t.Name(&n.VHost) }

// Translate implements tenancy.Translatable.
func (s *Scope) Translate(t *tenancy.Translator) {
	t.Name(&s.VHost)
	tenancy.TranslateList(t, &s.Queues)
}

// Translate implements tenancy.Translatable.
func (v *VHost) Translate(t *tenancy.Translator) { t.Name(&v.Name) }

// Translate implements tenancy.Translatable.
func (e *Exchange) Translate(t *tenancy.Translator) { e.Name.Translate(t) }

// Translate implements tenancy.Translatable.
func (b *Binding) Translate(t *tenancy.Translator) { t.Name(&b.VHost) }

// Translate implements tenancy.Translatable.
func (p *Policy) Translate(t *tenancy.Translator) { p.Name.Translate(t) }

// Translate implements tenancy.Translatable.
func (q *Queue) Translate(t *tenancy.Translator) {
	q.Name.Translate(t)
	t.Name(&q.Topic)
	t.Name(&q.Subscription)
}

// Translate implements tenancy.Translatable.
func (d *Definitions) Translate(t *tenancy.Translator) {
	tenancy.TranslateList(t, &d.VHosts)
	tenancy.TranslateList(t, &d.Exchanges)
	tenancy.TranslateList(t, &d.Queues)
	tenancy.TranslateList(t, &d.Bindings)
	tenancy.TranslateList(t, &d.Policies)
	tenancy.TranslateList(t, &d.Parameters)
}

// Translate implements tenancy.Translatable.
func (d *DeclareQueue) Translate(t *tenancy.Translator) { d.Name.Translate(t) }

// Translate implements tenancy.Translatable.
func (d *DeleteQueue) Translate(t *tenancy.Translator) { d.Name.Translate(t) }

// Translate implements tenancy.Translatable.
func (d *DeleteExchange) Translate(t *tenancy.Translator) { d.Name.Translate(t) }

// Translate implements tenancy.Translatable.
func (g *GetMessage) Translate(t *tenancy.Translator) { g.Queue.Translate(t) }

// Translate implements tenancy.Translatable.
func (b *Browse) Translate(t *tenancy.Translator) { b.Queue.Translate(t) }

// Translate implements tenancy.Translatable.
func (p *PurgeReady) Translate(t *tenancy.Translator) { p.Queue.Translate(t) }

// Translate implements tenancy.Translatable.
func (p *Publish) Translate(t *tenancy.Translator) {
	t.Name(&p.VHost)
	if p.Publisher != nil {
		p.Publisher = localPublisher{p.Publisher, t.Key}
	}
}

// Translate implements tenancy.Translatable.
func (c *Consume) Translate(t *tenancy.Translator) {
	c.Queue.Translate(t)
	c.Receiver = localReceiver{c.Receiver, t.Key}
}

// Translate implements tenancy.Translatable.
func (g *Got) Translate(t *tenancy.Translator) {
	if g.Settler != nil {
		g.Settler = localSettler{g.Settler, t.Key}
	}
}

// Translate implements tenancy.Translatable.
func (c *ConnectionInfo) Translate(t *tenancy.Translator) {
	t.Name(&c.VHost)
	t.Text(&c.User)
}

// Translate implements tenancy.Translatable.
func (r *ConnectionRequest) Translate(t *tenancy.Translator) {
	t.Name(&r.VHost)
	key, user := t.Key, t.User
	if describe := r.Describe; describe != nil {
		r.Describe = func() ConnectionInfo {
			info := describe()
			info.User = user
			return info
		}
	}
	if disconnect := r.Disconnect; disconnect != nil {
		r.Disconnect = func(reason string) { disconnect(key.LocalText(reason)) }
	}
}

// Translate gives the broker its own settlers back. The messages of a transaction were translated by Publish.
func (c *Commit) Translate(*tenancy.Translator) {
	c.Acks = slices.Clone(c.Acks)
	for i := range c.Acks {
		switch s := c.Acks[i].Settler.(type) {
		case localSettler:
			c.Acks[i].Settler = s.next
		case localConsumer:
			c.Acks[i].Settler = s.next
		}
	}
}

func translateConsumer(c *ops.Call, t *tenancy.Translator) {
	if consumer := c.Result.(*Consumer); *consumer != nil {
		*consumer = localConsumer{*consumer, t.Key}
	}
}

// translateFound translates a copy, because a *Queue is immutable.
func translateFound(c *ops.Call, t *tenancy.Translator) {
	if q := c.Result.(**Queue); *q != nil {
		*q = new(**q)
		(*q).Translate(t)
	}
}
