package migrate_test

import (
	"math"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
)

func withHeader(body, name string, value any) amqp.Publishing {
	return amqp.Publishing{Body: []byte(body), Headers: amqp.Table{name: value}}
}

// writeDelayed leaves a message with the longest delay, which is 49 days, and binds its queue afterwards.
func writeDelayed(s *session, name string) {
	ch := s.channel("/")
	ok(s, ch.ExchangeDeclare(name, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "direct"}))
	ch.publish(name, "k", withHeader("for "+name, "x-delay", int64(math.MaxUint32)))
	ch.declare(name, nil)
	ok(s, ch.QueueBind(name, "k", name, false, nil))
}

// checkDelayed delays another message. The stored one has then either arrived first, or still waits.
func checkDelayed(s *session, name string) {
	const waiting = "amq.delayed-messages"
	ch := s.channel("/")
	ch.publish(name, "k", withHeader("soon", "x-delay", 50))
	if string(ch.get(name, true).Body) == "for "+name {
		return
	}
	equal(s, "messages wait", try(s.client.Queue(waiting).Count(s.ctx)).must(s).Waiting > 0, true)
	equal(s, "the message is stored", slices.Contains(valuesOf(s.read(waiting, 0, false)), "for "+name), true)
}

// writeExtraKeys leaves a message whose key in BCC leads its dead letter to a queue, and one for an MQTT session.
func writeExtraKeys(s *session, name string) {
	ch := s.channel("/")
	ch.declare(name, amqp.Table{"x-dead-letter-exchange": "amq.direct"})
	ch.declare(name+"-dead", nil)
	ok(s, ch.QueueBind(name+"-dead", name+"-hidden", "amq.direct", false, nil))
	ch.publish("", name, withHeader("rejected", "BCC", []any{name + "-hidden"}))

	s.createTopic(name+"-mqtt", settings{"mqtt.filters": name + "/#"})
	s.mqttDevice(name, false).subscribe(name+"/copy", 1)
	ch.publish("amq.topic", name+".main", withHeader("copied", "BCC", []any{name + ".copy"}))
}

func checkExtraKeys(s *session, name string) {
	ch := s.channel("/")
	ok(s, ch.get(name, false).Reject(false))
	equal(s, "the dead letter", string(ch.get(name+"-dead", true).Body), "rejected")
	equal(s, "the MQTT topic", s.mqttDevice(name, true).next().Topic, name+"/main")
}
