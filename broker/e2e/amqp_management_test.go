package e2e

import (
	"cmp"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

func withManagement(cfg *broker.Config) {
	if err := cmp.Or(cfg.SetOption("amqp-addr", "127.0.0.1:0"),
		cfg.SetOption("rabbitmq-http-addr", "127.0.0.1:0")); err != nil {
		panic(err)
	}
}

func rabbitExport(t *testing.T) string {
	text, err := os.ReadFile("../internal/mq/mqadmin/testdata/rabbitmq-4.2.json")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const managementMessage = `{"routing_key":"order.x","payload":"/w==","payload_encoding":"base64",
	"properties":{"delivery_mode":2,"headers":{"n":9007199254740993}}}`

type management struct {
	t      *testing.T
	client *http.Client
	base   string
}

// want sends "METHOD PATH [HEADER VALUE]". The response must have the status, and the words without "!" in front.
func (m management) want(request, body string, status int, words ...string) string {
	m.t.Helper()
	parts := strings.Fields(request)
	req, err := http.NewRequestWithContext(m.t.Context(), parts[0], m.base+"/api/"+parts[1], strings.NewReader(body))
	if err != nil {
		m.t.Fatal(err)
	}
	if req.Close = true; len(parts) > 2 {
		req.Header.Set(parts[2], parts[3])
		req.Host = req.Header.Get("Host")
	}
	resp, err := m.client.Do(req)
	if err != nil {
		m.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	ok := err == nil && resp.StatusCode == status
	for _, word := range words {
		word, absent := strings.CutPrefix(word, "!")
		ok = ok && strings.Contains(string(text), word) != absent
	}
	if !ok {
		m.t.Errorf("%s: got %d %s, want %d with %q", request, resp.StatusCode, text, status, words)
	}
	return string(text)
}

func TestManagementAPI(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 3, Tune: func(cfg *broker.Config) {
		withManagement(cfg)
		cfg.MetricsAddr = "127.0.0.1:0"
	}})
	m := management{t, http.DefaultClient, "http://guest:guest@" + c.Broker(1).Addr("rabbitmq-http")}
	m.want("GET overview", "", 200, `"queues":0`, `"protocol":"amqp"`)
	m.want("GET overview Host foreign.example", "", 421)
	m.want("PUT vhosts/x Sec-Fetch-Site cross-site", "", 403)
	m.want("GET nodes/flotilla@broker-2", "", 200, `"running":true`)
	m.want("GET health/checks/port-listener/1", "", 503)
	for _, check := range []string{"alarms", "local-alarms", "virtual-hosts", "protocol-listener/amqp091"} {
		m.want("GET health/checks/"+check, "", 200)
	}
	testDefinitions(m)
	testManagedMessages(m)
	testDelayedMessages(m)
	testManagedObjects(m)
	testManagedClients(m, c)
	testParameterDefinitions(m)
	testChannels(m, c)
}

func testDefinitions(m management) {
	m.want("POST definitions", `{"vhosts":[{"name":"shop"}],"queues":[{}]}`, 400, "entry 1 of queues")
	m.want("POST definitions?dry_run=true", rabbitExport(m.t), 200, `"binding":3`)
	m.want("GET vhosts/shop", "", 404)
	m.want("POST definitions", rabbitExport(m.t), 200, `"binding":3`, `"queue":2`)
	m.want("POST definitions", m.want("GET definitions", "", 200), 204)

	shop := m.want("GET definitions/shop", "", 200)
	m.want("DELETE vhosts/%2F", "", 401)
	m.want("DELETE vhosts/shop", "", 204)
	m.want("POST definitions", shop, 204)
	m.want("GET definitions/shop", "", 200, shop)

	m.want("POST definitions/shop", `{"extra":[{}],
		"parameters":[{"component":"shovel","name":"move","value":{"src-uri":"amqp://a:hunter2@b"}}],
		"policies":[{"name":"f","pattern":"^f","definition":{"federation-upstream":"a","max-length":5}}],
		"queues":[{"name":"orders"},{"name":"s","type":"stream","arguments":{"x-expires":1}}],
		"bindings":[{"source":"events","destination":"s","destination_type":"queue"}]}`,
		200, "extra", "shovel", "!hunter2", "federation-upstream", "inequivalent", "type stream", "there is no queue")
	m.want("GET policies/shop/f", "", 200, `{"max-length":5}`)
}

func testManagedMessages(m management) {
	const publish, get = "POST exchanges/shop/events/publish", "POST queues/shop/orders/get"
	for range 3 {
		m.want(publish, managementMessage, 200, "true")
	}
	m.want("POST exchanges/shop/amq.default/publish", managementMessage, 200, "false")
	m.want(publish, strings.Replace(managementMessage, ":2", ":258", 1), 400, "delivery_mode")
	for range 2 {
		m.want(get, `{"count":"9","ackmode":"ack_requeue_true","encoding":"auto"}`, 200, `"payload":"/w=="`,
			`"n":9007199254740993`, `"message_count":2`, `!"redelivered":true`)
	}
	m.want(get, `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`, 200, `"exchange":"events"`)
	m.want("DELETE queues/shop/orders?if-empty=true", "", 400)
	m.want("GET queues/shop/orders", "", 200, `"messages":2`, `"effective_policy_definition":{"max-length":1000}`)
	m.want("GET queues?page=1&page_size=1&sort=messages&sort_reverse=true&columns=name,arguments.x-queue-type", "", 200,
		`"items":[{"arguments":{"x-queue-type":"quorum"},"name":"orders"}]`, `"page_count":2`)
	m.want("GET queues?page=1&name=^CAF&use_regex=true", "", 200, `"filtered_count":1`)
	m.want("GET queues?page=9223372036854775807", "", 400)
	m.want("DELETE queues/shop/orders/contents", "", 204)
	m.want("GET queues/shop/orders", "", 200, `"messages":0`)
}

func testDelayedMessages(m management) {
	m.want("PUT exchanges/shop/later", `{"type":"x-delayed-message","arguments":{"x-delayed-type":"fanout"}}`, 201)
	for _, durable := range []string{"true", "false"} {
		m.want("PUT queues/shop/waiting", `{"durable":`+durable+`}`, 201)
		m.want("POST bindings/shop/e/later/q/waiting", "{}", 201)
		m.want("POST exchanges/shop/later/publish", strings.Replace(managementMessage, `"n":`, `"x-delay":3600000,"n":`, 1),
			200, "true")
		const held = "queues/shop/amq.delayed-messages"
		m.want("GET "+held, "", 200, `"messages":1`, `"messages_delayed":1`, `"messages_ready":0`)
		m.want("DELETE "+held+"?if-empty=true", "", 400, "not empty")
		m.want("DELETE "+held, "", 204)
		m.want("DELETE queues/shop/waiting?if-empty=true", "", 204)
	}
	m.want("DELETE exchanges/shop/later", "", 204)
}

func testManagedObjects(m management) {
	const body = `{"type":"topic","pattern":"x","definition":{"max-length":1}}`
	for _, path := range []string{"vhosts/a%2Fb", "queues/%2F/..", "exchanges/%2f/a+b%20c", "policies/%2F/p"} {
		m.want("PUT "+path, "{", 400)
		m.want("PUT "+path, body, 201)
		m.want("PUT "+path, body, 204)
		m.want("DELETE "+path, "", 204)
		m.want("DELETE "+path, "", 404)
	}
	const between = "bindings/shop/e/events/q/orders"
	m.want("POST "+between, `{"routing_key":"order.#","arguments":{"a":1}}`, 201)
	m.want("DELETE "+between+"/order.%2523", "", 204)
	m.want("GET queues/shop/orders/bindings", "", 200, `"order.%23~`, `!"order.%23"`, `"source":""`)
	m.want("GET exchanges/shop/dlx/bindings/destination", "", 200, `"a+b%7E_%2F%C3%A9%2A"`) // as RabbitMQ writes it
}

func testManagedClients(m management, c *brokertest.Cluster) {
	const name, escaped = "<i>x", "&lt;i&gt;x"
	t := m.t
	conn, err := amqp091.DialConfig("amqp://guest:guest@"+c.Broker(2).Addr("amqp"),
		amqp091.Config{Properties: amqp091.Table{"connection_name": name + "\xff"}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = cmp.Or(declareTask(name, nil)(ch), ch.ExchangeDeclare(name, "fanout", false, false, false, false, nil),
			ch.QueueBind(name, name, name, false, nil), errorOnly(ch.Consume(name, "tag", false, false, false, false, nil)))
	}
	if err != nil {
		t.Fatal(err)
	}
	m.want("GET consumers/%2F", "", 200, `"consumer_tag":"tag"`, `"user":"guest"`)
	console := browse(c, 1, nil)
	for _, list := range []string{"queues", "exchanges", "bindings", "connections", "consumers"} {
		if _, page := console.ask("GET", "/routing?show="+list, nil); !strings.Contains(page, escaped) ||
			strings.Contains(page, name) {
			t.Errorf("the console's %s: %s", list, page)
		}
	}
	_, metrics := console.ask("GET", "/metrics", nil)
	for _, want := range []string{`"delivered",listener="rabbitmq-http"} 7`, `"published",listener="rabbitmq-http"} 6`} {
		if !strings.Contains(metrics, "flotilla_routed_messages_total{direction="+want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
	admin := newClient(t, c).Admin()
	connections, err1 := admin.ListConnections(t.Context(), "")
	consumers, err2 := admin.ListConsumers(t.Context(), "/")
	if len(connections) != 1 || len(consumers) != 1 || consumers[0].Connection != connections[0].Name {
		t.Fatal(connections, err1, consumers, err2)
	}
	closed := conn.NotifyClose(make(chan *amqp091.Error, 1))
	m.want("DELETE connections/"+url.PathEscape(connections[0].Name)+" X-Reason maintenance", "", 204)
	if t.Failed() {
		return
	}
	if e := <-closed; e.Code != amqp091.ConnectionForced || !strings.Contains(e.Reason, "maintenance") {
		t.Error(e)
	}
}
