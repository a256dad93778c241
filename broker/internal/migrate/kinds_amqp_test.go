package migrate_test

import (
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/client"
)

// channel is an AMQP channel with confirms. It stays open until the broker stops, and so keeps its deliveries.
type channel struct {
	*amqp.Channel
	s *session
}

func (s *session) channel(vhost string) channel {
	s.Helper()
	scheme, config := "amqp://", amqp.Config{Vhost: vhost}
	if s.at.certified() {
		scheme, config.TLSClientConfig = "amqps://", s.at.tls.Clone()
		config.SASL = []amqp.Authentication{&amqp.ExternalAuth{}}
	}
	conn := try(amqp.DialConfig(scheme+s.at.amqp, config)).must(s)
	ch := channel{try(conn.Channel()).must(s), s}
	ok(s, ch.Confirm(false))
	return ch
}

// declare declares a durable queue, after earlier acknowledgements are stored. It counts the ready messages.
func (ch channel) declare(queue string, arguments amqp.Table) int {
	ch.s.Helper()
	return try(ch.QueueDeclare(queue, true, false, false, false, arguments)).must(ch.s).Messages
}

func (ch channel) publish(exchange, key string, m amqp.Publishing) {
	ch.s.Helper()
	confirm := try(ch.PublishWithDeferredConfirm(exchange, key, false, false, m)).must(ch.s)
	equal(ch.s, "confirmed", try(confirm.WaitContext(ch.s.ctx)).must(ch.s), true)
}

func (ch channel) get(queue string, autoAck bool) (d amqp.Delivery) {
	ch.s.Helper()
	ch.s.eventually(queue+" has a message", func() bool {
		got, found, err := ch.Get(queue, autoAck)
		ok(ch.s, err)
		d = got
		return found
	})
	return d
}

func withBody(body string) amqp.Publishing { return amqp.Publishing{Body: []byte(body)} }

func (s *session) importDefinitions(vhost, file string) {
	s.Helper()
	report := try(s.admin.ImportDefinitions(s.ctx, []byte(file), client.ImportOptions{VHost: vhost})).must(s)
	equal(s, "omitted definitions", report.Omitted, nil)
}

const routedQueue = "größe/注文"

// definitions has the form and the order of an export.
const definitions = `{
"metadata": {"description": "fixture", "tags": ["eu"], "default_queue_type": "classic"},
"policies": [{"name": "bounded", "pattern": "^größe", "apply-to": "queues", "priority": 3,
	"definition": {"max-length": 100}}],
"exchanges": [
	{"name": "events", "type": "topic", "durable": true, "auto_delete": false, "internal": false,
		"arguments": {"alternate-exchange": "amq.fanout"}},
	{"name": "regions", "type": "headers", "durable": true, "auto_delete": true, "internal": true, "arguments": {}}],
"queues": [{"name": "größe/注文", "durable": true, "auto_delete": false,
	"arguments": {"x-queue-type": "classic", "x-max-priority": 5}}],
"bindings": [
	{"source": "events", "destination": "regions", "destination_type": "exchange", "routing_key": "order.#",
		"arguments": {}},
	{"source": "regions", "destination": "größe/注文", "destination_type": "queue", "routing_key": "",
		"arguments": {"x-match": "any", "region": "eu", "zone": 7}}]}`

// writeRouting fills a virtual host. It adds objects that it deletes, and a queue that ends with the broker.
func writeRouting(s *session, name string) {
	s.importDefinitions("", fmt.Sprintf(
		`{"vhosts": [{"name": %q, "description": "fixture", "tags": ["eu"], "default_queue_type": "classic"}]}`, name))
	s.importDefinitions(name, definitions)
	ch := s.channel(name)
	ok(s, ch.ExchangeDeclare("deleted", "direct", true, false, false, false, nil))
	ok(s, ch.QueueBind(routedQueue, "key", "deleted", false, nil))
	ok(s, ch.ExchangeDelete("deleted", false, false))
	ok(s, ch.QueueBind(routedQueue, "#", "events", false, nil))
	ok(s, ch.QueueUnbind(routedQueue, "#", "events", nil))
	ch.declare("deleted", nil)
	try(ch.QueueDelete("deleted", false, false, false)).must(s)
	try(ch.QueueDeclare("exclusive", false, false, true, false, nil)).must(s)
	ok(s, ch.QueueBind("exclusive", "other", "events", false, nil))
	ch.publish("", routedQueue, amqp.Publishing{Body: []byte("low"), Priority: 1})
	ch.publish("", routedQueue, amqp.Publishing{Body: []byte("high"), Priority: 5})
}

func checkRouting(s *session, name string) {
	var got, want map[string]any
	ok(s, json.Unmarshal(try(s.admin.ExportDefinitions(s.ctx, name)).must(s), &got))
	ok(s, json.Unmarshal([]byte(definitions), &want))
	for section := range want {
		equal(s, section, got[section], want[section])
	}
	ch := s.channel(name)
	for _, region := range []string{"us", "eu"} {
		ch.publish("events", "order.paid", amqp.Publishing{Body: []byte(region), Headers: amqp.Table{"region": region}})
	}
	for _, body := range []string{"high", "low", "eu"} {
		equal(s, "body", string(ch.get(routedQueue, true).Body), body)
	}
	s.eventually("only the durable queue is left, with its policy", func() bool {
		queues := try(s.admin.ListRoutedQueues(s.ctx, name)).must(s)
		return len(queues) == 1 && queues[0].Policy == "bounded"
	})
}

// typedMessage has all properties but the expiration, and a header of each type.
func typedMessage(body string) amqp.Publishing {
	at := time.Unix(1_700_000_000, 0)
	return amqp.Publishing{
		ContentType: "text/plain", ContentEncoding: "utf-8", DeliveryMode: amqp.Persistent, Priority: 2,
		CorrelationId: "correlation", ReplyTo: "replies", MessageId: "id", Timestamp: at, Type: "order", UserId: "guest",
		AppId: "shop", Body: []byte(body),
		Headers: amqp.Table{
			"bool": true, "int8": int8(-8), "uint8": uint8(200), "int16": int16(-16), "int32": int32(-32),
			"int64": int64(1<<62 + 1), "float32": float32(0.1), "float64": 0.2, "decimal": amqp.Decimal{Scale: 2, Value: 314},
			"string": "größe", "bytes": []byte{0, 0xff}, "time": at, "void": nil, "array": []any{"a", int32(1)},
			"table": amqp.Table{"nested": int16(2)}, "flotilla-priority": "escaped",
		},
	}
}

func writeAMQP(s *session, name string) {
	ch := s.channel("/")
	ch.declare(name, nil)
	ok(s, ch.QueueBind(name, name+".key", "amq.direct", false, nil))
	for _, body := range []string{"unacknowledged", "acknowledged", "ready"} {
		ch.publish("amq.direct", name+".key", typedMessage(body))
	}
	ch.get(name, false)
	ok(s, ch.get(name, false).Ack(false))
	equal(s, "ready messages", ch.declare(name, nil), 1)
}

func checkAMQP(s *session, name string) {
	ch := s.channel("/")
	redelivered := map[string]bool{}
	for range 2 {
		d := ch.get(name, true)
		redelivered[string(d.Body)] = d.Redelivered
		delete(d.Headers, "x-delivery-count")
		equal(s, "route", d.Exchange+" "+d.RoutingKey, "amq.direct "+name+".key")
		equal(s, "message", amqp.Publishing{
			ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: d.DeliveryMode,
			Priority: d.Priority, CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo, MessageId: d.MessageId,
			Timestamp: d.Timestamp, Type: d.Type, UserId: d.UserId, AppId: d.AppId, Body: d.Body, Headers: d.Headers,
		}, typedMessage(string(d.Body)))
	}
	equal(s, "redelivered", redelivered, map[string]bool{"unacknowledged": true, "ready": false})
	equal(s, "ready messages", ch.declare(name, nil), 0)
}

// writeDiscarded discards one message for each reason. They keep their pinned locks, because one large message fills
// the dead-letter queue.
func writeDiscarded(s *session, name string) {
	ch := s.channel("/")
	ch.declare(name+"-dead", amqp.Table{"x-max-length-bytes": 4000, "x-overflow": "reject-publish"})
	ch.publish("", name+"-dead", amqp.Publishing{Body: make([]byte, 4000)})
	arguments := amqp.Table{"x-queue-type": "quorum", "x-max-length": 1, "x-delivery-limit": 1,
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name + "-dead"}
	awaitReady := func(n int) {
		s.eventually("the message is discarded", func() bool { return ch.declare(name, arguments) == n })
	}
	ch.declare(name, arguments)
	ch.publish("", name, withBody("maxlen"))
	ch.publish("", name, withBody("rejected"))
	awaitReady(1)
	ok(s, ch.get(name, false).Reject(false))
	ch.publish("", name, withBody("delivery_limit"))
	for range 2 {
		ok(s, ch.get(name, false).Reject(true))
	}
	awaitReady(0)
	ch.publish("", name, amqp.Publishing{Body: []byte("expired"), Expiration: "1"})
	awaitReady(0)
	dead := try(ch.QueueDeclarePassive(name+"-dead", true, false, false, false, nil)).must(s)
	equal(s, "messages in the full queue", dead.Messages, 1)
}

func checkDiscarded(s *session, name string) {
	ch := s.channel("/")
	equal(s, "size of the first message", len(ch.get(name+"-dead", true).Body), 4000)
	for seen := map[string]bool{}; len(seen) < 4; {
		d := ch.get(name+"-dead", true)
		equal(s, "reason", d.Headers["x-first-death-reason"], any(string(d.Body)))
		seen[string(d.Body)] = true
	}
}

var importedHashes = map[string]func() hash.Hash{"sha256": sha256.New, "sha512": sha512.New}

// importedUser is a definitions file with one user, whose password is hashed as in RabbitMQ.
func importedUser(name, algorithm string) string {
	h := importedHashes[algorithm]()
	h.Write([]byte("salt" + password))
	return fmt.Sprintf(
		`{"users": [{"name": %q, "password_hash": %q, "hashing_algorithm": "rabbit_password_hashing_%s"}]}`,
		name, base64.StdEncoding.EncodeToString(h.Sum([]byte("salt"))), algorithm)
}

func writeImportedUsers(s *session, name string) {
	for algorithm := range importedHashes {
		s.importDefinitions("", importedUser(name+algorithm, algorithm))
	}
}

// checkImportedUsers checks that the users exist. TestFixturesWithSecurity checks their passwords.
func checkImportedUsers(s *session, name string) {
	credentials := map[string]int{}
	for _, u := range try(s.admin.ListUsers(s.ctx)).must(s) {
		credentials[u.Name] = len(u.Mechanisms)
	}
	for algorithm := range importedHashes {
		equal(s, "credentials from "+algorithm, credentials[name+algorithm], 1)
	}
}

// checkImportedPasswords logs in as users without permissions. A cluster that requires some refuses them afterwards.
func checkImportedPasswords(t *testing.T, addr string, config *tls.Config, name string, requiresPermission bool) {
	for algorithm := range importedHashes {
		conn, err := amqp.DialConfig("amqps://"+addr, amqp.Config{TLSClientConfig: config.Clone(),
			SASL: []amqp.Authentication{&amqp.PlainAuth{Username: name + algorithm, Password: password}}})
		if requiresPermission {
			e, refused := errors.AsType[*amqp.Error](err)
			equal(t, fmt.Sprint("refused after the login: ", err), refused && e.Code == amqp.NotAllowed, true)
			continue
		}
		ok(t, err)
		ok(t, conn.Close())
	}
}
