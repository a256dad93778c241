package access

import (
	"crypto/tls"
	"fmt"
	"strings"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

var amqpWays = ways{listener: "amqp", in: []path{
	{name: "basic.publish", kinds: anyAMQP, open: publishing},
	{name: "direct reply-to", kinds: aReplyQueue, delegated: true, open: publishing},
	{name: "CC", kinds: anAMQPQueue | aTopic, open: copiedBy("CC")},
	{name: "BCC", kinds: anAMQPQueue | aTopic, open: copiedBy("BCC")},
	{name: "open transaction", kinds: anyAMQP, open: func(t *trial) func() {
		return t.amqpTransaction(t.exchange, t.key, nil)
	}},
	{name: "open transaction with BCC", kinds: anAMQPQueue | aTopic, open: func(t *trial) func() {
		return t.amqpTransaction(t.exchange, t.own, amqp091.Table{"BCC": []any{t.key}})
	}},
	{name: "open transaction through an administrator's binding", kinds: aTopic, delegated: true,
		open: func(t *trial) func() {
			t.bindOwnExchange(t.rootAMQP())
			return t.amqpTransaction(t.own, t.key, nil)
		}},
	{name: "exchange binding", kinds: aTopic | anExchange, after: untilDenied, open: func(t *trial) func() {
		t.bindOwnExchange(t.amqp())
		return func() { t.publish(t.own, t.key, nil) }
	}},
	{name: "delayed-message exchange", kinds: aTopic, after: untilDenied, open: func(t *trial) func() {
		t.note(t.amqp().ExchangeDeclare(t.own, "x-delayed-message", true, false, false, false,
			amqp091.Table{"x-delayed-type": "fanout"}))
		t.note(t.amqp().ExchangeBind(t.exchange, "", t.own, false, nil))
		return func() { t.publish(t.own, t.key, amqp091.Table{"x-delay": 1}) }
	}},
	{name: "administrator's exchange binding", kinds: aTopic, delegated: true, open: func(t *trial) func() {
		t.bindOwnExchange(t.rootAMQP())
		return func() { t.publish(t.own, t.key, nil) }
	}},
	{name: "alternate exchange", kinds: aTopic | anExchange, after: untilDenied, open: func(t *trial) func() {
		t.note(t.amqp().ExchangeDeclare(t.own, "fanout", true, false, false, false,
			amqp091.Table{"alternate-exchange": t.exchange}))
		return func() { t.publish(t.own, t.key, nil) }
	}},
	{name: "dead letters", kinds: anyAMQP, after: outlives, open: func(t *trial) func() {
		return t.expiringQueue(false, t.exchange)
	}},
	{name: "dead letters of an exclusive queue", kinds: anyAMQP, after: disconnected,
		open: func(t *trial) func() { return t.expiringQueue(true, t.exchange) }},
	{name: "dead letters through an administrator's binding", kinds: aTopic, after: outlives, delegated: true,
		open: func(t *trial) func() {
			t.bindOwnExchange(t.rootAMQP())
			return t.expiringQueue(false, t.own)
		}},
	{name: "dead letters with their own key", kinds: aTopic, after: outlives, open: func(t *trial) func() {
		t.declare(t.amqp(), t.own, false, amqp091.Table{"x-message-ttl": 0, "x-dead-letter-exchange": t.exchange})
		t.bindToOwnExchange(t.own)
		return func() { t.publish(t.own, t.key, nil) }
	}},
	{name: "basic.publish to a stream", kinds: aLog, open: func(t *trial) func() {
		return func() { t.publish("", t.name, nil) }
	}},
	{name: "binding of a stream", kinds: aLog, after: outlives, open: func(t *trial) func() {
		t.bindToOwnExchange(t.name)
		return func() { t.publish(t.own, "", nil) }
	}},
	{name: "amq.topic", kinds: anMQTTTopic, silent: true, open: func(t *trial) func() {
		key := t.allowTopicExchange()
		return func() { t.publish(mq.TopicExchange, key, nil) }
	}},
	{name: "CC at amq.topic", kinds: anMQTTTopic, silent: true, open: func(t *trial) func() {
		key := t.allowTopicExchange()
		own := t.acl(api.OpWrite, api.ResourceMQTTTopic, t.own)
		own.Pattern = api.PatternLiteral
		t.grant(own)
		return func() { t.publish(mq.TopicExchange, t.own, amqp091.Table{"CC": []any{key}}) }
	}},
	{name: "exchange binding to amq.topic", kinds: anMQTTTopic, silent: true, open: func(t *trial) func() {
		key := t.allowTopicExchange()
		t.bindOwnExchange(t.amqp())
		return func() { t.publish(t.own, key, nil) }
	}},
	{name: "open transaction at amq.topic", kinds: anMQTTTopic, silent: true, open: func(t *trial) func() {
		return t.amqpTransaction(mq.TopicExchange, t.allowTopicExchange(), nil)
	}},
	{name: "queue binding", kinds: anAMQPQueue, after: outlives, open: func(t *trial) func() {
		t.bindToOwnExchange(t.key)
		return func() { t.publish(t.own, "", nil) }
	}},
}, out: []path{
	{name: "basic.consume", kinds: aSubscription | anAMQPQueue | aTopic, open: func(t *trial) func() {
		return t.delivery(t.amqp().Consume(t.queue(), "", true, false, false, false, nil))
	}},
	{name: "basic.consume of a stream", kinds: aLog, open: func(t *trial) func() {
		ch := t.amqp()
		t.note(ch.Qos(10, 0, false))
		return t.delivery(ch.Consume(t.name, "", false, false, false, false, amqp091.Table{"x-stream-offset": "first"}))
	}},
	{name: "basic.get", kinds: aSubscription | anAMQPQueue | aTopic,
		open: func(t *trial) func() { return t.getter(t.queue()) }},
	{name: "x-source-topic", kinds: aLog | aQueue, open: func(t *trial) func() {
		t.grant(t.acl(api.OpAll, api.ResourceGroup, t.own+"-"))
		t.declare(t.amqp(), t.own+"-queue", false, amqp091.Table{"x-source-topic": t.name})
		return t.getter(t.own + "-queue")
	}},
	{name: "dead letters", kinds: aSubscription, after: outlives, open: func(t *trial) func() {
		t.declare(t.amqp(), t.own, false, nil)
		t.declare(t.amqp(), t.key, false,
			amqp091.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": t.own})
		return t.getter(t.own)
	}},
	{name: "queue binding", kinds: aTopic | anExchange, after: outlives, open: bound(false, "")},
	{name: "queue binding with a wildcard", kinds: aTopic, after: outlives, open: bound(false, ".#")},
	{name: "binding of an exclusive queue", kinds: aTopic | anExchange, after: disconnected, open: bound(true, "")},
	{name: "exchange binding", kinds: aTopic | anExchange, after: outlives, open: func(t *trial) func() {
		t.declare(t.amqp(), t.own, false, nil)
		t.bindToOwnExchange(t.own)
		t.note(t.amqp().ExchangeBind(t.own, t.key, t.exchange, false, nil))
		return t.getter(t.own)
	}},
}}

var managementWays = ways{listener: "rabbitmq-http", in: []path{
	{name: "publish", kinds: anyAMQP, open: func(t *trial) func() {
		exchange := t.exchange
		if exchange == "" {
			exchange = "amq.default"
		}
		return func() {
			t.note(errorOf(t.https("rabbitmq-http").do("POST", "/api/exchanges/%2F/"+exchange+"/publish",
				fmt.Sprintf(`{"routing_key":%q,"payload":%q,"payload_encoding":"string"}`, t.key, t.body))))
		}
	}},
}, out: []path{
	{name: "get", kinds: aSubscription | anAMQPQueue | aTopic, open: func(t *trial) func() {
		target := "/api/queues/%2F/" + t.queue() + "/get"
		return func() {
			t.receive(t.https("rabbitmq-http").do("POST", target,
				`{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`))
		}
	}},
}}

// allowTopicExchange returns the routing key that stands for the trial's MQTT topic.
func (t *trial) allowTopicExchange() (key string) {
	t.exchange = mq.TopicExchange
	t.grant(t.acl(api.OpWrite, api.ResourceTopic, mq.TopicExchange))
	return strings.ReplaceAll(t.key, "/", ".")
}

// deadLettersStayOutOfMQTT checks a path that no permission opens, because a dead letter has no publisher.
func (t *trial) deadLettersStayOutOfMQTT() {
	key := t.allowTopicExchange()
	t.grant(t.allowance)
	t.declare(t.amqp(), t.own, false,
		amqp091.Table{"x-message-ttl": 0, "x-dead-letter-exchange": t.exchange, "x-dead-letter-routing-key": key})
	t.declare(t.rootAMQP(), "watching-"+t.own, false, nil)
	t.note(t.rootAMQP().QueueBind("watching-"+t.own, key, t.exchange, false, nil))
	nextDeadLetter := t.watch("watching-" + t.own)
	t.expect(func() {
		t.publish("", t.own, nil)
		t.receive(nextDeadLetter(), nil)
	}, false)
}

// channel has a connection of its own.
type channel struct {
	*amqp091.Channel
	t      *trial
	closed chan *amqp091.Error
}

func (t *trial) openAMQP(config *tls.Config) (*amqp091.Connection, error) {
	var login amqp091.Authentication = &amqp091.ExternalAuth{}
	if t.sendsPassword(config) {
		login = &amqp091.PlainAuth{Username: t.plain.user, Password: t.plain.password}
	}
	return amqp091.Open(t.dial("amqp", config),
		amqp091.Config{Vhost: "/", Locale: "en_US", SASL: []amqp091.Authentication{login}})
}

func (t *trial) dialAMQP(config *tls.Config) *channel {
	conn, err := t.openAMQP(config)
	must(t.T, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(t.T, err)
	return &channel{ch, t, ch.NotifyClose(make(chan *amqp091.Error, 1))}
}

// publish waits for the confirm.
func (c *channel) publish(exchange, key string, m amqp091.Publishing) error {
	must(c.t.T, c.Confirm(false))
	confirm, err := c.PublishWithDeferredConfirm(exchange, key, false, false, m)
	if err == nil && !confirm.Wait() {
		return await(c.t, c.closed)
	}
	return err
}

func (t *trial) publish(exchange, key string, headers amqp091.Table) {
	t.note(t.amqp().publish(exchange, key, amqp091.Publishing{Body: []byte(t.body), Headers: headers}))
}

// delivery returns the step that receives a consumer's next message.
func (t *trial) delivery(deliveries <-chan amqp091.Delivery, err error) func() {
	t.note(err)
	return func() {
		d := await(t, deliveries)
		if d.Body == nil { // the consumer was cancelled
			t.note(errWithheld)
		}
		t.receive(string(d.Body), nil)
	}
}

func publishing(t *trial) func() { return func() { t.publish(t.exchange, t.key, nil) } }

func copiedBy(header string) func(*trial) func() {
	return func(t *trial) func() {
		return func() { t.publish(t.exchange, t.own, amqp091.Table{header: []any{t.key}}) }
	}
}

func (t *trial) amqpTransaction(exchange, key string, headers amqp091.Table) (move func()) {
	ch := t.amqp()
	call := func(err error) {
		if err != nil { // the channel has closed, perhaps before the call
			t.note(await(t, ch.closed))
		}
	}
	must(t.T, ch.Tx())
	return t.ahead(func(body string) {
		must(t.T, ch.Publish(exchange, key, false, false, amqp091.Publishing{Body: []byte(body), Headers: headers}))
		call(ch.Tx()) // its reply shows that the message was accepted
	}, func() { call(ch.TxCommit()) })
}

func (t *trial) declare(ch *channel, queue string, exclusive bool, arguments amqp091.Table) {
	t.note(errorOf(ch.QueueDeclare(queue, !exclusive, false, exclusive, false, arguments)))
}

// bindOwnExchange leads the user's exchange to the destination.
func (t *trial) bindOwnExchange(ch *channel) {
	t.note(ch.ExchangeDeclare(t.own, "fanout", true, false, false, false, nil))
	t.note(ch.ExchangeBind(t.exchange, "", t.own, false, nil))
}

// bindToOwnExchange leads the user's exchange to a queue.
func (t *trial) bindToOwnExchange(queue string) {
	t.note(t.amqp().ExchangeDeclare(t.own, "fanout", true, false, false, false, nil))
	t.note(t.amqp().QueueBind(queue, "", t.own, false, nil))
}

func (t *trial) expiringQueue(exclusive bool, exchange string) (send func()) {
	t.declare(t.amqp(), t.own, exclusive,
		amqp091.Table{"x-message-ttl": 0, "x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": t.key})
	return func() { t.publish("", t.own, nil) }
}

func bound(exclusive bool, wildcard string) func(*trial) func() {
	return func(t *trial) func() {
		t.declare(t.amqp(), t.own, exclusive, nil)
		t.note(t.amqp().QueueBind(t.own, t.key+wildcard, t.exchange, false, nil))
		return t.getter(t.own)
	}
}

func (t *trial) getter(queue string) func() {
	return func() {
		t.receiveEventually(func() (any, error) {
			d, _, err := t.amqp().Get(queue, true)
			return string(d.Body), err
		})
	}
}
