package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/audit"
)

// onChannel runs f on a new connection of ada, or of the super user.
func (s *securedBroker) onChannel(super bool, f func(*amqp091.Channel) error) error {
	cfg := amqp091.Config{TLSClientConfig: s.userTLS.Clone()}
	if super {
		cfg = amqp091.Config{TLSClientConfig: s.adminTLS.Clone(), SASL: []amqp091.Authentication{&amqp091.ExternalAuth{}}}
	}
	conn, err := amqp091.DialConfig("amqps://ada:"+adaPassword+"@"+s.Broker(1).Addr("amqp"), cfg)
	s.must(err)
	defer conn.Close()
	ch, err := conn.Channel()
	s.must(err)
	s.must(ch.Confirm(false))
	return f(ch)
}

// allowOnly replaces ada's ACLs. An entry is OPERATION:TOPIC, with "!" in front to deny.
func (s *securedBroker) allowOnly(entries ...string) {
	s.revoke(api.ResourceTopic)
	var acls []api.ACL
	for _, entry := range entries {
		op, name, _ := strings.Cut(strings.TrimPrefix(entry, "!"), ":")
		a := api.ACL{Type: api.ResourceTopic, Name: name, Pattern: api.PatternLiteral, Principal: "User:ada", Host: "*",
			Permission: api.Allow, Operation: map[string]api.Operation{
				"read": api.OpRead, "write": api.OpWrite, "create": api.OpCreate, "delete": api.OpDelete}[op]}
		if entry[0] == '!' {
			a.Permission = api.Deny
		}
		acls = append(acls, a)
	}
	s.must(errors.Join(s.Broker(1).CreateACLs(s.t.Context(), acls)...))
}

type channelTask = func(*amqp091.Channel) error

func errorOnly[T any](_ T, err error) error { return err }

func publishTask(exchange, key string, headers amqp091.Table) channelTask {
	return func(ch *amqp091.Channel) error {
		closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
		confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp091.Publishing{Headers: headers})
		if err == nil && !confirm.Wait() {
			return <-closed
		}
		return err
	}
}

func declareTask(name string, arguments amqp091.Table) channelTask {
	return func(ch *amqp091.Channel) error {
		return errorOnly(ch.QueueDeclare(name, name == "orders", false, false, false, arguments))
	}
}

func (s *securedBroker) wantDenied(what string, task channelTask) {
	s.t.Helper()
	err := s.onChannel(false, task)
	if e, ok := errors.AsType[*amqp091.Error](err); !ok || e.Code != amqp091.AccessRefused {
		s.t.Errorf("%s: %v", what, err)
	}
}

func TestMessagingACLs(t *testing.T) {
	t.Parallel()
	s := startSecuredBroker(t, withManagement)
	const dlx, key = "x-dead-letter-exchange", "x-dead-letter-routing-key"
	for _, c := range []struct {
		needs string // each entry is necessary, and together they are sufficient
		task  channelTask
	}{
		{"create:q", declareTask("q", nil)},
		{"create:amq.gen-", declareTask("", nil)},
		{"create:orders delete:orders", declareTask("orders", amqp091.Table{"x-max-length": 5})}, // exists as a topic
		{"create:a read:a write:x", declareTask("a", amqp091.Table{dlx: "x"})},
		{"create:b read:b write:q", declareTask("b", amqp091.Table{dlx: "", key: "q"})},
		{"create:c read:c write:*", declareTask("c", amqp091.Table{dlx: ""})},
		{"create:x read:x write:y", func(ch *amqp091.Channel) error {
			return ch.ExchangeDeclare("x", "direct", true, false, false, false, amqp091.Table{"alternate-exchange": "y"})
		}},
		{"read:x write:q", func(ch *amqp091.Channel) error { return ch.QueueBind("q", "", "x", false, nil) }},
		{"read:x write:amq.topic", func(ch *amqp091.Channel) error {
			return ch.ExchangeBind("amq.topic", "", "x", false, nil)
		}},
		{"write:x", publishTask("x", "", nil)},
		{"write:q write:a write:b", publishTask("", "q", amqp091.Table{"CC": []any{"a"}, "BCC": []any{"b"}})},
		{"read:q", func(ch *amqp091.Channel) error { _, _, err := ch.Get("q", true); return err }},
		{"read:q", func(ch *amqp091.Channel) error { return errorOnly(ch.Consume("q", "", true, false, false, false, nil)) }},
		{"read:q", func(ch *amqp091.Channel) error { return errorOnly(ch.QueuePurge("q", false)) }},
		{"delete:q", func(ch *amqp091.Channel) error { return errorOnly(ch.QueueDelete("q", false, false, false)) }},
		{"delete:x", func(ch *amqp091.Channel) error { return ch.ExchangeDelete("x", false, false) }},
	} {
		needs := strings.Fields(c.needs)
		for i := range needs {
			s.allowOnly(slices.Concat(needs[:i], needs[i+1:], []string{"read:unrelated"})...) // a connection needs an ACL
			s.wantDenied(c.needs+" without "+needs[i], c.task)
		}
		s.allowOnly(needs...)
		if err := s.onChannel(false, c.task); err != nil {
			t.Errorf("%s: %v", c.needs, err)
		}
	}
	s.allowOnly("create:d", "read:d", "write:*", "!write:orders")
	s.wantDenied("dead letters that could reach a denied queue", declareTask("d", amqp091.Table{dlx: ""}))
	testReplyQueuesNeedNoACL(s)
	testRevokedConsumer(s)
}

// awaitValue receives from a client's channel.
func awaitValue[T any](s *securedBroker, what string, from <-chan T) (v T) {
	s.t.Helper()
	s.Eventually(what, func() error {
		select {
		case v = <-from:
			return nil
		default:
			return errors.New("nothing yet")
		}
	})
	return v
}

func testReplyQueuesNeedNoACL(s *securedBroker) {
	s.allowOnly("read:unrelated") // a connection needs some ACL in the virtual host
	s.must(s.onChannel(false, func(ch *amqp091.Channel) error {
		q, err := ch.QueueDeclare("", false, true, true, false, nil)
		s.must(err)
		requests, err := ch.Consume(q.Name, "", true, false, false, false, nil)
		s.must(err)
		replies, err := ch.Consume("amq.rabbitmq.reply-to", "", true, false, false, false, nil)
		s.must(cmp.Or(err, ch.Publish("", q.Name, false, false, amqp091.Publishing{ReplyTo: "amq.rabbitmq.reply-to"})))
		to := awaitValue(s, "the request", requests).ReplyTo
		s.must(cmp.Or(s.onChannel(false, declareTask(to, nil)), s.onChannel(false, publishTask("", to, nil))))
		if got := awaitValue(s, "the reply", replies); got.RoutingKey != to {
			s.t.Errorf("the reply is %+v", got)
		}
		return nil
	}))
	s.must(s.onChannel(true, func(ch *amqp091.Channel) error {
		q, err := ch.QueueDeclare("", false, false, false, false, nil)
		s.wantDenied("somebody else's generated queue",
			func(ch *amqp091.Channel) error { return errorOnly(ch.QueuePurge(q.Name, false)) })
		return err
	}))
}

func testRevokedConsumer(s *securedBroker) {
	s.allowOnly("read:orders")
	s.must(s.onChannel(false, func(ch *amqp091.Channel) error {
		deliveries, err := ch.Consume("orders", "", true, false, false, false, nil)
		s.must(err)
		s.allowOnly()
		s.must(s.onChannel(true, publishTask("", "orders", nil)))
		if got := awaitValue(s, "the cancellation", deliveries); got.DeliveryTag != 0 {
			s.t.Error("a revoked consumer got a message")
		}
		s.Eventually("the message is back, and not marked as redelivered", func() error {
			return s.onChannel(true, func(ch *amqp091.Channel) error {
				if got, ok, err := ch.Get("orders", true); !ok || got.Redelivered {
					return fmt.Errorf("%+v, %v", got, err)
				}
				return nil
			})
		})
		return nil
	}))
}

func TestSecuredManagement(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "audit.log")
	s := startSecuredBroker(t, withManagement, func(cfg *broker.Config) { cfg.AuditLog = log })
	as := func(login string) management {
		return management{t, s.https(), "https://" + login + s.Broker(1).Addr("rabbitmq-http")}
	}
	admin, app, ada := as(""), as("shop-app:secret-1@"), as("ada:"+adaPassword+"@")
	admin.client = &http.Client{Transport: &http.Transport{TLSClientConfig: s.adminTLS, DisableKeepAlives: true}}
	for range 2 {
		admin.want("POST definitions", rabbitExport(t), 200, `"permission":1`, `"name":"guest"`)
	}
	admin.want("POST definitions",
		`{"users":[{"name":"broker-1","password":"x"},{"name":"bo","password":"x","tags":"management"}]}`, 200,
		"super user", `"user":1`)
	as("bo:x@").want("GET whoami", "", 200, `"bo"`, `["management"]`)
	for _, login := range []string{"", "guest:guest@", "broker-1:x@"} {
		as(login).want("GET overview", "", 401)
	}
	app.want("GET whoami", "", 200, `["monitoring"]`)
	admin.want("PUT users/shop-app", `{"password":"secret-1","tags":"management"}`, 204)
	app.want("POST exchanges/shop/events/publish", managementMessage, 200, `"routed":true`)
	app.want("GET queues?columns=name,messages", "", 200, `{"messages":1,"name":"orders"}`)
	app.want("GET definitions", "", 200, `"policies":[]`, "order.#", "!shop-app")
	ada.want("GET definitions", "", 200, "!shop")
	ada.want("GET aliveness-test/%2F", "", 401)
	s.allowOnly("read:unrelated")
	ada.want("GET aliveness-test/%2F", "", 200)
	for _, request := range []string{"PUT vhosts/x", "DELETE vhosts/shop", "PUT policies/shop/p", "POST definitions",
		"DELETE queues/shop/orders", "GET nodes"} {
		app.want(request, `{"pattern":"","definition":{"max-length":0}}`, 401)
	}
	testSecuredParameters(admin, ada)
	s.must(s.onChannel(false, func(ch *amqp091.Channel) error {
		closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
		as("bo:x@").want("GET channels", "", 200, "!ada")
		ada.want("GET channels", "", 200, `"user":"ada"`)
		app.want("GET connections", "", 200, "!ada")
		app.want("DELETE connections/username/ada", "", 204)
		admin.want("GET connections", "", 200, `"user":"ada"`)
		ada.want("DELETE connections/username/ada", "", 204)
		awaitValue(s, "the disconnection", closed)
		return nil
	}))
	s.grant(api.ResourceCluster)
	ada.want("PUT users/broker-1", `{"password":"x","tags":""}`, 401, "super user")
	s.Eventually("one audit event for each change", func() error {
		events, err := auditLog(log)
		n := map[string]int{}
		for _, e := range events {
			if e.Kind == audit.Change {
				n[e.Action]++
			}
		}
		if n["DeclareQueue"] != 2 || n["DeclareExchange"] != 2 || n["AlterBinding"] != 3 || n["CloseConnection"] != 1 {
			return fmt.Errorf("%v, %v", n, err)
		}
		return nil
	})
}
