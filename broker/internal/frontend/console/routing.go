package console

import (
	"cmp"
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// routingView is one of the lists about AMQP clients and their topology.
type routingView struct {
	Pager
	Show, Command string
	Lists         []string
	Rows          any
	stops         map[api.QueueRef]readers.Entry
}

// Reader has the stops of a durable queue.
func (v routingView) Reader(s mq.QueueStatus) readers.Entry { return v.stops[refOfRouted(s)] }

func refOfRouted(s mq.QueueStatus) api.QueueRef {
	return api.QueueRef{Queue: s.Topic, Subscription: s.Subscription}
}

// Arguments, Connection and Client format cells.
func (routingView) Arguments(t mq.Table) string           { return fmt.Sprintf("%.300s", mqadmin.Table(t)) }
func (routingView) Connection(c mq.ConnectionInfo) string { return mqadmin.ConnectionName(c) }
func (routingView) Client(c mq.ConnectionInfo) string {
	return fmt.Sprintf("%.200s", mqadmin.ClientName(c))
}

// Deletable is false for the exchanges that every virtual host has.
func (routingView) Deletable(e mq.Exchange) bool { return !mqadmin.Reserved(e.Name.Name) }

// Create returns the link that adds to the list. It has no address if the console cannot do that.
func (v routingView) Create() anchor {
	return map[string]anchor{
		"exchanges": {Text: "Create an exchange", To: link("/do", "action", "create-exchange")},
		"bindings":  {Text: "Create a binding", To: link("/do", "action", "create-binding")},
		"policies":  {Text: "Create a policy", To: link("/do", "action", "create-policy")},
	}[v.Show]
}

func routingPage(q *request) (any, string, error) {
	v := &routingView{Show: cmp.Or(q.FormValue("show"), "queues"),
		Lists: []string{"queues", "exchanges", "bindings", "policies", "connections", "consumers"}}
	v.Command = command("routing", v.Show)
	ctx, admin := q.Context(), mqadmin.Admin{Broker: q.broker.(api.Broker)}
	named := func(n mq.Name) string { return n.VHost + " " + n.Name }
	switch v.Show {
	case "queues":
		list, err := admin.Queues(ctx, mq.Scope{Brief: true})
		if err != nil {
			return nil, "", err
		}
		list, v.Pager = choose(q, list, func(s mq.QueueStatus) string { return named(s.Name) })
		v.stops, err = q.stopsOf(mqadmin.Map(list, refOfRouted)...)
		if err != nil {
			return nil, "", err
		}
		v.Rows, err = withCounts(ctx, admin, list)
		return v, "", err
	case "exchanges":
		d, err := admin.Topology(ctx, "")
		v.Rows, v.Pager = choose(q, d.Exchanges, func(e mq.Exchange) string { return named(e.Name) })
		return v, "", err
	case "bindings":
		d, err := admin.Topology(ctx, "")
		v.Rows, v.Pager = choose(q, d.Bindings,
			func(b mq.Binding) string { return b.VHost + " " + b.Source + " " + b.Destination + " " + b.Key })
		return v, "", err
	case "policies":
		d, err := admin.Topology(ctx, "")
		v.Rows, v.Pager = choose(q, d.Policies, func(p mq.Policy) string { return named(p.Name) + " " + p.Pattern })
		v.Command = command("definitions", "export")
		return v, "", err
	case "connections":
		list, err := admin.Connections(ctx, "")
		v.Rows, v.Pager = choose(q, list,
			func(c mq.ConnectionInfo) string { return c.VHost + " " + c.Peer + " " + c.User + " " + v.Client(c) })
		return v, "", err
	case "consumers":
		list, err := admin.Consumers(ctx, "")
		v.Rows, v.Pager = choose(q, list, func(c mqadmin.Consumer) string { return named(c.Queue) + " " + c.Tag })
		return v, "", err
	}
	return nil, "", api.Errorf(api.CodeInvalidRequest, "there is no list of %q", v.Show)
}

// withCounts asks some queues for their counts and consumers. It leaves out those that are gone.
func withCounts(ctx context.Context, admin mqadmin.Admin, queues []mq.QueueStatus) ([]mq.QueueStatus, error) {
	if len(queues) == 0 { // an empty scope would select all
		return nil, nil
	}
	return admin.Queues(ctx, mq.Scope{Queues: mqadmin.Map(queues, func(s mq.QueueStatus) mq.Name { return s.Name })})
}
