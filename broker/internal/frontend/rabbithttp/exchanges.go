package rabbithttp

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

func exchanges(q *request) ([]object, error) {
	d, err := q.Topology(q.ctx, q.vhost)
	return mqadmin.Map(d.Exchanges, func(e mq.Exchange) object {
		o := object{"vhost": e.Name.VHost, "name": e.Name.Name, "type": e.Type, "durable": e.Durable,
			"auto_delete": e.AutoDelete, "internal": e.Internal, "arguments": mqadmin.Table(e.Arguments)}
		if e.Policy != "" {
			o["policy"] = e.Policy
		}
		return o
	}), err
}

func getExchange(q *request) (any, error) { return find(q, exchanges, q.exchange().Name) }

func putExchange(q *request) (any, error) {
	var body mqadmin.Exchange
	body.Durable = new(mqadmin.Bool) // here RabbitMQ's default is false
	if err := q.decode(&body, 0); err != nil {
		return nil, err
	}
	body.VHost, body.Name = q.vhost, q.exchange().Name
	return q.put(getExchange, body.Model())
}

func deleteExchange(q *request) (any, error) {
	return done(ops.Invoke(q.ctx, q.Broker, mq.OpDeleteExchange, mq.Topology.DeleteExchange,
		mq.DeleteExchange{Name: q.exchange(), IfUnused: q.flag("if-unused")}))
}
