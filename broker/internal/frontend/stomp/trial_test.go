package stomp_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
)

var errCancelled = errors.New("the broker cancelled the consumer")

// trial is a new user who tries a path to or from a new destination.
type trial struct {
	*testing.T
	broker *securedBroker
	path   path

	kind              kinds
	address           string // in STOMP
	exchange, key     string // in AMQP 0-9-1
	allowance, denial client.ACL
	arrivals          <-chan amqp091.Delivery // what is written to the destination

	own         string // a name on which the user has all permissions
	certificate *tls.Config
	stomp       func() *peer
	user, root  *amqp091.Channel
	closed      chan *amqp091.Error // of user
	failure     error               // the first that the user got
}

func (b *securedBroker) newTrial(test *testing.T, p path, kind kinds, operation string) *trial {
	b.trials++
	t := &trial{T: test, broker: b, path: p, kind: kind, own: fmt.Sprint("user", b.trials)}
	t.certificate = b.certificate(test, t.own)
	t.stomp = sync.OnceValue(func() *peer { return dial(test, b.operator.addr, t.certificate).connect() })
	t.user, t.root = b.channel(test, t.certificate), b.channel(test, b.operator.certified)
	t.closed = t.user.NotifyClose(make(chan *amqp091.Error, 1))

	allowed, denied := t.createDestination(fmt.Sprint("secret", b.trials))
	t.allowance, t.denial = t.acl(operation, allowed), t.acl(operation, denied)
	t.denial.Deny = true
	t.grant(t.acl("all", t.own), t.acl("all", "amq.topic."+t.own), t.acl("all", "Consumer."),
		t.acl("read", "jms.subscription."), t.acl("create", "amq.topic"))
	if operation == "write" {
		t.watchDestination()
	}
	must(test, t.failure)
	return t
}

// createDestination returns the names for an ACL that allows the destination, and for one that denies it.
func (t *trial) createDestination(name string) (allowed, denied string) {
	switch t.kind {
	case aQueue:
		t.address, t.key = "/queue/"+name, name
		_, err := t.root.QueueDeclare(name, true, false, false, false, nil)
		t.note(err)
	case anExchange:
		t.address, t.exchange, t.key = "/exchange/"+name+"/key", name, "key"
		t.note(t.root.ExchangeDeclare(name, "fanout", true, false, false, false, nil))
	case aTopic:
		t.exchange, t.key = "amq.topic", "VirtualTopic."+name
		t.address = "/topic/" + t.key
		return "amq.topic", "amq.topic." + t.key
	}
	return name, name
}

func (t *trial) watchDestination() {
	queue := t.key
	if t.kind != aQueue {
		queue = "watching-" + t.own
		t.declare(t.root, queue, true, nil)
		t.note(t.root.QueueBind(queue, t.key, t.exchange, false, nil))
	}
	var err error
	t.arrivals, err = t.root.Consume(queue, "", true, false, false, false, nil)
	t.note(err)
}

// acl takes a name that ends in a dot for a prefix.
func (t *trial) acl(operation, name string) client.ACL {
	return client.ACL{Resource: "topic", Name: name, Principal: "User:" + t.own, Host: "*", Operation: operation,
		Prefixed: strings.HasSuffix(name, ".")}
}

func (t *trial) grant(acls ...client.ACL) {
	must(t.T, t.broker.operator.admin.CreateACLs(t.Context(), acls...))
}

func (t *trial) note(err error) { t.failure = cmp.Or(t.failure, err) }

func await[V any](t *trial, c <-chan V) (v V) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(brokertest.Patience):
		t.Fatal("nothing arrived")
	}
	return v
}

// queue returns the queue that has the destination's messages. For a topic, it is that of a virtual topic.
func (t *trial) queue() string {
	if t.kind == aQueue {
		return t.key
	}
	t.subscribeAsRoot("Consumer.root." + t.key)
	return "Consumer.root." + t.key
}

func (t *trial) subscribeAsRoot(to string) {
	dial(t.T, t.broker.operator.addr, t.broker.operator.certified).connect().subscribe(to).do("DISCONNECT|")
}

// foreignSubscription returns the topic that stores a new durable subscription of the administrator.
func (t *trial) foreignSubscription() string {
	t.subscribeAsRoot(t.address + "|durable:true|x-queue-name:" + t.own)
	topics, err := t.broker.Broker(1).ListTopics(t.Context(), false)
	must(t.T, err)
	for _, topic := range topics {
		if strings.HasPrefix(topic.Name, "jms.subscription.-."+t.own+".") {
			return topic.Name
		}
	}
	t.Fatal("the subscription has no topic")
	return ""
}

func (t *trial) frame(frame string) {
	if t.failure == nil {
		t.noteReply(t.stomp().ask(frame), "RECEIPT")
	}
}

func (t *trial) awaitMessage() {
	if t.failure == nil {
		t.noteReply(t.stomp().read(), "MESSAGE")
	}
}

func (t *trial) noteReply(r reply, want string) {
	if r["command"] != want || r["browser"] == "end" {
		t.note(fmt.Errorf("%q", r))
	}
}

func (t *trial) browser(queue string) func() {
	return func() {
		t.frame("SUBSCRIBE|id:b|browser:true|destination:" + queue + "|")
		t.awaitMessage()
		t.frame("UNSUBSCRIBE|id:b|")
	}
}

func confirmed(t *testing.T, ch *amqp091.Channel, exchange, key string, m amqp091.Publishing) bool {
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
	must(t, err)
	return confirm.Wait()
}

func (t *trial) publish(exchange, key string, headers amqp091.Table) {
	if !confirmed(t.T, t.user, exchange, key, amqp091.Publishing{Body: []byte("m"), Headers: headers}) {
		t.note(await(t, t.closed))
	}
}

func (t *trial) declare(ch *amqp091.Channel, queue string, exclusive bool, arguments amqp091.Table) {
	_, err := ch.QueueDeclare(queue, !exclusive, false, exclusive, false, arguments)
	t.note(err)
}

func (t *trial) bindOwnExchange(ch *amqp091.Channel) {
	t.note(ch.ExchangeDeclare(t.own, "fanout", true, false, false, false, nil))
	t.note(ch.ExchangeBind(t.exchange, "", t.own, false, nil))
}

func (t *trial) expiringQueue(exclusive bool, exchange string) (send func()) {
	t.declare(t.user, t.own, exclusive,
		amqp091.Table{"x-message-ttl": 0, "x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": t.key})
	return func() { t.publish("", t.own, nil) }
}

func (t *trial) consumer(queue string) func() {
	deliveries, err := t.user.Consume(queue, "", true, false, false, false, nil)
	t.note(err)
	return func() {
		if await(t, deliveries).Body == nil {
			t.note(errCancelled)
		}
	}
}

func (t *trial) getter(queue string) func() {
	return func() {
		_, got, err := t.user.Get(queue, true)
		t.note(err)
		if !got {
			t.note(errors.New("the queue is empty"))
		}
	}
}

// withKafka returns a function that uses a new Kafka client.
func (t *trial) withKafka(option kgo.Opt, use func(context.Context, *kgo.Client) error) func() {
	return func() {
		k, err := kgo.NewClient(kgo.SeedBrokers(t.broker.Broker(1).KafkaAddr()), kgo.DialTLSConfig(t.certificate), option)
		must(t.T, err)
		defer k.Close()
		ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
		defer cancel()
		t.note(use(ctx, k))
	}
}

func (t *trial) producer(topic string) func() {
	return t.withKafka(kgo.DefaultProduceTopic(topic), func(ctx context.Context, k *kgo.Client) error {
		return k.ProduceSync(ctx, kgo.StringRecord("m")).FirstErr()
	})
}

func (t *trial) fetcher(topic string) func() {
	return t.withKafka(kgo.ConsumeTopics(topic), func(ctx context.Context, k *kgo.Client) error {
		return k.PollFetches(ctx).Err()
	})
}
