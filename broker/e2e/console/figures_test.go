package console

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/client"
)

func init() {
	cases["figures of a queue"] = testFiguresOfQueue
	cases["figures of an AMQP queue"] = testFiguresOfAMQPQueue
	cases["figures of a group"] = testFiguresOfGroup
	cases["figures of a Pulsar topic"] = testFiguresOfPulsarTopic
}

// awaitConsumed waits for the counter from which the pages take a topic's rate.
func (s suite) awaitConsumed(topic, unit string, n int) {
	s.Helper()
	s.root().shows("/metrics", fmt.Sprintf("flotilla_topic_fetched_%s_total{topic=%q} %d\n", unit, topic, n))
}

// agrees checks that the two groups of a pattern match the same text.
func (s suite) agrees(page, pattern string) {
	s.Helper()
	if m := regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(page); m == nil || m[1] != m[2] {
		s.Errorf("the figures of %s differ:\n%s", pattern, page)
	}
}

func testFiguresOfQueue(s suite) {
	root, ref := s.root(), api.QueueRef{Queue: "figures-jobs"}
	s.c.CreateTopic("figures_-3adead", 1, 1, "queue", "true")
	s.c.CreateTopic(ref.Queue, 1, 1, "queue", "true", "retention.ms", "1000")
	root.does("alter-topic", "topic", ref.Queue, "settings", "queue.dead.letter.topic=figures:dead")
	s.c.Produce(ref.Queue, 0, slices.Repeat([]string{strings.Repeat("x", 100)}, 12)...)
	var taken []api.Delivery
	s.c.Eventually("seven messages", func() error {
		more, err := root.broker().ReceiveMessages(s.Context(),
			api.ReceiveRequest{QueueRef: ref, Max: 7 - len(taken), Lock: time.Hour})
		taken = append(taken, more...)
		if len(taken) < 7 {
			return errors.Join(err, errors.New("some are missing"))
		}
		return nil
	})
	errs, err := s.b.SettleMessages(s.Context(), ref, []api.Settlement{
		{Token: taken[1].Token, Verb: api.SettleAccept},
		{Token: taken[2].Token, Verb: api.SettleReject, Reason: "no <b>evil</b> address"},
		{Token: taken[3].Token, Verb: api.SettleRelease, Delay: time.Hour},
		{Token: taken[4].Token, Verb: api.SettleRelease, Delay: time.Hour}})
	s.must(errors.Join(append(errs, err)...))

	page := root.shows("/queue?name=figures-jobs", "<b>5</b> ready", "<b>3</b> in flight", "<b>2</b> delayed",
		"dead letters: <b>1</b>", "Backlog<b>10</b>", "<td>figures:dead</td>", "Member or consumer")
	s.agrees(page, `the oldest is <b>(.*?)</b>.*Oldest message<b>(.*?)</b>`)
	root.shows("/queues?find=figures-jobs", `"n">5</td><td class="n">3</td><td class="n wide">2</td><td class="n">1<`)
	page = root.shows("/reader?topic=figures-jobs&kind=queue&name=figures-jobs", "backlog <b>10</b>",
		"in flight <b>3</b>", "Backlog<b>10</b>")
	s.agrees(page, `oldest message <b>(.*?)</b>.*Oldest message<b>(.*?)</b>`)
	root.shows("/flow?topic=figures-jobs", "backlog 10", "dead-letter target figures:dead")
	root.shows("/queue?name=figures:dead", "<th>Reason</th>", "no <b>evil</b> address")
	root.shows("/topics?find=figures-jobs", `"n wide">12<`, ">once acknowledged<")
	s.awaitConsumed(ref.Queue, "records", 7)
	s.awaitConsumed(ref.Queue, "bytes", 700)
	root.shows("/topic?name=figures-jobs", "<b>12</b> records", "expires <b>once acknowledged",
		"<code>figures:dead</code>")
}

func testFiguresOfAMQPQueue(s suite) {
	const name, stored = "figures:eu", "figures_-3aeu"
	root, ch := s.root(), traceChannel(s)
	s.ok(ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-max-length": 77}))
	s.must(ch.QueueBind(name, "invoice.eu", "amq.direct", false, nil))
	s.must(ch.Qos(3, 0, false))
	s.ok(ch.Consume(name, "figures-worker", false, false, false, false, nil))
	for range 8 {
		s.must(ch.Publish("amq.direct", "invoice.eu", false, false, amqp.Publishing{Body: []byte("due"), DeliveryMode: 2}))
	}
	root.shows("/queue?name="+name, "<b>5</b> ready", "<b>3</b> in flight", "Backlog<b>8</b>", ">figures-worker</a>",
		"<td>amq.direct</td><td>invoice.eu</td>", "<td>x-max-length</td><td>77</td>")
	s.awaitConsumed(stored, "records", 3)

	viewer := s.user("figures-viewer")
	acl := []string{"principal", "User:figures-viewer", "operation", "describe", "topic", name}
	root.does("add-acls", acl...)
	viewer.shows("/queue?name="+name, "<b>5</b> ready", "!127.0.0.1")
	for _, path := range []string{"/queue?name=" + stored, "/flow?topic=" + stored, "/topic?name=" + stored,
		"/reader?kind=queue&topic=" + stored + "&name=" + stored, "/record?partition=0&offset=0&topic=" + stored,
		"/acls?find=figures-viewer", "/why?principal=User:figures-viewer&operation=read&name=" + name,
		preview("add-acls", acl...), preview("purge-queue", "queue", stored), preview("delete-topic", "topic", stored),
		preview("pause-reader", "topic", stored, "kind", "queue", "reader", stored),
		preview("publish-queue", "queue", stored), preview("reset-offsets", "group", "g", "topic", stored, "to", "latest"),
	} {
		text := otherTags.ReplaceAllString(root.shows(path, name), " ")
		if strings.Contains(strings.ReplaceAll(text, "stored as "+stored, ""), stored) {
			s.Errorf("%s shows the stored name:\n%s", path, text)
		}
	}
}

// testFiguresOfGroup reads the page before any sample can have the new lag.
func testFiguresOfGroup(s suite) {
	const topic = "figures-events"
	s.c.CreateTopic(topic, 2, 1)
	s.c.Produce(topic, 0, slices.Repeat([]string{"x"}, 15)...)
	s.c.Produce(topic, 1, slices.Repeat([]string{"x"}, 40)...)
	s.must(s.admin.CommitOffsets(s.Context(), "figures",
		map[client.TopicPartition]client.Commit{{Topic: topic}: {Offset: 5, LeaderEpoch: -1}}))
	page := s.root().shows("/group?name=figures", "<b>50 records</b>", "0 members",
		`>5</td><td class="n wide">15</td><td class="n">10<`, `>–</td><td class="n wide">40</td><td class="n">40<`)
	s.agrees(page, `<b>(\d+) records</b>.*Lag in records<b>(.*?)</b>`)
	s.agrees(page, `<b>([^<]*)</b> behind.*Lag in time<b>(.*?)</b>`)
	s.root().shows("/reader?kind=consumer-group&name=figures&topic="+topic, "backlog <b>50</b>", "Backlog<b>50</b>")
	s.root().shows(preview("reset-offsets", "group", "figures", "to", "latest"), "skips 50 records", "skips 40")
}

func testFiguresOfPulsarTopic(s suite) {
	const topic = "figures-pulsar"
	s.c.CreateTopic(topic, 1, 1, "retention.ms", "50000")
	consumer, err := pulsar.Subscribe(s.Context(), s.b, pulsar.SubscribeRequest{Type: pulsar.Failover, Durable: true,
		Ref:   pulsar.Ref{TopicPartition: api.TopicPartition{Topic: topic}, Subscription: "figures-slow"},
		Start: pulsar.Position{Entry: pulsar.Earliest}})
	s.must(err)
	defer consumer.Close()
	s.c.Produce(topic, 0, "a")
	consumer.Flow(1)
	ctx, cancel := s.c.Context()
	defer cancel()
	for consumer.Stats().Consumers[0].Messages == 0 { // the first result may only say that the consumer is active
		s.ok(consumer.Next(ctx))
	}
	s.awaitConsumed(topic, "records", 1)
	s.root().shows("/topics?find="+topic, ">once acknowledged<")
}
