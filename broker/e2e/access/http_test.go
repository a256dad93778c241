package access

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

var httpWays = ways{listener: "http", in: []path{
	{name: "produce", kinds: aLog, open: posted("/v1/topics/%s/records")},
	{name: "append to a key", kinds: anIndexedLog, open: func(t *trial) func() {
		c := t.https("http")
		c.header.Set("If-None-Match", "*")
		return func() {
			target := fmt.Sprintf("/v1/topics/%s/keys/%d/records", t.name, t.moves)
			t.note(errorOf(c.do("POST", target, fmt.Sprintf(`{"value":%q}`, t.body))))
		}
	}},
	{name: "send", kinds: aQueue, open: posted("/v1/queues/%s/messages")},
	{name: "Confluent's v3", kinds: aLog, open: func(t *trial) func() {
		c := t.https("http")
		clusters, err := c.do("GET", "/v3/clusters", "")
		must(t.T, err)
		target := "/v3/clusters/" + t.field(clusters, "cluster_id") + "/topics/" + t.name + "/records"
		return func() {
			reply, err := c.do("POST", target, fmt.Sprintf(`{"value":{"type":"STRING","data":%q}}`, t.body))
			if !strings.Contains(reply, `"error_code":200`) {
				t.note(errors.Join(err, errors.New(reply)))
			}
		}
	}},
}, out: []path{
	{name: "read", kinds: aLog, open: requested("GET", "/v1/topics/%s/records?partition=0&offset=0")},
	{name: "latest of a key", kinds: anIndexedLog, open: requested("GET", "/v1/topics/%s/keys/"+recordKey)},
	{name: "history of a key", kinds: anIndexedLog, open: requested("GET", "/v1/topics/%s/keys/"+recordKey+"/records")},
	{name: "receive", kinds: aQueue, open: requested("POST", "/v1/queues/%s/receive?wait_ms=20000")},
	{name: "server-sent events", kinds: aLog, open: func(t *trial) func() {
		return t.follow(t.https("http").open("GET", "/v1/topics/"+t.name+"/events?partition=0&offset=0", ""))
	}},
}}

var consoleWays = ways{listener: "console", in: []path{
	{name: "produce", kinds: aLog, open: func(t *trial) func() {
		return func() { t.submit("/produce", url.Values{"topic": {t.name}, "value": {t.body}}) }
	}},
	{name: "test message to a queue", kinds: aQueue, open: func(t *trial) func() {
		return func() { t.submit("/do", url.Values{"action": {"publish-queue"}, "queue": {t.name}, "value": {t.body}}) }
	}},
	{name: "test message to an exchange", kinds: anyAMQP, open: func(t *trial) func() {
		return func() {
			t.submit("/do", url.Values{"action": {"publish-exchange"}, "exchange": {t.exchange}, "routing-key": {t.key},
				"value": {t.body}})
		}
	}},
	{name: "test message to an MQTT topic", kinds: anMQTTTopic, open: func(t *trial) func() {
		return func() { t.submit("/do", url.Values{"action": {"publish-mqtt"}, "topic": {t.key}, "value": {t.body}}) }
	}},
	{name: "redrive", kinds: aQueue, open: func(t *trial) func() {
		t.createTopic(t.own, queueSettings)
		must(t.T, errorOf(t.broker.AlterTopic(t.ctx,
			api.AlterTopicRequest{Name: t.name, Set: map[string]string{"queue.dead.letter.topic": t.own}})))
		return func() {
			t.addDeadLetter()
			t.submit("/do", url.Values{"action": {"redrive"}, "queue": {t.own}})
		}
	}},
}, out: []path{
	{name: "records", kinds: aLog, open: func(t *trial) func() {
		return func() { t.receive(t.freshPage("/records?topic=" + t.name)) }
	}},
	{name: "download", kinds: aLog, open: func(t *trial) func() {
		return func() { t.receive(t.freshPage("/export?topic=" + t.name)) }
	}},
	{name: "queue", kinds: aQueue, open: func(t *trial) func() {
		return func() {
			page, err := t.freshPage("/queue?name=" + t.name)
			must(t.T, err)
			t.receive(page, errWithheld)
		}
	}},
	{name: "retained messages", kinds: anMQTTTopic, open: func(t *trial) func() {
		return func() {
			must(t.T, t.rootMQTT().publish(t.key, t.body, true))
			page, err := t.freshPage("/mqtt/retained?filter=" + url.QueryEscape(t.name+"/#"))
			must(t.T, err)
			t.receive(page, errWithheld)
		}
	}},
}}

// httpClient sends the user's requests to one listener.
type httpClient struct {
	t        *trial
	listener string
	site     string
	header   http.Header
	client   http.Client
}

func (t *trial) https(listener string) *httpClient {
	transport := &http.Transport{TLSClientConfig: t.certificate}
	t.Cleanup(transport.CloseIdleConnections)
	scheme := "https://"
	if t.certificate == nil {
		scheme = "http://"
	}
	return &httpClient{t, listener, scheme + t.broker.Addr(listener), http.Header{}, http.Client{Transport: transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
}

// open returns the body of a response. A status of 400 or more is an error, with the body as its text.
func (c *httpClient) open(method, target, body string) (io.Reader, error) {
	req, err := http.NewRequestWithContext(c.t.ctx, method, c.site+target, strings.NewReader(body))
	must(c.t.T, err)
	req.Header = c.header.Clone()
	if c.t.sendsPassword(c.t.certificate) {
		c.authorize(req, body)
	}
	resp, err := c.client.Do(req)
	must(c.t.T, err)
	c.t.Cleanup(func() { _ = resp.Body.Close() })
	if resp.StatusCode < http.StatusBadRequest {
		return resp.Body, nil
	}
	text, _ := io.ReadAll(resp.Body) // the status is an error already
	return nil, fmt.Errorf("%s: %s", resp.Status, text)
}

func (c *httpClient) do(method, target, body string) (string, error) {
	r, err := c.open(method, target, body)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(r)
	return string(text), err
}

// field returns the first string or number that a JSON text has for a key.
func (t *trial) field(text, key string) string {
	match := regexp.MustCompile(`"` + key + `":"?([^",}]*)`).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("there is no %s in %s", key, text)
	}
	return match[1]
}

// follow returns a function that reads a streamed response up to the message, or to its end.
func (t *trial) follow(stream io.Reader, err error) (move func()) {
	t.note(err)
	return func() {
		text, chunk := "", make([]byte, 4096)
		t.receiveEventually(func() (any, error) {
			n, err := stream.Read(chunk)
			text += string(chunk[:n])
			if err != nil {
				err = fmt.Errorf("%w after %q", err, text)
			}
			return text, err
		})
	}
}

func posted(target string) func(*trial) func() {
	return func(t *trial) func() {
		c := t.https("http")
		return func() {
			t.note(errorOf(c.do("POST", fmt.Sprintf(target, t.name), fmt.Sprintf(`{"value":%q}`, t.body))))
		}
	}
}

func requested(method, target string) func(*trial) func() {
	return func(t *trial) func() {
		c := t.https("http")
		return func() { t.receive(c.do(method, fmt.Sprintf(target, t.name), "")) }
	}
}

// freshPage uses a new address for each move, because the console repeats a user's page for almost a second.
func (t *trial) freshPage(target string) (string, error) {
	return t.https("console").do("GET", fmt.Sprint(target, "&move=", t.moves), "")
}

func (t *trial) submit(target string, form url.Values) {
	c := t.https("console")
	c.header.Set("Content-Type", "application/x-www-form-urlencoded")
	t.note(errorOf(c.do("POST", target, form.Encode())))
}
