package matrix

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

// crossingTopic is a plain topic with three partitions.
const crossingTopic = "crossings"

// field is something that a message has besides its body. Its value is the name of its text header.
type field string

const (
	key           field = "x-record-key"
	contentType   field = "content-type"
	correlationID field = "flotilla-correlation-id"
	replyTo       field = "flotilla-reply-to"
	messageID     field = "flotilla-message-id"
	messageType   field = "flotilla-type"
	routingKey    field = "flotilla-routing-key"
	expiry        field = "flotilla-expires"
	traceContext  field = "traceparent"
	appHeader     field = "colour"
)

// fields has the manual's name of each field.
var fields = []struct {
	field
	name string
}{
	{key, "key"}, {appHeader, "headers"}, {contentType, "content type"}, {correlationID, "correlation ID"},
	{replyTo, "reply address"}, {messageID, "message ID"}, {messageType, "type"}, {routingKey, "routing key"},
	{expiry, "expiry"}, {traceContext, "trace context"},
}

// message is what a client sends or gets, in no protocol's terms.
type message struct {
	body   string
	fields map[field]string
}

// headers returns the text headers of all fields but some.
func (m message) headers(except ...field) map[string]string {
	headers := map[string]string{}
	for f, value := range m.fields {
		if !slices.Contains(except, f) {
			headers[string(f)] = value
		}
	}
	return headers
}

func (m message) expires() time.Time {
	ms, _ := strconv.ParseInt(m.fields[expiry], 10, 64)
	return time.UnixMilli(ms)
}

func unixMs(t time.Time) string { return strconv.FormatInt(t.UnixMilli(), 10) }

// received builds a message from a protocol's own fields, and from text headers for the others.
func received(body string, headers map[string]string, own map[field]string) message {
	m := message{body, map[field]string{}}
	for name, value := range headers {
		m.fields[field(name)] = value
	}
	maps.Copy(m.fields, own)
	return m
}

type (
	// writeFunc returns when the broker has acknowledged a message.
	writeFunc func(message) error
	// readFunc waits for messages. It may return none.
	readFunc func() ([]message, error)
)

// side is one protocol in the crossings. Its texts are for the manual.
type side struct {
	protocol      string
	writes, reads string
	// subscription is the queue that one command has to create before the protocol can read, or empty.
	subscription string
	// cannotSet and cannotGet list the fields for which the protocol has no place.
	cannotSet, cannotGet []field
	textOnly             bool // it cannot send a binary body
	writer               func(*session) (writeFunc, error)
	// reader gets at least the messages that are written after it has returned.
	reader func(*session) (readFunc, error)
}

// messages returns what a protocol writes: one message for each partition, of which the last has a binary body.
func (w *side) messages() (list []message) {
	for i, k := range keysOfPartitions() {
		id := fmt.Sprint(strings.NewReplacer(" ", "", "/", "", ".", "").Replace(w.protocol), "-", i)
		m := message{body: id + ": Grüße", fields: map[field]string{
			key: k, appHeader: "blue " + id, contentType: "application/vnd." + strings.ToLower(id), correlationID: "c-" + id,
			replyTo: "replies-" + id, messageID: "ID:" + id, messageType: "t-" + id, routingKey: "order." + id,
			expiry:       unixMs(time.Now().Add(time.Hour)),
			traceContext: fmt.Sprintf("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b%d-01", i),
		}}
		if i == 2 && !w.textOnly {
			m.body = id + ": \xff\xfe\x01"
		}
		for _, f := range w.cannotSet {
			delete(m.fields, f)
		}
		list = append(list, m)
	}
	return list
}

func keysOfPartitions() []string {
	keys := make([]string, 3)
	for i := 0; slices.Contains(keys, ""); i++ {
		k := fmt.Sprint("key-", i)
		keys[client.ByKey().Partition(&client.Record{Topic: crossingTopic, Key: []byte(k)}, 3)] = k
	}
	return keys
}

func (m message) id() string {
	id, _, _ := strings.Cut(m.body, ":")
	return id
}

// check compares what a reader got with what was sent.
func (r *side) check(sent, got message) (err error) {
	err = expect("body", strconv.Quote(got.body), strconv.Quote(sent.body))
	for f, want := range sent.fields {
		// Some protocols carry the time that is left, in seconds.
		nearly := f == expiry && sent.expires().Sub(got.expires()).Abs() < patience
		if !nearly && !slices.Contains(r.cannotGet, f) {
			err = errors.Join(err, expect(string(f), got.fields[f], want))
		}
	}
	return err
}

// TestCrossings writes with each protocol and reads with each, as an ordinary user of a secured cluster.
func TestCrossings(t *testing.T) {
	t.Parallel()
	st := newSite(t)
	c := st.start(*brokerBinary)
	c.configure()
	e := endpoint{cluster: c, login: c.addUser(st.newLogin("app", "app"))}
	c.await(func(ctx context.Context) error {
		_, err := c.admin.CreateTopic(ctx, client.TopicSpec{Name: crossingTopic, Partitions: 3})
		return unless("already exists", err)
	})
	awaitUser(e)
	ctx, cancel := context.WithTimeout(t.Context(), *giveUpAfter)
	defer cancel()
	must(t, e.with(ctx, func(s *session) error {
		readers := openReaders(t, s)
		s.broker = 1
		sent := writeAll(t, s)
		for i, r := range sides {
			got, err := readAll(readers[i], len(sent))
			t.Run("read with "+strings.ReplaceAll(r.protocol, "/", ""), func(t *testing.T) {
				must(t, err)
				for _, m := range sent {
					if err := r.check(m, got[m.id()]); err != nil {
						t.Errorf("%s: %v", m.id(), err)
					}
				}
			})
		}
		return nil
	}))
}

func openReaders(t *testing.T, s *session) []readFunc {
	admin, err := s.grpc()
	must(t, err)
	readers := make([]readFunc, len(sides))
	for i, r := range sides {
		if r.subscription != "" {
			must(t, admin.Subscription(crossingTopic, r.subscription).CreateAsQueue(s.ctx, client.SubscriptionQueueSpec{}))
		}
		if readers[i], err = r.reader(s); err != nil {
			t.Fatalf("opening a reader with %s: %v", r.protocol, err)
		}
	}
	return readers
}

func writeAll(t *testing.T, s *session) (sent []message) {
	for _, w := range sides {
		if w.writer == nil {
			continue
		}
		write, err := w.writer(s)
		for _, m := range w.messages() {
			if err == nil {
				err = write(m)
			}
			sent = append(sent, m)
		}
		if err != nil {
			t.Fatalf("writing with %s: %v", w.protocol, err)
		}
	}
	return sent
}

// readAll returns a number of messages by their IDs.
func readAll(read readFunc, total int) (map[string]message, error) {
	got := map[string]message{}
	for len(got) < total {
		list, err := read()
		if err != nil {
			return nil, fmt.Errorf("after %d of %d messages: %w", len(got), total, err)
		}
		for _, m := range list {
			got[m.id()] = m
		}
	}
	return got, nil
}

// awaitUser waits until each broker that the test uses knows the user, its ACLs and the topic.
func awaitUser(e endpoint) {
	e.cluster.awaitMetadata()
	for e.broker = range replicas {
		must(e.cluster.t, e.eventually(e.cluster.context(), func(s *session) error {
			return s.rest("http", "/v1").call(s.ctx, "GET /topics/"+crossingTopic+"/records", "", nil)
		}))
	}
}
