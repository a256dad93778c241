package amqpstreams

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
)

const offset = "x-stream-offset"

// reader is a consumer with its own connection.
type reader struct {
	suite
	ch         *amqp.Channel
	deliveries <-chan amqp.Delivery
}

func (s suite) tryConsume(stream string, prefetch int, arguments ...any) (reader, error) {
	ch := s.channel()
	s.must(ch.Qos(prefetch, 0, false))
	deliveries, err := ch.Consume(stream, "tag", false, false, false, false, table(arguments...))
	return reader{s, ch, deliveries}, err
}

func (s suite) consume(stream string, prefetch int, arguments ...any) reader {
	s.Helper()
	r, err := s.tryConsume(stream, prefetch, arguments...)
	s.must(err)
	return r
}

func await[T any](s suite, from <-chan T) (v T) {
	s.Helper()
	select {
	case v = <-from:
	case <-time.After(brokertest.Patience):
		s.Fatal("nothing arrives")
	}
	return v
}

// expect acknowledges the next messages, and returns the last.
func (r reader) expect(bodies ...string) (d amqp.Delivery) {
	r.Helper()
	for _, want := range bodies {
		d = await(r.suite, r.deliveries)
		if string(d.Body) != want {
			r.Fatalf("got %.20q, want %.20q", d.Body, want)
		}
		r.must(d.Ack(false))
	}
	return d
}

// publish returns whether the message was confirmed.
func (s suite) publish(exchange, key, body string, headers ...any) bool {
	s.Helper()
	ch := s.channel()
	s.must(ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false,
		amqp.Publishing{Body: []byte(body), Headers: table(headers...)})
	s.must(err)
	return confirm.Wait()
}

func (s suite) send(exchange, key, body string, headers ...any) {
	s.Helper()
	confirmed := s.publish(exchange, key, body, headers...)
	if !confirmed {
		s.Fatalf("%q was not confirmed", body)
	}
}

func (s suite) kafka(options ...kgo.Opt) *kgo.Client {
	s.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.c.Broker(1).Addr("kafka")))...)
	s.must(err)
	s.Cleanup(client.Close)
	return client
}

func testOffsets(s suite) {
	s.c.CreateTopic("offsets", 1, 3, "retention.ms", "-1")
	old := time.Now().Add(-2 * time.Hour)
	first := &kgo.Record{Topic: "offsets", Value: []byte("a"), Timestamp: old}
	s.must(s.kafka().ProduceSync(s.Context(), first).FirstErr())
	s.c.Produce("offsets", 0, "b")
	s.c.Produce("offsets", 0, "c", "d")
	readers := map[string][]reader{}
	for start, want := range map[any]string{
		"first": "abcd", "last": "cd", "next": "", nil: "", 3: "d", -1: "abcd", 99: "", "1h": "bcd", "1Y": "abcd",
		old.Add(time.Minute): "bcd", time.Now().Add(time.Hour): "",
	} {
		var arguments []any
		if start != nil {
			arguments = []any{offset, start}
		}
		readers[want] = append(readers[want], s.consume("offsets", 2, arguments...))
	}
	if q, err := s.channel().QueueDeclarePassive("offsets", true, false, false, false, nil); q.Consumers != 11 {
		s.Errorf("%+v, %v", q, err)
	}
	s.send("", "offsets", "e", offset, "copied")
	for want, list := range readers {
		for _, r := range list {
			d := r.expect(strings.Split(want+"e", "")...)
			if d.Headers[offset] != int64(4) || d.Headers["x-stream-partition"] != nil {
				s.Errorf("headers %v", d.Headers)
			}
		}
	}

	_, err := s.c.Broker(s.c.Leader("offsets", 0)).DeleteRecords(s.Context(), api.TopicPartition{Topic: "offsets"}, 3)
	s.must(err)
	r := s.consume("offsets", 1, offset, 1)
	cancelled := r.ch.NotifyCancel(make(chan string, 1))
	r.expect("d")
	s.must(s.c.Broker(2).DeleteTopic(s.Context(), api.DeleteTopicRequest{Name: "offsets"}))
	await(s, cancelled)
}

func testRefusals(s suite) {
	const hint = "flotilla queue subscribe refusals NAME --as-queue"
	s.c.CreateTopic("refusals", 1, 3)
	_, _, err := s.channel().Get("refusals", false)
	s.refused(err, amqp.NotImplemented, hint)
	_, err = s.channel().QueuePurge("refusals", false)
	s.refused(err, amqp.NotImplemented, hint)
	for prefetch, code := range []int{amqp.PreconditionFailed, amqp.NotImplemented} {
		ch := s.channel()
		s.must(ch.Qos(prefetch, 0, false))
		_, err = ch.Consume("refusals", "", true, false, false, false, nil)
		s.refused(err, code, hint)
	}
	_, err = s.tryConsume("refusals", 0)
	s.refused(err, amqp.PreconditionFailed, hint)
	for key, value := range table(offset, "soon", "x-stream-partition", 1, "x-stream-filter", []any{}) {
		_, err = s.tryConsume("refusals", 1, key, value)
		s.refused(err, amqp.PreconditionFailed, key)
	}
	s.must(s.declare("ordinary"))
	_, err = s.tryConsume("ordinary", 1, offset, "first")
	s.refused(err, amqp.PreconditionFailed, "not a stream")

	s.c.CreateTopic("compacted", 1, 3, "cleanup.policy", "compact")
	if s.publish("", "compacted", "no key") {
		s.Error("a compacted topic has taken a message without a key")
	}
	s.send("", "compacted", "a", "x-record-key", "k")
}

func testCredit(s suite) {
	s.must(s.declare("credit", queueType, "stream"))
	s.c.Produce("credit", 0, "a", "b", "c", "d", "e")
	r := s.consume("credit", 2, offset, "first")
	a, b := await(s, r.deliveries), await(s, r.deliveries)
	s.ok(r.ch.QueueDeclarePassive("credit", true, false, false, false, nil))
	select {
	case d := <-r.deliveries:
		s.Fatalf("%q exceeds the prefetch count", d.Body)
	default:
	}
	s.must(a.Nack(false, true))
	s.must(b.Reject(false))
	r.expect("c", "d", "e")

	const value = "x-stream-filter-value"
	some := s.consume("credit", 1, "x-stream-filter", []any{"red", "blue"})
	rest := s.consume("credit", 1, "x-stream-filter", "green", "x-stream-match-unfiltered", true)
	for _, colour := range []string{"red", "green", "blue"} {
		s.send("", "credit", colour, value, colour)
		s.send("", "credit", "none")
	}
	some.expect("red", "blue")
	rest.expect("none", "green", "none", "none")
}

// testBacklog reads more than a consumer holds in memory, and leaves nothing charged.
func testBacklog(s suite) {
	s.c.CreateTopic("backlog", 1, 3)
	var bodies []string
	for i := range 3000 {
		bodies = append(bodies, strconv.Itoa(i)+strings.Repeat(" ", 1000))
	}
	for part := range slices.Chunk(bodies, 500) {
		s.c.Produce("backlog", 0, part...)
	}
	stalled := s.consume("backlog", 1, offset, "first")
	s.consume("backlog", 700, offset, "first").expect(bodies...)
	s.must(stalled.ch.Cancel("tag", false))
	s.c.Eventually("the memory is free", func() error {
		for _, p := range inspect.Of(s.c.Broker(1)).Modules.Status().Pools {
			if p.Name == "amqp_stream_messages" && p.Used == 0 {
				return nil
			}
		}
		return fmt.Errorf("pools %+v", inspect.Of(s.c.Broker(1)).Modules.Status().Pools)
	})
}

func testKafkaTransactions(s suite) {
	s.c.CreateTopic("committed", 1, 3)
	producer := s.kafka(kgo.TransactionalID("streams"))
	for _, body := range []string{"a", "aborted", "b"} {
		s.must(producer.BeginTransaction())
		s.must(producer.ProduceSync(s.Context(), &kgo.Record{Topic: "committed", Value: []byte(body)}).FirstErr())
		s.must(producer.EndTransaction(s.Context(), body != "aborted"))
	}
	s.consume("committed", 5, offset, "first").expect("a", "b")
	s.consume("committed", 5, offset, "last").expect("b")
}

func testPartitions(s suite) {
	s.c.CreateTopic("events", 3, 3)
	s.must(s.channel().QueueBind("events", "order.#", "amq.topic", false, nil))
	all := s.consume("events", 10)
	for i := range 8 {
		key := fmt.Sprint("order.", i)
		s.send("amq.topic", key, key)
		d := all.expect(key)
		if want := s.topic("events").PartitionForKey([]byte(key)); d.Headers["x-stream-partition"] != want {
			s.Errorf("%s: headers %v, want partition %d", key, d.Headers, want)
		}
	}
	one := s.consume("events", 10, "x-stream-partition", 2)
	s.ok(s.c.Broker(2).CreatePartitions(s.Context(), api.CreatePartitionsRequest{Name: "events", Total: 4}))
	for _, p := range []int32{3, 2} {
		s.c.Produce("events", p, fmt.Sprint(p))
		all.expect(fmt.Sprint(p))
	}
	one.expect("2")
	list, err := s.topology.QueueStatuses(s.Context(), mq.Scope{VHost: "/", Queue: "events"})
	if err != nil || len(list) != 1 || list[0].Ready != 10 || len(list[0].Consumers) != 2 {
		s.Errorf("%+v, %v", list, err)
	}
}

func testFailover(s suite) {
	s.c.CreateTopic("failover", 3, 3)
	r := s.consume("failover", 10)
	for _, body := range []string{"before", "after"} {
		for p := range int32(3) {
			s.c.Produce("failover", p, body)
			r.expect(body)
		}
		if body == "before" {
			s.c.Crash(2)
		}
	}
}
