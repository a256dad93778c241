package dispatch_test

import (
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// operations maps each *broker.Broker to its mq.Operations.
var operations sync.Map

func start(t testing.TB, brokers int) *brokertest.Cluster {
	return brokertest.Start(t, brokertest.Options{Brokers: brokers, Tune: func(cfg *broker.Config) {
		cfg.Memory.LimitBytes = 256 << 20
		cfg.AutoBalanceLeaders = false // a change of leader may repeat a dead letter
		cfg.Seams.Messaging = func(b *broker.Broker, ops mq.Operations) { operations.Store(b, ops) }
	}})
}

// conn is a client connection to one broker of a real cluster.
type conn struct {
	mq.Connection
	t testing.TB
	c *brokertest.Cluster
	b mq.Operations
}

func named(queue string) mq.Name { return mq.Name{VHost: mq.DefaultVHost, Name: queue} }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func next[T any](t testing.TB, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(40 * time.Second):
		t.Fatalf("no %T arrived", v)
	}
	return v
}

func connect(t testing.TB, c *brokertest.Cluster, id api.BrokerID) *conn {
	t.Helper()
	found, _ := operations.Load(c.Broker(id))
	b := found.(mq.Operations)
	opened, err := b.OpenConnection(t.Context(), mq.ConnectionRequest{
		VHost: mq.DefaultVHost, Describe: func() mq.ConnectionInfo { return mq.ConnectionInfo{} },
		Disconnect: func(string) {},
	})
	must(t, err)
	return &conn{opened, t, c, b}
}

func (c *conn) declare(def mq.QueueDefinition) {
	c.t.Helper()
	_, err := c.b.DeclareQueue(c.t.Context(), mq.DeclareQueue{QueueDefinition: def, Owner: c.Owner()})
	must(c.t, err)
}

func (c *conn) status(queue mq.Name) (mq.QueueStatus, error) {
	return c.b.DeclareQueue(c.t.Context(), mq.DeclareQueue{
		QueueDefinition: mq.QueueDefinition{Name: queue}, Passive: true, Owner: c.Owner(),
	})
}

func (c *conn) wantCounts(queue mq.Name, ready, locked int64, consumers int) {
	c.t.Helper()
	s, err := c.status(queue)
	if err != nil || s.Down || s.Ready != ready || s.Unacknowledged != locked || s.ConsumerCount != consumers {
		c.t.Fatalf("status %+v, %v; want %d ready, %d locked, %d consumers", s, err, ready, locked, consumers)
	}
}

// awaitDeleted does not count as a use of the queue.
func (c *conn) awaitDeleted(queue mq.Name) {
	c.t.Helper()
	c.c.Eventually(queue.Name+" is deleted", func() error {
		all, err := c.b.DescribeTopology(c.t.Context(), mq.Scope{})
		if slices.ContainsFunc(all.Queues, func(q mq.Queue) bool { return q.Name == queue }) {
			return errors.New("it exists")
		}
		return err
	})
}

type confirms chan error

func (c confirms) Stored(_ uint64, err error) { c <- err }
func (c confirms) Blocked(string)             {}

// publish sends the messages with the IDs from first to last, and waits for their confirms.
func (c *conn) publish(queue mq.Name, first, last int, body ...byte) {
	c.t.Helper()
	stored := make(confirms, last-first+1)
	for id := first; id <= last; id++ {
		m := &mq.Message{RoutingKey: queue.Name, Body: body, Properties: mq.Properties{MessageID: strconv.Itoa(id)}}
		_, err := c.b.Publish(c.t.Context(), mq.Publish{VHost: queue.VHost, Message: m, Publisher: stored})
		must(c.t, err)
	}
	for range cap(stored) {
		must(c.t, next(c.t, stored))
	}
}

// reader is a consumer. It reports a message as written only when the test takes it.
type reader struct {
	mq.Consumer
	t         testing.TB
	inbox     chan mq.Delivery
	cancelled chan string
}

func (r *reader) Cancelled(reason string) { r.cancelled <- reason }

func (r *reader) Deliver(_ mq.Consumer, deliveries []mq.Delivery) {
	for _, d := range deliveries {
		r.inbox <- d
	}
}

func (c *conn) tryConsume(queue mq.Name, info mq.ConsumerInfo) (r *reader, err error) {
	r = &reader{t: c.t, inbox: make(chan mq.Delivery, 1024), cancelled: make(chan string, 1)}
	info.Owner = c.Owner()
	r.Consumer, err = c.b.Consume(c.t.Context(), mq.Consume{Queue: queue, ConsumerInfo: info, Receiver: r})
	return r, err
}

func (c *conn) consume(queue mq.Name, info mq.ConsumerInfo) *reader {
	c.t.Helper()
	r, err := c.tryConsume(queue, info)
	must(c.t, err)
	return r
}

func (c *conn) wantRefusal(queue mq.Name, info mq.ConsumerInfo, want mq.Refusal) {
	c.t.Helper()
	if _, err := c.tryConsume(queue, info); mq.RefusalOf(err) != want {
		c.t.Fatalf("Consume: %v, want refusal %d", err, want)
	}
}

// expect takes the next messages. They must have the given IDs, and the delivery count unless that is 0.
func (r *reader) expect(count int, ids ...int) (tokens []mq.Token) {
	r.t.Helper()
	for _, id := range ids {
		d := next(r.t, r.inbox)
		if d.Message.MessageID != strconv.Itoa(id) || count > 0 && d.Count != count {
			r.t.Fatalf("got delivery %d of message %s, want %d of %d", d.Count, d.Message.MessageID, count, id)
		}
		r.Written(d.Size)
		tokens = append(tokens, d.Token)
	}
	return tokens
}
