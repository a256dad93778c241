package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"maps"
	"net/http"
	"reflect"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// wireClient is an AMQP connection with one channel.
type wireClient struct {
	*amqp091.Channel
	t    *testing.T
	conn *amqp091.Connection
}

func dialWire(t *testing.T, url string, cfg amqp091.Config) *wireClient {
	t.Helper()
	conn, err := amqp091.DialConfig(url, cfg)
	w := &wireClient{t: t, conn: conn}
	w.must(err)
	t.Cleanup(func() { _ = conn.Close() })
	w.Channel, err = conn.Channel()
	w.must(err)
	return w
}

func (w *wireClient) must(errs ...error) {
	w.t.Helper()
	if err := errors.Join(errs...); err != nil {
		w.t.Fatal(err)
	}
}

// declare declares a durable queue, and returns the number of its ready messages.
func (w *wireClient) declare(queue string) int {
	w.t.Helper()
	q, err := w.QueueDeclare(queue, true, false, false, false, nil)
	w.must(err)
	return q.Messages
}

func (w *wireClient) send(queue string, m amqp091.Publishing) {
	w.t.Helper()
	w.must(w.PublishWithContext(w.t.Context(), "", queue, false, false, m))
}

func (w *wireClient) get(queue string) amqp091.Delivery {
	w.t.Helper()
	d, ok, err := w.Get(queue, false)
	if !ok {
		w.t.Fatalf("no message in %s: %v", queue, err)
	}
	return d
}

func (w *wireClient) consume(queue string, noAck bool) <-chan amqp091.Delivery {
	w.t.Helper()
	deliveries, err := w.Consume(queue, queue, noAck, false, false, false, nil)
	w.must(err)
	return deliveries
}

func wireNext[T any](t *testing.T, from <-chan T) (v T) {
	t.Helper()
	ok := false
	select {
	case v, ok = <-from:
	case <-time.After(brokertest.Patience):
	}
	if !ok {
		t.Fatalf("no %T has arrived", v)
	}
	return v
}

func wireRefused(t *testing.T, err error, code int) {
	t.Helper()
	if e, ok := errors.AsType[*amqp091.Error](err); !ok || e.Code != code {
		t.Errorf("got %v, want reply code %d", err, code)
	}
}

func TestAMQPProtocol(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true, Tune: withSQS})
	for name, test := range map[string]func(t *testing.T, a, b *wireClient){
		"bodies": wireBodies, "transactions": wireTransactions, "direct reply-to": wireReplyTo, "prefetch": wirePrefetch,
		"consumer timeout": wireConsumerTimeout,
		"delayed messages": wireDelayed,
		"other protocols":  func(t *testing.T, a, _ *wireClient) { wireOtherProtocols(t, c, a) },
	} {
		t.Run(name, func(t *testing.T) {
			test(t, dialWire(t, c.AMQPURL(1), amqp091.Config{}), dialWire(t, c.AMQPURL(2), amqp091.Config{FrameSize: 8192}))
		})
	}
	closed := dialWire(t, c.AMQPURL(3), amqp091.Config{}).conn.NotifyClose(make(chan *amqp091.Error, 1))
	c.Stop(3)
	wireRefused(t, wireNext(t, closed), amqp091.ConnectionForced)
}

func wireBodies(t *testing.T, a, b *wireClient) {
	a.declare("bodies")
	for _, size := range []int{0, 1, 8184, 8185, 131064, 131065, 2 << 20} {
		body := make([]byte, size)
		_, _ = rand.Read(body)
		for _, w := range []*wireClient{a, b} {
			w.send("bodies", amqp091.Publishing{Body: body})
			if got := w.get("bodies").Body; !bytes.Equal(got, body) {
				t.Errorf("a body of %d bytes has changed, and has %d", size, len(got))
			}
		}
	}
}

func wireTransactions(t *testing.T, a, b *wireClient) {
	a.declare("tx")
	a.must(a.Tx())
	a.send("tx", amqp091.Publishing{Type: "dropped"})
	a.must(a.TxRollback())
	a.send("tx", amqp091.Publishing{Type: "first"})
	a.send("tx", amqp091.Publishing{Type: "second"})
	if n := a.declare("tx"); n != 0 {
		t.Errorf("%d messages before the commit", n)
	}
	a.must(a.TxCommit())
	first, second := a.get("tx"), a.get("tx")
	a.must(second.Ack(true), a.TxRollback(), first.Ack(false), a.TxCommit(), second.Ack(false), a.Close())
	if d := b.get("tx"); d.Type != "second" || !d.Redelivered || d.MessageCount != 0 ||
		d.Headers["x-delivery-count"] != nil {
		t.Errorf("got %+v", d)
	}
}

func wireReplyTo(t *testing.T, a, b *wireClient) {
	const replyTo = "amq.rabbitmq.reply-to"
	b.declare("rpc")
	_, err := a.QueueDeclarePassive(replyTo, false, false, false, false, nil)
	a.must(err)
	replies := a.consume(replyTo, true)
	a.send("rpc", amqp091.Publishing{ReplyTo: replyTo, CorrelationId: "7"})
	request := wireNext(t, b.consume("rpc", true))
	b.declare(request.ReplyTo)
	b.send(request.ReplyTo, amqp091.Publishing{CorrelationId: request.CorrelationId})
	if d := wireNext(t, replies); d.CorrelationId != "7" {
		t.Errorf("got %+v", d)
	}
	a.must(a.Close())
	_, err = b.QueueDeclarePassive(request.ReplyTo, false, false, false, false, nil)
	wireRefused(t, err, amqp091.NotFound)
}

func wirePrefetch(t *testing.T, a, b *wireClient) {
	a.declare("prefetch")
	for range 5 {
		a.send("prefetch", amqp091.Publishing{})
	}
	a.must(a.Qos(1, 0, true))
	cancelled, deliveries := a.NotifyCancel(make(chan string, 1)), a.consume("prefetch", false)
	for limit := 1; limit <= 3; limit++ {
		a.must(a.Qos(limit, 0, true))
		wireNext(t, deliveries)
		if n := b.declare("prefetch"); n != 5-limit {
			t.Errorf("%d messages are ready with a limit of %d", n, limit)
		}
	}
	_, err := b.QueueDelete("prefetch", false, false, false)
	b.must(err)
	wireNext(t, cancelled)
	a.must(a.Ack(3, true), a.Close())
}

func wireConsumerTimeout(t *testing.T, a, b *wireClient) {
	_, err := b.QueueDeclare("slow", false, false, false, false, amqp091.Table{"x-consumer-timeout": 100})
	b.must(err)
	closed := a.NotifyClose(make(chan *amqp091.Error, 1))
	a.consume("slow", false)
	b.send("slow", amqp091.Publishing{})
	wireRefused(t, wireNext(t, closed), amqp091.PreconditionFailed)
	if !wireNext(t, b.consume("slow", true)).Redelivered {
		t.Error("the message is not marked as redelivered")
	}
}

// wireDelayed shows that a delayed message is not returned, because it may have a route when it is due.
func wireDelayed(t *testing.T, a, b *wireClient) {
	a.declare("delayed")
	a.must(a.ExchangeDeclare("later", "x-delayed-message", true, false, false, false,
		amqp091.Table{"x-delayed-type": "fanout"}))
	publish := func(kind string, ms int) {
		a.must(a.Publish("later", "", true, false, amqp091.Publishing{Type: kind, Headers: amqp091.Table{"x-delay": ms}}))
	}
	returns := a.NotifyReturn(make(chan amqp091.Return, 2))
	publish("waiting", 3_600_000)
	publish("unbound", 0)
	a.must(a.QueueBind("delayed", "", "later", false, nil))
	publish("bound", 300)
	if r := wireNext(t, returns); r.Type != "unbound" {
		t.Errorf("%q was returned", r.Type)
	}
	if d := wireNext(t, b.consume("delayed", true)); d.Type != "bound" {
		t.Errorf("%q was delivered", d.Type)
	}
}

func wireOtherProtocols(t *testing.T, c *brokertest.Cluster, w *wireClient) {
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	defer cancel()
	const never = "99999999999999"
	typed := amqp091.Table{"city": "Zürich", "tries": int16(3), "tags": []any{"a", true}, "flotilla-due": never}
	text := map[string]string{"city": "Zürich", "tries": "3", "tags": `["a",true]`, "amqp:header:flotilla-due": never,
		"content-type": "text/plain"}
	w.declare("shared")
	for range 2 {
		w.send("shared", amqp091.Publishing{Headers: typed, ContentType: "text/plain", Body: []byte("job")})
	}
	expect := func(body string, headers amqp091.Table) {
		t.Helper()
		if d := w.get("shared"); string(d.Body) != body || d.RoutingKey != "shared" ||
			!reflect.DeepEqual(d.Headers, headers) {
			t.Errorf("got %+v, want %s with %v", d, body, headers)
		}
	}
	expect("job", typed)

	kafka, err := kgo.NewClient(kgo.SeedBrokers(c.Broker(2).KafkaAddr()), kgo.ConsumeTopics("shared"))
	w.must(err)
	defer kafka.Close()
	fetches := kafka.PollRecords(ctx, 1)
	w.must(fetches.Err())
	r, got := fetches.Records()[0], map[string]string{}
	for _, h := range r.Headers {
		got[h.Key] = string(h.Value)
	}
	if delete(got, "amqp:envelope"); string(r.Value) != "job" || !maps.Equal(got, text) {
		t.Errorf("Kafka: %q with %q", r.Value, got)
	}

	sqs := &sqsClient{t: t, url: "http://" + c.Broker(3).SQSAddr(), http: http.DefaultClient}
	m := sqs.must(ctx, "ReceiveMessage", object{"QueueUrl": "shared", "WaitTimeSeconds": 20, "VisibilityTimeout": 600,
		"MessageAttributeNames": []string{"All"}})["Messages"].([]any)[0].(object)
	clear(got)
	for name, value := range m["MessageAttributes"].(object) {
		got[name], _ = value.(object)["StringValue"].(string)
	}
	delete(text, "amqp:header:flotilla-due") // SQS does not allow the name
	text["flotilla-omitted"] = "1"
	if m["Body"] != "job" || !maps.Equal(got, text) {
		t.Errorf("SQS: %v", m)
	}

	w.must(kafka.ProduceSync(ctx, &kgo.Record{Topic: "shared", Key: []byte("k"), Value: []byte("from Kafka"),
		Headers: []kgo.RecordHeader{{Key: "city", Value: []byte("Bern")}, {Key: "amqp:envelope", Value: []byte{1, 9}}},
	}).FirstErr())
	expect("from Kafka", amqp091.Table{"city": "Bern", "x-record-key": "k"})
	sqs.must(ctx, "SendMessage", object{"QueueUrl": "shared", "MessageBody": "from SQS",
		"MessageAttributes": object{"tries": object{"DataType": "Number", "StringValue": "4"}}})
	expect("from SQS", amqp091.Table{"tries": "4"})
}

func TestAMQPLogins(t *testing.T) {
	t.Parallel()
	s := startSecuredBroker(t, func(cfg *broker.Config) { _ = cfg.SetOption("amqp-addr", "127.0.0.1:0") })
	url := "amqps://" + s.Broker(1).Addr("amqp")
	with := func(cfg *tls.Config, login amqp091.Authentication) amqp091.Config {
		return amqp091.Config{TLSClientConfig: cfg.Clone(), SASL: []amqp091.Authentication{login}}
	}
	for _, login := range []amqp091.Authentication{
		&amqp091.PlainAuth{Username: "guest", Password: "guest"}, &amqp091.AMQPlainAuth{Username: "ada", Password: "wrong"},
	} {
		_, err := amqp091.DialConfig(url, with(s.userTLS, login))
		wireRefused(t, err, amqp091.AccessRefused)
	}
	dialWire(t, url, with(s.adminTLS, &amqp091.ExternalAuth{})).declare("jobs")

	s.allowOnly("read:unrelated") // a connection needs some ACL in the virtual host
	ada := dialWire(t, url, with(s.userTLS, &amqp091.AMQPlainAuth{Username: "ada", Password: adaPassword}))
	_, _, err := ada.Get("jobs", true)
	wireRefused(t, err, amqp091.AccessRefused)
	ada.must(ada.conn.UpdateSecret(adaPassword, "renewal"))
	wireRefused(t, ada.conn.UpdateSecret("wrong", "renewal"), amqp091.NotAllowed)

	s.grant(api.ResourceTopic)
	ada = dialWire(t, url, with(s.userTLS, &amqp091.PlainAuth{Username: "ada", Password: adaPassword}))
	ada.send("jobs", amqp091.Publishing{UserId: "ada"})
	if d := ada.get("jobs"); d.UserId != "ada" {
		t.Errorf("got %+v", d)
	}
	closed := ada.conn.NotifyClose(make(chan *amqp091.Error, 1))
	_, err = s.admin.SetPasswordAndKey(t.Context(), "ada", "another")
	s.must(err)
	wireRefused(t, wireNext(t, closed), amqp091.ConnectionForced)
}
