package rabbithttp

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

func bindingJSON(b mq.Binding) object {
	return object{"vhost": b.VHost, "source": b.Source, "destination": b.Destination,
		"destination_type": mqadmin.DestinationType(b), "routing_key": b.Key, "arguments": mqadmin.Table(b.Arguments),
		"properties_key": mqadmin.PropertiesKey(b)}
}

// bindings selects from all bindings, including those of the default exchange.
func (q *request) bindings(keep func(mq.Binding) bool) ([]mq.Binding, error) {
	d, err := q.Topology(q.ctx, q.vhost)
	all := mqadmin.Map(d.Queues, func(to mq.Queue) mq.Binding {
		return mq.Binding{VHost: to.Name.VHost, Destination: to.Name.Name, Key: to.Name.Name}
	})
	return slices.DeleteFunc(append(all, d.Bindings...), func(b mq.Binding) bool { return !keep(b) }), err
}

func (q *request) listBindings(keep func(mq.Binding) bool) (any, error) {
	list, err := q.bindings(keep)
	return mqadmin.Map(list, bindingJSON), err
}

func allBindings(q *request) (any, error) {
	return q.listBindings(func(mq.Binding) bool { return true })
}

// bindingsToQueue adds the default binding itself, because the topology lacks unbound queues with generated names.
func bindingsToQueue(q *request) (any, error) {
	name := q.name().Name
	list, err := q.bindings(func(b mq.Binding) bool { return !b.ToExchange && b.Destination == name && b.Source != "" })
	list = slices.Insert(list, 0, mq.Binding{VHost: q.vhost, Destination: name, Key: name})
	return mqadmin.Map(list, bindingJSON), err
}

func bindingsToExchange(q *request) (any, error) {
	return q.listBindings(func(b mq.Binding) bool { return b.ToExchange && b.Destination == q.exchange().Name })
}

func bindingsFromExchange(q *request) (any, error) {
	return q.listBindings(func(b mq.Binding) bool { return b.Source == q.exchange().Name })
}

func bindingsBetween(q *request) (any, error) { return q.listBindings(q.connects) }

// connects reports whether a binding is between the objects in the path.
func (q *request) connects(b mq.Binding) bool {
	return b.Source == q.exchange().Name && b.Destination == q.name().Name && b.ToExchange == (q.PathValue("kind") == "e")
}

// binding finds the binding in the path. Some tools give the routing key instead of the properties key.
func (q *request) binding() (mq.Binding, error) {
	list, err := q.bindings(q.connects)
	key := q.PathValue("key")
	i := slices.IndexFunc(list, func(b mq.Binding) bool { return mqadmin.PropertiesKey(b) == key })
	if i < 0 {
		i = slices.IndexFunc(list, func(b mq.Binding) bool { return b.Key == key && len(b.Arguments) == 0 })
	}
	if i < 0 {
		return mq.Binding{}, cmp.Or[error](err, errNotFound)
	}
	return list[i], nil
}

func getBinding(q *request) (any, error) {
	b, err := q.binding()
	return bindingJSON(b), err
}

func postBinding(q *request) (any, error) {
	var body mqadmin.Binding
	if err := q.decode(&body, 0); err != nil {
		return nil, err
	}
	b := mq.Binding{VHost: q.vhost, Source: q.exchange().Name, Destination: q.name().Name,
		ToExchange: q.PathValue("kind") == "e", Key: body.Key, Arguments: mq.Table(body.Arguments)}
	location := url.PathEscape(b.Destination) + "/" + url.QueryEscape(mqadmin.PropertiesKey(b))
	return &reply{status: http.StatusCreated, header: map[string]string{"Location": location}}, q.Create(q.ctx, b)
}

func deleteBinding(q *request) (any, error) {
	b, err := q.binding()
	if err != nil {
		return nil, err
	}
	return done(ops.Invoke(q.ctx, q.Broker, mq.OpAlterBinding, mq.Topology.AlterBinding,
		mq.AlterBinding{Binding: b, Delete: true}))
}
