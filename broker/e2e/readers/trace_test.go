package readers

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// awaitTrace waits until the readers of a message in partition 0 are as wanted, each described as "name state".
func (s suite) awaitTrace(topic string, offset int64, reader string, want ...string) (trace client.MessageTrace) {
	s.Helper()
	s.c.Eventually(fmt.Sprint("the trace of ", topic, " at ", offset), func() (err error) {
		trace, err = s.admin.TraceMessage(s.Context(), client.TopicPartition{Topic: topic}, offset, reader)
		got := slices.Clone(trace.Unavailable)
		for _, r := range trace.Readers {
			got = append(got, r.Name+" "+r.State)
		}
		if err == nil && !slices.Equal(got, want) {
			return fmt.Errorf("got\n%s\nwant\n%s\n%+v", strings.Join(got, "\n"), strings.Join(want, "\n"), trace)
		}
		return err
	})
	return trace
}

func testTraceOfAllKinds(parent suite) {
	s := parent.newScene("traced")
	own := api.QueueRef{Queue: "traced"}
	for _, m := range s.receive(own, 12) {
		if m.Offset == 0 {
			s.accept(own, m)
		}
	}
	s.must(s.admin.CommitOffsets(s.Context(), "traced-group",
		map[client.TopicPartition]client.Commit{{Topic: "traced"}: {Offset: 1}}))
	s.consume(s.channel(), "traced-as-queue")
	s.consumePulsar("traced-pulsar", true)
	s.connectMQTT("traced-late", "traced/#").Close(mqtt.Disconnect{})
	s.connectMQTT("traced-other", "traced/never").Close(mqtt.Disconnect{})

	for offset, states := range [][2]string{{"done", "done"}, {"waiting", "in-flight"}} {
		s.awaitTrace("traced", int64(offset), "",
			"traced-group "+states[0], "traced-kinesis unknown", "traced-late before-start", "traced-mqtt waiting",
			"traced-other filtered", s.shared()+" waiting", "traced-pubsub waiting", "traced-pulsar in-flight",
			"traced "+states[1], "traced-as-queue in-flight", "traced-named waiting")
	}
	if r := s.awaitTrace("traced", 1, "traced", "traced in-flight").Readers[0]; r.Deliveries != 1 || r.Until.IsZero() {
		s.Errorf("a locked message: %+v", r)
	}
	s.c.Eventually("the AMQP consumer holds the message", func() error {
		r := s.awaitTrace("traced", 0, "traced-as-queue", "traced-as-queue in-flight").Readers[0]
		if r.Consumer == "" || !strings.HasPrefix(r.Address, "127.0.0.1:") || r.Since.IsZero() || !r.Until.IsZero() {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	if trace := s.awaitTrace("traced", 4, ""); trace.Presence != "unwritten" {
		s.Errorf("the end of the partition: %+v", trace)
	}
	_, err := s.admin.TraceMessage(s.Context(), client.TopicPartition{Topic: "traced", Partition: 3}, 0, "")
	s.refused(err, client.CodeInvalidRequest, "no partition 3")
}

func testTraceOfQueue(s suite) {
	s.c.CreateTopic("fates.dead", 1, 3, "queue", "true")
	s.c.CreateTopic("fates", 1, 3, "queue", "true", "queue.dead.letter.topic", "fates.dead")
	s.must(s.b.AlterGroup(s.Context(),
		api.AlterGroupRequest{Group: "fates-picky", Set: map[string]string{"queue.filter": "attributes:absent"}}))
	s.must(s.b.SeekQueue(s.Context(), api.QueueRef{Queue: "fates", Subscription: "fates-picky"},
		api.QueuePosition{Kind: api.PositionEarliest}))
	due := time.Now().Add(time.Hour).UnixMilli()
	s.ok(s.b.SendMessages(s.Context(), "fates", []api.Message{{Value: []byte("same")}, {Value: []byte("same")},
		{Value: []byte("later"),
			Headers: []record.HeaderField{{Key: record.DueHeader, Value: strconv.AppendInt(nil, due, 10)}}}}))
	ref := api.QueueRef{Queue: "fates"}
	got := s.receive(ref, 2)
	s.accept(ref, got[0])
	s.ok(s.b.SettleMessages(s.Context(), ref,
		[]api.Settlement{{Token: got[1].Token, Verb: api.SettleReject, Reason: "unreadable"}}))

	rejected := s.awaitTrace("fates", 1, "", "fates dead-lettered", "fates-picky filtered").Readers[0]
	if rejected.Deliveries != 1 {
		s.Errorf("the rejected message has %d deliveries, want 1", rejected.Deliveries)
	}
	dead := rejected.DeadLetter
	want := client.TracedDeadLetter{TopicPartition: client.TopicPartition{Topic: "fates.dead"}, Cause: "unreadable"}
	if dead == nil || *dead != want {
		s.Errorf("the dead letter is %+v, want %+v", dead, want)
	}
	s.awaitTrace("fates", 0, "fates", "fates done")
	r := s.awaitTrace("fates", 2, "fates", "fates scheduled").Readers[0]
	if r.Until.Sub(time.UnixMilli(due)).Abs() > time.Minute {
		s.Errorf("the message is due at %d: %+v", due, r)
	}
}

// The dead letter of an exchange does not name its message's offset, so only a message ID identifies it.
func testTraceOfAMQP(s suite) {
	ch := s.channel()
	s.ok(ch.QueueDeclare("refused.dead", true, false, false, false, nil))
	s.ok(ch.QueueDeclare("refused", true, false, false, false,
		amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "refused.dead"}))
	s.ok(ch.QueueDeclare("flowing", true, false, false, false, amqp.Table{"x-queue-type": "stream"}))
	deliveries := s.consume(ch, "refused")
	for _, id := range []string{"accepted", "rejected", ""} {
		s.must(ch.Publish("", "refused", false, false, amqp.Publishing{MessageId: id, Body: []byte("same")}))
		if d := next(s, deliveries); id == "accepted" {
			s.must(d.Ack(false))
		} else {
			s.must(d.Reject(false))
		}
	}
	if r := s.awaitTrace("refused", 1, "", "refused dead-lettered").Readers[0]; r.DeadLetter.Cause != "rejected" {
		s.Errorf("the dead letter is %+v", r.DeadLetter)
	}
	s.awaitTrace("refused", 2, "", "refused unknown")
	s.awaitTrace("refused", 0, "", "refused done")

	s.c.Produce("flowing", 0, "a", "b", "c")
	reading := s.channel()
	s.must(reading.Qos(1, 0, false))
	stream, err := reading.Consume("flowing", "tail", false, false, false, false, amqp.Table{"x-stream-offset": int64(1)})
	s.must(err)
	next(s, stream)
	for offset, state := range []string{"before-start", "done", "waiting"} {
		s.awaitTrace("flowing", int64(offset), "", "tail "+state)
	}
}

// A message that comes back from a retry queue and is acknowledged has the content and the ID of its first dead letter.
func testTraceOfRetry(s suite) {
	ch := s.channel()
	for from, to := range map[string]string{"retried": "retried.wait", "retried.wait": "retried"} {
		s.ok(ch.QueueDeclare(from, true, false, false, false,
			amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": to}))
	}
	work, wait := s.consume(ch, "retried"), s.consume(ch, "retried.wait")
	s.must(ch.Publish("", "retried", false, false, amqp.Publishing{MessageId: "one", Body: []byte("job")}))
	s.must(next(s, work).Reject(false))
	s.must(next(s, wait).Reject(false))
	s.must(next(s, work).Ack(false))
	s.awaitTrace("retried", 0, "", "retried dead-lettered")
	s.awaitTrace("retried", 1, "", "retried done")
}

func testTraceOfExpired(s suite) {
	s.c.CreateTopic("stale.dead", 1, 3, "queue", "true")
	s.c.CreateTopic("stale", 1, 3, "queue", "true", "queue.expire.ms", "1", "queue.dead.letter.topic", "stale.dead")
	s.c.Produce("stale", 0, "late")
	if dead := s.awaitTrace("stale", 0, "", "stale dead-lettered").Readers[0].DeadLetter; dead.Cause != "expired" {
		s.Errorf("the dead letter is %+v", dead)
	}
}

func testTraceOfCompacted(s suite) {
	s.c.CreateTopic("latest", 1, 3, "cleanup.policy", "compact", "segment.ms", "50", "min.cleanable.dirty.ratio", "0.01")
	cl, err := client.New([]string{s.b.GRPCAddr()})
	s.must(err)
	defer cl.Close()
	p, err := cl.NewProducer()
	s.must(err)
	defer func() { s.must(p.Close(s.Context())) }()
	write := func(key string) {
		s.must(p.Produce(s.Context(), &client.Record{Topic: "latest", Key: []byte(key), Value: []byte("x")}))
	}
	write("kept")
	tp := client.TopicPartition{Topic: "latest"}
	s.must(s.admin.CommitOffsets(s.Context(), "latest-group", map[client.TopicPartition]client.Commit{tp: {Offset: 0}}))
	s.c.Eventually("compaction removes offset 1", func() error {
		write("replaced") // only sealed segments are compacted, and an append seals an old one
		trace, err := s.admin.TraceMessage(s.Context(), tp, 1, "")
		if err == nil && trace.Presence != "compacted" {
			return fmt.Errorf("%+v", trace)
		}
		return err
	})
	s.awaitTrace("latest", 1, "", "latest-group skipped")
	if trace := s.awaitTrace("latest", 0, "", "latest-group waiting"); trace.Presence != "stored" {
		s.Errorf("the only record of its key: %+v", trace)
	}
}

func testTraceOfTransactions(s suite) {
	s.c.CreateTopic("ledger", 1, 3)
	s.must(s.b.SeekQueue(s.Context(), api.QueueRef{Queue: "ledger", Subscription: "ledger-share"},
		api.QueuePosition{Kind: api.PositionEarliest}))
	cl, err := client.New([]string{s.b.GRPCAddr()})
	s.must(err)
	defer cl.Close()
	p, err := cl.NewProducer(client.WithTransactionalID("bookkeeper"))
	s.must(err)
	defer func() { s.must(p.Close(s.Context())) }()
	s.c.Produce("ledger", 0, "before")
	tx, err := p.BeginTransaction(s.Context())
	s.must(err)
	s.must(p.Produce(s.Context(), &client.Record{Topic: "ledger", Value: []byte("inside")}))
	s.c.Produce("ledger", 0, "behind")

	for offset, presence := range map[int64]string{1: "open-transaction", 2: "behind-transaction"} {
		s.c.Eventually("the trace names the transaction", func() error {
			trace := s.awaitTrace("ledger", offset, "", "ledger-share waiting")
			if trace.Presence != presence || trace.LastStableOffset != 1 ||
				trace.Transaction.TransactionalID != "bookkeeper" {
				return fmt.Errorf("offset %d: %+v", offset, trace)
			}
			return nil
		})
	}
	for position, want := range []int{0, 1, 0} { // it has a record to read; it waits; it reads uncommitted records
		list, err := s.admin.ListBlockingTransactions(s.Context(), "ledger", map[int32]int64{0: int64(position)})
		if err != nil || len(list) != want {
			s.Errorf("the blockers at offset %d: %+v, %v", position, list, err)
		}
	}

	s.must(tx.Abort(s.Context()))
	if trace := s.awaitTrace("ledger", 1, "", "ledger-share skipped"); trace.Presence != "aborted" {
		s.Errorf("an aborted record: %+v", trace)
	}
	if trace := s.awaitTrace("ledger", 3, ""); trace.Presence != "marker" {
		s.Errorf("a marker: %+v", trace)
	}
	s.ok(s.c.Broker(s.c.Leader("ledger", 0)).DeleteRecords(s.Context(), api.TopicPartition{Topic: "ledger"}, 1))
	if trace := s.awaitTrace("ledger", 0, "nobody"); trace.Presence != "deleted" {
		s.Errorf("a deleted record: %+v", trace)
	}
}

// Below its level, the other brokers may not know the calls of a trace. The record's page still has the content.
func TestTraceBelowItsLevel(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Seams.Levels, cfg.MetricsAddr = feature.Range{Oldest: 1, Newest: feature.MessageTraces - 1}, "127.0.0.1:0"
	}})
	s := suite{t, c, c.Broker(1), newAdmin(t, c)}
	c.CreateTopic("early", 1, 1)
	c.Produce("early", 0, "still readable")
	_, err := s.admin.TraceMessage(s.Context(), client.TopicPartition{Topic: "early"}, 0, "")
	s.refused(err, client.CodePolicyViolation, "needs feature level")
	page := s.get(1, "/record?topic=early&partition=0&offset=0")
	if !strings.Contains(page, "needs feature level") || !strings.Contains(page, "still readable") {
		t.Errorf("the record's page:\n%s", page)
	}
}
