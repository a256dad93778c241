package stomp_test

import (
	"strings"

	"github.com/rabbitmq/amqp091-go"
)

// kinds is a set of the types of destination.
type kinds uint8

const (
	aQueue kinds = 1 << iota
	aTopic
	anExchange
)

// afterwards is what becomes of a path when its user loses the permission.
type afterwards uint8

const (
	refused      afterwards = iota // the next message does not pass
	disconnected                   // the connection that has set the path up is closed
	untilDenied                    // as outlives, but a denial of the topic stops the messages of this user
	outlives                       // the path is durable, and stays as it does in RabbitMQ
)

// path is one way in which a user gets messages into or out of a destination. TestEveryPathIsGuarded tries each with
// all states of the ACLs. A new way belongs in one of the lists below.
type path struct {
	name  string
	kinds kinds
	after afterwards
	// delegated: an administrator has opened the path to this user, so only a denial closes it.
	delegated bool
	// open sets the path up, and returns the function that moves one message.
	open func(*trial) func()
}

var waysIn = []path{
	{name: "STOMP SEND", kinds: aQueue | aTopic | anExchange, open: func(t *trial) func() {
		return func() { t.frame("SEND|destination:" + t.address + "|m") }
	}},
	{name: "STOMP SEND to its exchange", kinds: aQueue | aTopic, open: func(t *trial) func() {
		return func() { t.frame("SEND|destination:/exchange/" + t.exchange + "/" + t.key + "|m") }
	}},
	{name: "open transaction", kinds: aQueue | aTopic | anExchange, open: func(t *trial) func() {
		begin := func() {
			t.frame("BEGIN|transaction:t|")
			t.frame("SEND|transaction:t|destination:" + t.address + "|m")
		}
		begin()
		return func() {
			t.frame("COMMIT|transaction:t|")
			begin()
		}
	}},
	{name: "basic.publish", kinds: aQueue | aTopic | anExchange, open: func(t *trial) func() {
		return func() { t.publish(t.exchange, t.key, nil) }
	}},
	{name: "CC", kinds: aQueue | aTopic, open: copiedBy("CC")},
	{name: "BCC", kinds: aQueue | aTopic, open: copiedBy("BCC")},
	{name: "Kafka produce", kinds: aQueue, open: func(t *trial) func() { return t.producer(t.key) }},
	{name: "exchange binding", kinds: aTopic | anExchange, after: untilDenied, open: func(t *trial) func() {
		t.bindOwnExchange(t.user)
		return func() { t.publish(t.own, t.key, nil) }
	}},
	{name: "administrator's exchange binding", kinds: aTopic, delegated: true, open: func(t *trial) func() {
		t.bindOwnExchange(t.root)
		return func() { t.publish(t.own, t.key, nil) }
	}},
	{name: "alternate exchange", kinds: aTopic | anExchange, after: untilDenied, open: func(t *trial) func() {
		t.note(t.user.ExchangeDeclare(t.own, "fanout", true, false, false, false,
			amqp091.Table{"alternate-exchange": t.exchange}))
		return func() { t.publish(t.own, t.key, nil) }
	}},
	{name: "dead letters", kinds: aQueue | aTopic | anExchange, after: outlives, open: func(t *trial) func() {
		return t.expiringQueue(false, t.exchange)
	}},
	{name: "dead letters of an exclusive queue", kinds: aQueue | aTopic | anExchange, after: disconnected,
		open: func(t *trial) func() { return t.expiringQueue(true, t.exchange) }},
	{name: "dead letters through an administrator's binding", kinds: aTopic, after: outlives, delegated: true,
		open: func(t *trial) func() {
			t.bindOwnExchange(t.root)
			return t.expiringQueue(false, t.own)
		}},
	{name: "dead letters with their own key", kinds: aTopic, after: outlives, open: func(t *trial) func() {
		t.declare(t.user, t.own, false, amqp091.Table{"x-message-ttl": 0, "x-dead-letter-exchange": t.exchange})
		t.note(t.user.ExchangeDeclare(t.own, "fanout", true, false, false, false, nil))
		t.note(t.user.QueueBind(t.own, "", t.own, false, nil))
		return func() { t.publish(t.own, t.key, nil) }
	}},
	{name: "dead letters of a STOMP queue", kinds: aQueue | aTopic, after: outlives, open: func(t *trial) func() {
		return func() {
			t.frame("SEND|destination:" + t.own + "|x-message-ttl:0|x-dead-letter-exchange:" + t.exchange +
				"|x-dead-letter-routing-key:" + t.key + "|m")
		}
	}},
	{name: "queue binding", kinds: aQueue, after: outlives, open: func(t *trial) func() {
		t.note(t.user.ExchangeDeclare(t.own, "fanout", true, false, false, false, nil))
		t.note(t.user.QueueBind(t.key, "", t.own, false, nil))
		return func() { t.publish(t.own, "", nil) }
	}},
}

var waysOut = []path{
	{name: "STOMP SUBSCRIBE", kinds: aQueue | aTopic | anExchange, open: subscribedTo("ADDRESS")},
	{name: "wildcard", kinds: aTopic, open: subscribedTo("ADDRESS.>")},
	{name: "STOMP SUBSCRIBE to its exchange", kinds: aTopic, open: subscribedTo("/exchange/amq.topic/KEY")},
	{name: "durable subscription", kinds: aTopic, open: subscribedTo("ADDRESS|durable:true|x-queue-name:KEY")},
	{name: "virtual topic", kinds: aTopic, open: subscribedTo("Consumer.own.KEY")},
	{name: "browser", kinds: aQueue | aTopic, open: func(t *trial) func() { return t.browser(t.queue()) }},
	{name: "basic.consume", kinds: aQueue | aTopic, open: func(t *trial) func() { return t.consumer(t.queue()) }},
	{name: "basic.get", kinds: aQueue | aTopic, open: func(t *trial) func() { return t.getter(t.queue()) }},
	{name: "Kafka fetch", kinds: aQueue | aTopic, open: func(t *trial) func() { return t.fetcher(t.queue()) }},
	{name: "queue of another user's subscription", kinds: aTopic, delegated: true,
		open: func(t *trial) func() { return t.fetcher(t.foreignSubscription()) }},
	{name: "queue binding", kinds: aTopic | anExchange, after: outlives, open: bound(false, "")},
	{name: "queue binding with a wildcard", kinds: aTopic, after: outlives, open: bound(false, ".#")},
	{name: "binding of an exclusive queue", kinds: aTopic | anExchange, after: disconnected, open: bound(true, "")},
	{name: "exchange binding", kinds: aTopic | anExchange, after: outlives, open: func(t *trial) func() {
		t.declare(t.user, t.own, false, nil)
		t.note(t.user.ExchangeDeclare(t.own, "fanout", true, false, false, false, nil))
		t.note(t.user.QueueBind(t.own, "", t.own, false, nil))
		t.note(t.user.ExchangeBind(t.own, t.key, t.exchange, false, nil))
		return t.getter(t.own)
	}},
}

func copiedBy(header string) func(*trial) func() {
	return func(t *trial) func() {
		return func() { t.publish(t.exchange, t.own, amqp091.Table{header: []any{t.key}}) }
	}
}

func subscribedTo(template string) func(*trial) func() {
	return func(t *trial) func() {
		t.frame(strings.NewReplacer("ADDRESS", t.address, "KEY", t.key).Replace("SUBSCRIBE|id:s|destination:"+template) + "|")
		return t.awaitMessage
	}
}

func bound(exclusive bool, wildcard string) func(*trial) func() {
	return func(t *trial) func() {
		t.declare(t.user, t.own, exclusive, nil)
		t.note(t.user.QueueBind(t.own, t.key+wildcard, t.exchange, false, nil))
		return t.getter(t.own)
	}
}
