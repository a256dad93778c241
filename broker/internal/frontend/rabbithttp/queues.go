package rabbithttp

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

func queueJSON(s mq.QueueStatus) object {
	kind := s.Type()
	o := object{"vhost": s.Name.VHost, "name": s.Name.Name, "type": kind, "durable": s.Durable,
		"exclusive": s.Exclusive, "auto_delete": s.AutoDelete, "arguments": mqadmin.ArgumentsOf(s.QueueDefinition),
		"node": nodeName(s.Leader), "state": "down", "effective_policy_definition": mqadmin.Table(s.Policies.Effective())}
	if s.Topic != "" {
		o["leader"], o["flotilla_topic"] = o["node"], s.Topic
	}
	if s.Policy != "" {
		o["policy"] = s.Policy
	}
	if s.OperatorPolicy != "" {
		o["operator_policy"] = s.OperatorPolicy
	}
	if s.Settings.DeliveryLimit != mq.Unlimited {
		o["delivery_limit"] = s.Settings.DeliveryLimit
	} else if kind == "quorum" {
		o["delivery_limit"] = "unlimited"
	}
	if !s.Down { // unknown counts must not look like an empty queue
		o["state"], o["consumers"] = "running", len(s.Consumers)
		addQueueStatistics(o, s)
		messages := s.Ready + s.Unacknowledged + s.Delayed
		o["messages"], o["messages_ready"] = messages, s.Ready
		o["messages_unacknowledged"], o["messages_delayed"] = s.Unacknowledged, s.Delayed
		if s.Settings.KeepDeadLetters {
			o["messages"] = messages + s.Dead
			o["messages_dlx"] = s.Dead
		} else if kind == "quorum" {
			o["messages_dlx"] = 0
		}
	}
	return o
}

func queues(q *request) ([]object, error) {
	if q.vhost != "" {
		if _, err := getVHost(q); err != nil { // the caller may not see it
			return nil, err
		}
	}
	list, err := q.Queues(q.ctx, mq.Scope{VHost: q.vhost})
	return mqadmin.Map(list, queueJSON), err
}

func (q *request) queue() (mq.QueueStatus, error) {
	list, err := q.Queues(q.ctx, mq.Scope{VHost: q.vhost, Queue: q.PathValue("name")})
	if err != nil && mq.RefusalOf(err) != mq.NotFound {
		return mq.QueueStatus{}, err
	}
	if len(list) == 0 {
		return mq.QueueStatus{}, errNotFound
	}
	return list[0], nil
}

func findQueue(q *request) (any, error) { return q.queue() }

func getQueue(q *request) (any, error) {
	s, err := q.queue()
	if err != nil {
		return nil, err
	}
	consumers, err := q.ConsumersOf(q.ctx, q.vhost, s)
	o := queueJSON(s)
	o["consumer_details"] = mqadmin.Map(consumers, consumerJSON)
	return o, err
}

func putQueue(q *request) (any, error) {
	body := mqadmin.Queue{Durable: new(mqadmin.Bool)} // here RabbitMQ's default is false
	if err := q.decode(&body, 0); err != nil {
		return nil, err
	}
	body.VHost, body.Name = q.vhost, q.PathValue("name")
	return q.put(findQueue, body.Model())
}

func deleteQueue(q *request) (any, error) {
	return done(ops.Invoke(q.ctx, q.Broker, mq.OpDeleteQueue, mq.Topology.DeleteQueue,
		mq.DeleteQueue{Name: q.name(), IfEmpty: q.flag("if-empty"), IfUnused: q.flag("if-unused")}))
}

func purgeQueue(q *request) (any, error) {
	return done(ops.Invoke(q.ctx, q.Broker, mq.OpPurgeReady, mq.Consuming.PurgeReady, mq.PurgeReady{Queue: q.name()}))
}
