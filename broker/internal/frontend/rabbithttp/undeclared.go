package rabbithttp

import (
	"errors"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// getAnyQueue is getQueue, and also describes a queue of another protocol that no AMQP client has used, so that an
// autoscaler can watch it. That queue is not registered, because the policies of its virtual host would then apply.
func getAnyQueue(q *request) (any, error) {
	result, err := getQueue(q)
	name := q.name()
	if !errors.Is(err, errNotFound) || name.VHost != mq.DefaultVHost || name.Topic() != name.Name {
		return result, err
	}
	list, err := readers.Of(q.ctx, q.Broker, readers.ListRequest{Topic: name.Name, Name: name.Name})
	if err != nil && api.CodeOf(err) != api.CodeUnknownTopicOrPartition && api.CodeOf(err).Retriable() {
		return nil, err
	}
	if i := slices.IndexFunc(list.Readers, func(r readers.Reader) bool { return r.Kind == readers.Queue }); i >= 0 {
		return undeclaredQueueJSON(name, list.Readers[i]), nil
	}
	for _, u := range list.Unavailable {
		if slices.Contains(u.Kinds, readers.PubSubSubscription) { // the source that also measures queues
			return nil, u.Err
		}
	}
	return nil, errNotFound
}

func undeclaredQueueJSON(name mq.Name, r readers.Reader) object {
	o := object{"vhost": name.VHost, "name": name.Name, "type": mq.ClassicType, "durable": true, "exclusive": false,
		"auto_delete": false, "arguments": object{}, "state": "running", "flotilla_topic": name.Name, "consumers": 0,
		"messages": r.Backlog, "messages_ready": r.Backlog - r.InFlight, "messages_unacknowledged": r.InFlight}
	setMessageStats(o, messageStats(r.Rates, arrivalCounters, deliveryCounters))
	return o
}
