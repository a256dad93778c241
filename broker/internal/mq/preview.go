package mq

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// PreviewedMax bounds the hops of a Preview, and its queues.
const PreviewedMax = 2000

// Previewing routes messages without publishing them.
type Previewing interface {
	// PreviewExchange stores nothing, and counts nothing. It checks neither the publisher's permissions, nor the
	// schemas and length limits of the queues.
	PreviewExchange(context.Context, PreviewRequest) (Preview, error)
}

// OpPreviewExchange shows what DescribeTopology shows, and only along paths on which the caller sees every binding.
var OpPreviewExchange = ops.Declare(Previewing.PreviewExchange, &ops.Op{Name: "PreviewExchange",
	Resource: api.ResourceTopic, Permission: api.OpDescribe, Authorize: authorizePreview, Hide: hidePreview,
	Tenant: ops.InArg | ops.InResult})

// PreviewRequest has a message, of which only the exchange, the routing key and the headers matter.
type PreviewRequest struct {
	VHost   string
	Message *Message
}

// Preview is the route of a message.
type Preview struct {
	// Hops are in breadth-first order.
	Hops   []Hop
	Queues []PreviewedQueue
	// Bridged says that the message reaches TopicExchange without a delay, and that the Bridge is open.
	Bridged bool
	// Cut says that hops or queues beyond PreviewedMax are missing.
	Cut bool
}

// Hop is a binding that matches, or the step to an alternate exchange. Its names are within the virtual host.
type Hop struct {
	Source, Key, Destination string
	ToExchange, Alternate    bool
}

// PreviewedQueue is a queue that would get the message.
type PreviewedQueue struct {
	// Queue.Partition is the partition that would store it, unless the publisher's connection chooses AnyPartition.
	Queue        Queue
	AnyPartition bool
	Delay        time.Duration
}

// Translate implements tenancy.Translatable.
func (r *PreviewRequest) Translate(t *tenancy.Translator) { t.Name(&r.VHost) }

// Translate implements tenancy.Translatable.
func (p *Preview) Translate(t *tenancy.Translator) {
	tenancy.TranslateEach(t, &p.Queues, func(q *PreviewedQueue) { q.Queue.Translate(t) })
}

// describing is what it takes to see an exchange or a queue in the topology.
func describing(g ops.Guard, n Name, use destination.Use) destination.Access {
	return destination.Access{Op: api.OpDescribe, Name: destination.Name(n), Use: use,
		Implied: g.HasTag(account.Monitoring)}
}

func authorizePreview(g ops.Guard) error {
	req := g.Arg.(*PreviewRequest)
	if g.Foreign(req.VHost) {
		return g.RefuseOutside()
	}
	if req.Message.Exchange != "" {
		return requireAccess(g.Permissions, describing(g, Name{req.VHost, req.Message.Exchange}, destination.Exchange))
	}
	for key := range routingKeys(req.Message) {
		if err := requireAccess(g.Permissions, describing(g, Name{req.VHost, key}, destination.Queue)); err != nil {
			return err
		}
	}
	return nil
}

func hidePreview(g ops.Guard) {
	req, p := g.Arg.(*PreviewRequest), g.Result.(*Preview)
	exchanges, queues := map[string]bool{req.Message.Exchange: true}, map[string]bool{}
	hidden := map[string]bool{}
	for i := range p.Queues {
		hidden[p.Queues[i].Queue.Name.Name] = !mayDescribe(g, &p.Queues[i].Queue)
	}
	var visible []Hop
	for _, h := range p.Hops {
		reached, use := queues, destination.Queue
		if h.ToExchange {
			reached, use = exchanges, destination.Exchange
		}
		if !exchanges[h.Source] || !h.ToExchange && hidden[h.Destination] ||
			!hasAccess(g.Permissions, describing(g, Name{req.VHost, h.Destination}, use)) {
			continue
		}
		reached[h.Destination] = true
		visible = append(visible, h)
	}
	p.Hops, p.Bridged = visible, p.Bridged && exchanges[TopicExchange]
	p.Queues = slices.DeleteFunc(p.Queues, func(q PreviewedQueue) bool {
		name := q.Queue.Name.Name
		return hidden[name] || !queues[name] && !exchanges[""]
	})
}
