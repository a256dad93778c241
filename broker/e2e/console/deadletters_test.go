package console

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
)

func init() {
	cases["dead letters of queues"] = testSharedDeadLetterQueue
	cases["dead letters of a subscription"] = testDeadLettersOfSubscription
	cases["dead letters of AMQP"] = testDeadLetterExchange
}

// deadLetter sends n messages to a queue, and rejects them.
func (s suite) deadLetter(ref api.QueueRef, n int) {
	s.Helper()
	s.c.Produce(ref.Queue, 0, slices.Repeat([]string{"failed"}, n)...)
	for range n {
		var taken []api.Delivery
		s.c.Eventually("a message of "+ref.Queue, func() (err error) {
			taken, err = s.b.ReceiveMessages(s.Context(), api.ReceiveRequest{QueueRef: ref, Max: 1, Lock: time.Hour})
			if len(taken) == 0 {
				return errors.Join(err, errors.New("there is none"))
			}
			return nil
		})
		errs, err := s.b.SettleMessages(s.Context(), ref, []api.Settlement{{Token: taken[0].Token, Verb: api.SettleReject}})
		s.must(errors.Join(append(errs, err)...))
	}
}

// awaitDeadLetters waits until the Go client finds so many dead letters of a queue, in one target.
func (s suite) awaitDeadLetters(q *client.Queue, target string, n int64) {
	s.Helper()
	want := []client.DeadLetterTarget{{Topic: target, Messages: n}}
	s.c.Eventually("dead letters in "+target, func() error {
		list, err := s.admin.DescribeDeadLetters(s.Context(), q)
		if err == nil && !slices.Equal(list[0].Targets, want) {
			return fmt.Errorf("got %+v, want %+v", list[0], want)
		}
		return err
	})
}

// testSharedDeadLetterQueue also covers the redrive policy of SQS, which is stored as queue.dead.letter.topic.
func testSharedDeadLetterQueue(s suite) {
	for _, name := range []string{"letters-dead", "letters-manual"} {
		s.c.CreateTopic(name, 1, 1, "queue", "true")
	}
	root := s.root()
	cl := root.client()
	for i, name := range []string{"letters-a", "letters-b"} {
		s.c.CreateTopic(name, 1, 1, "queue", "true", "queue.dead.letter.topic", "letters-dead")
		s.deadLetter(api.QueueRef{Queue: name}, i+1)
		s.awaitDeadLetters(cl.Queue(name), "letters-dead", int64(i+1))
	}
	root.shows("/queue?name=letters-a", ">1 dead letter<")
	root.shows("/queue?name=letters-b", ">2 dead letters<")
	root.shows("/queues?find=letters-dead", "dead-letter queue of 2 sources")
	root.shows("/queue?name=letters-dead", "is a dead-letter queue of", "name=letters-a", "name=letters-b",
		"messages=0%402", "!queue receive")

	viewer := s.user("letters-viewer", allow(api.OpDescribe, api.ResourceTopic, "letters-a"),
		allow(api.OpDescribe, api.ResourceTopic, "letters-dead"))
	viewer.shows("/queue?name=letters-a", "cannot be read", "!1 dead letter")
	viewer.shows("/queue?name=letters-dead", "name=letters-a", "!letters-b")

	root.shows(preview("redrive", "queue", "letters-dead", "messages", "0:9"), "has no message at 0@9")
	root.shows(preview("redrive", "queue", "letters-dead", "messages", "9"), "is not PARTITION@OFFSET")
	one := []string{"queue", "letters-dead", "messages", "0:2", "to", "letters-manual"}
	root.shows(preview("redrive", one...), "Redrives 1 message of queue letters-dead to letters-manual",
		"flotilla queue redrive letters-dead --to letters-manual --message 0@2")
	root.does("redrive", one...)
	s.awaitDeadLetters(cl.Queue("letters-b"), "letters-dead", 1)
	s.awaitDeadLetters(cl.Queue("letters-a"), "letters-dead", 1)
	root.shows("/queue?name=letters-manual", "<b>1</b> ready")
}

// testDeadLettersOfSubscription uses the settings in which Pub/Sub stores a dead-letter policy. Its target is no queue.
func testDeadLettersOfSubscription(s suite) {
	ref := api.QueueRef{Queue: "notices", Subscription: "notices-push"}
	s.c.CreateTopic(ref.Queue, 1, 1)
	s.c.CreateTopic("notices-dead", 1, 1)
	s.c.Produce("notices-dead", 0, "no dead letter")
	topic, err := s.b.DescribeTopic(s.Context(), ref.Queue)
	s.must(err)
	s.must(s.b.AlterGroup(s.Context(), api.AlterGroupRequest{Group: ref.Subscription, New: true, Set: map[string]string{
		api.SubscriptionTopic: api.TopicAndID(topic.Name, topic.ID), "queue.dead.letter.topic": "notices-dead"}}))
	s.must(s.b.SeekQueue(s.Context(), ref, api.QueuePosition{Kind: api.PositionLatest, Begin: true}))
	s.deadLetter(ref, 2)
	s.awaitDeadLetters(s.root().client().Subscription(ref.Queue, ref.Subscription), "notices-dead", 2)
}

// testDeadLetterExchange also covers JMS, whose queues reach ActiveMQ.DLQ through the default exchange.
func testDeadLetterExchange(s suite) {
	root := s.root()
	conn, err := amqp091.DialTLS_ExternalAuth("amqps://"+s.b.Addr("amqp"), root.tls.Clone())
	s.must(err)
	defer conn.Close()
	ch, err := conn.Channel()
	s.must(err)
	s.must(ch.ExchangeDeclare("parked", "direct", true, false, false, false, nil))
	for _, name := range []string{"parked-here", "parked-elsewhere"} {
		s.ok(ch.QueueDeclare(name, true, false, false, false, nil))
		s.must(ch.QueueBind(name, name, "parked", false, nil))
	}
	cl := root.client()
	for name, exchange := range map[string]string{"parking-routed": "parked", "parking-default": ""} {
		s.ok(ch.QueueDeclare(name, true, false, false, false,
			amqp091.Table{"x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": "parked-here"}))
		s.must(ch.Publish("", name, false, false, amqp091.Publishing{Body: []byte("failed"), DeliveryMode: 2}))
		s.c.Eventually("a message of "+name, func() error {
			d, found, err := ch.Get(name, false)
			s.must(err)
			if !found {
				return errors.New("there is none")
			}
			return d.Reject(false)
		})
		s.awaitDeadLetters(cl.Queue(name), "parked-here", 1)
	}
	root.shows("/queue?name=parking-routed", ">1 dead letter<", "name=parked-here")
	root.shows("/queue?name=parked-here", "<b>2</b> ready", "name=parking-routed", "name=parking-default",
		">Rejected by a consumer<")
	root.shows("/queue?name=parked-elsewhere", "!is a dead-letter queue")
}
