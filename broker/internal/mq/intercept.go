package mq

import (
	"context"
	"sync/atomic"
)

// Target is the name under which ACLs and metrics know the exchange, or the queue if that is the default exchange.
func (p *Publish) Target() string {
	if p.Queue != "" {
		return Name{p.VHost, p.Queue}.Topic()
	}
	if p.Message.Exchange == "" {
		return Name{p.VHost, p.Message.RoutingKey}.Topic()
	}
	return Name{p.VHost, p.Message.Exchange}.Topic()
}

// QuotaBytes is what the message counts against a quota.
func (p *Publish) QuotaBytes() int {
	if p.RouteOnly {
		return 0
	}
	return p.Message.Size()
}

// QuotaBytes is what the message counts against a quota.
func (g *Got) QuotaBytes() int { return g.Size }

// QuotaBytes is what the messages count against a quota.
func (p *Page) QuotaBytes() (n int) {
	for i := range p.Messages {
		n += p.Messages[i].Size
	}
	return n
}

// Observe makes a consumer report the number and size of its deliveries.
func (c *Consume) Observe(report func(messages, bytes int)) {
	c.Receiver = &observer{c.Receiver, report}
}

type observer struct {
	Receiver
	report func(messages, bytes int)
}

func (o *observer) Deliver(from Consumer, deliveries []Delivery) {
	bytes := 0
	for i := range deliveries {
		bytes += deliveries[i].Size
	}
	o.report(len(deliveries), bytes)
	o.Receiver.Deliver(from, deliveries)
}

// FindQueue names a queue to look up.
type FindQueue struct {
	Name
	Managed *Permission
}

// Finder looks up declared queues for interceptors. Unlike Directory.Queue, it ignores those of other protocols.
type Finder interface {
	FindQueue(context.Context, FindQueue) (*Queue, error)
}

type changeKey struct{}

// WatchChange returns a context for one call of Topology, and the flag that ReportChange sets.
func WatchChange(ctx context.Context) (context.Context, *atomic.Bool) {
	flag := new(atomic.Bool)
	return context.WithValue(ctx, changeKey{}, flag), flag
}

// ReportChange tells the audit log that a call writes to the registry.
func ReportChange(ctx context.Context) {
	if flag, ok := ctx.Value(changeKey{}).(*atomic.Bool); ok {
		flag.Store(true)
	}
}

// Temporary reports whether a queue has no topic, and ends with its connection or its consumers.
func (d QueueDefinition) Temporary() bool { return d.Exclusive || d.AutoDelete && !d.Durable }

// String is the refusal's name in metrics and the audit log.
func (r Refusal) String() string {
	return map[Refusal]string{NotFound: "NOT_FOUND", Locked: "RESOURCE_LOCKED", PreconditionFailed: "PRECONDITION_FAILED",
		AccessRefused: "ACCESS_REFUSED", Full: "QUEUE_FULL", NotImplemented: "NOT_IMPLEMENTED"}[r]
}
