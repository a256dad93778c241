package stomp

import (
	"cmp"
	"container/list"
	"math"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
)

// defaultPrefetch is ActiveMQ's limit on the unacknowledged messages of a subscription.
const defaultPrefetch = 1000

// subscription is the jms.Handler of one SUBSCRIBE.
type subscription struct {
	*jms.Consumer
	conn           *conn
	id             string
	cumulative     bool
	transformation string // empty, or a key of transformations

	// These are guarded by conn.mu.
	unacked  list.List // of *unacked, in the order of delivery
	enlisted int       // those that are in transactions
	closed   bool
}

// subscriptionID allows for version 1.0, in which the ID is optional.
func subscriptionID(f *frame) string { return f.first("id", "destination") }

// durableName returns the name of a durable subscription, or nothing. RabbitMQ's names are not scoped by a client ID.
func durableName(f *frame) (name string, global bool) {
	// Old releases of ActiveMQ documented the second spelling.
	name = f.first("activemq.subscriptionName", "activemq.subcriptionName", "durable-subscription-name")
	if name == "" && f.flag("durable", "persistent") {
		return f.first("x-queue-name", "id"), true
	}
	return name, false
}

func (c *conn) subscribe(f *frame) error {
	s := &subscription{conn: c, id: subscriptionID(f), cumulative: f.headers["ack"] == "client"}
	switch {
	case len(s.id) > idMax || f.headers["id"] == "" && c.version != v10:
		return invalidf("SUBSCRIBE needs the header id, with at most %d bytes", idMax)
	case c.subscriptions[s.id] != nil:
		return invalidf("the subscription %q exists already", s.id)
	}
	if _, known := transformations[f.headers[transformationHeader]]; known {
		s.transformation = strings.Clone(f.headers[transformationHeader])
	}
	request, err := toSubscription(f)
	if err != nil {
		return err
	}
	if request.Destination, err = c.resolve(f.headers["destination"]); err != nil {
		return err
	}
	if request.Destination.Kind == jms.Queue && f.headers["activemq.subscriptionName"] != "" {
		return invalidf("a queue cannot have a durable subscription")
	}
	if s.Consumer, err = c.Subscribe(request, s); err == nil {
		c.subscriptions[s.id] = s
	}
	return err
}

func toSubscription(f *frame) (jms.Subscription, error) {
	s := jms.Subscription{
		NoLocal: f.flag("activemq.noLocal", "no-local"), Browse: f.flag("browser"),
		Exclusive: f.flag("activemq.exclusive"), Prefetch: defaultPrefetch, Options: queueOptions(f),
	}
	if text := selector.Trim(f.headers["selector"]); text != "" {
		s.Selector = selector.ConvertStrings + strings.TrimPrefix(text, selector.ConvertStrings)
	}
	s.Name, s.Global = durableName(f)
	s.Durable, s.Shared = s.Name != "", s.Global
	s.AutoAck = f.headers["ack"] != "client" && f.headers["ack"] != "client-individual"
	var err error
	s.Stream, err = streamOptions(f)
	err = cmp.Or(err, number(f, &s.Prefetch, 0, math.MaxInt32, "activemq.prefetchSize", "prefetch-count"),
		number(f, &s.Priority, math.MinInt32, math.MaxInt32, "activemq.priority", "x-priority"))
	return s, err
}

// unsubscribe also deletes a durable subscription if the frame names it.
func (c *conn) unsubscribe(f *frame) error {
	s := c.subscriptionOf(f)
	name, global := durableName(f)
	if s == nil && name == "" {
		return invalidf("there is no subscription %.80q", subscriptionID(f))
	}
	if s != nil {
		delete(c.subscriptions, s.id)
		err := s.Close()
		if s.requeue(); err != nil || name == "" || !s.Durable {
			return err
		}
	}
	return c.Unsubscribe(name, global)
}

func (c *conn) subscriptionOf(f *frame) *subscription {
	if s := c.subscriptions[subscriptionID(f)]; s != nil || f.headers["id"] != "" {
		return s
	}
	for _, s := range c.subscriptions {
		if c.format(s.Destination) == f.headers["destination"] {
			return s
		}
	}
	return nil
}

// Deliver implements jms.Handler.
func (s *subscription) Deliver(d *jms.Delivery) {
	c, id := s.conn, d.Message.ID
	e := c.version.begin(make([]byte, 0, 512), "MESSAGE").header("subscription", s.id)
	switch {
	case s.AutoAck:
	case c.version == v12:
		e.header("ack", s.track(d))
	default:
		id = s.track(d)
	}
	c.writeMessage(e.header("message-id", id), d, s.transformation)
}

// Ended implements jms.Handler.
func (s *subscription) Ended(err error) {
	c := s.conn
	if err != nil {
		c.Abort(err)
		return
	}
	c.Write(c.version.begin(nil, "MESSAGE").header("subscription", s.id).header("destination", c.format(s.Destination)).
		header("message-id", "0").header("browser", "end").end(""))
}
