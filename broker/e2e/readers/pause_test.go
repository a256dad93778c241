package readers

import (
	"net"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/client"
)

// quiet is how long a paused reader waits in vain. It spans several of the leader's polls.
const quiet = 600 * time.Millisecond

func testPauseOfPollers(parent suite) {
	s := parent.newScene("polled")
	s.c.CreateTopic("other", 3, 3)
	s.produce("other", 1)
	for kind, ref := range map[string]api.QueueRef{"queue": {Queue: "polled"}, "subscription": s.ref("named"),
		"pubsub-subscription": s.ref("pubsub")} {
		r := client.ReaderRef{Topic: "polled", Kind: kind, Name: ref.Subscription}
		if kind == "queue" {
			r.Name = "polled"
		}
		held := s.receive(ref, 1)
		s.must(s.admin.PauseReader(s.Context(), r))
		waiting := make(chan []api.Delivery, 1)
		go func() {
			got, _ := s.c.Broker(2).ReceiveMessages(s.Context(), api.ReceiveRequest{QueueRef: ref, Max: 1, Wait: time.Hour})
			waiting <- got
		}()
		s.accept(ref, held...)
		if got, err := s.b.ReceiveMessages(s.Context(), api.ReceiveRequest{QueueRef: ref, Max: 1, Wait: quiet}); err != nil ||
			len(got)+len(waiting) > 0 {
			s.Fatalf("%v delivers while it is paused: %v", r, err)
		}
		s.receive(s.ref("as-queue"), 1)
		if kind == "subscription" {
			s.wantNoShare(ref)
			s.receive(api.QueueRef{Queue: "other", Subscription: ref.Subscription}, 3)
		}
		s.must(s.admin.ResumeReader(s.Context(), r))
		if got := next(s.suite, waiting); len(got) != 1 {
			s.Errorf("%v: the waiting receiver gets %v", r, got)
		}
	}
}

// wantNoShare fetches as the member of a share group does.
func (s scene) wantNoShare(ref api.QueueRef) {
	s.Helper()
	got, err := s.c.Broker(s.c.Leader(s.topic, 0)).ReceiveShared(s.Context(), api.SharedRequest{Group: ref.Subscription,
		Partitions: []api.TopicPartition{s.partition(0)}, Max: 1, MaxBytes: 1 << 20, Wait: quiet})
	if err != nil || len(got.Partitions) > 0 {
		s.Errorf("a paused share group gets %v, %v", got, err)
	}
}

// wantQuiet fails if a value arrives soon.
func wantQuiet[T any](s suite, from <-chan T) {
	s.Helper()
	select {
	case value := <-from:
		s.Fatalf("a paused reader gets %v", value)
	case <-time.After(quiet):
	}
}

func testPauseOfAMQP(s suite) {
	ch := s.channel()
	s.ok(ch.QueueDeclare("rabbit", true, false, false, false, nil))
	s.ok(ch.QueueDeclare("mirror", true, false, false, false, amqp.Table{"x-source-topic": "rabbit"}))
	for kind, name := range map[string]string{"queue": "rabbit", "subscription": "mirror"} {
		r, ch := client.ReaderRef{Topic: "rabbit", Kind: kind, Name: name}, s.channel()
		s.ok(s.admin.ResetReader(s.Context(), r, client.Latest(), false))
		deliveries := s.consume(ch, name)
		s.c.Produce("rabbit", 0, "before")
		held := next(s, deliveries)
		s.must(s.admin.PauseReader(s.Context(), r))
		s.c.Produce("rabbit", 0, "purged", "purged")
		s.must(held.Ack(false))
		s.await("rabbit", name, kind+" "+name+" amqp 2 0 1 paused")
		if _, got, err := ch.Get(name, true); got || err != nil {
			s.Errorf("%s: basic.get of a paused queue: %t, %v", name, got, err)
		}
		if n, err := ch.QueuePurge(name, false); n != 2 || err != nil {
			s.Errorf("%s: %d messages were purged: %v", name, n, err)
		}
		s.c.Produce("rabbit", 0, "after")
		wantQuiet(s, deliveries)
		s.must(s.admin.ResumeReader(s.Context(), r))
		if got := next(s, deliveries); string(got.Body) != "after" || got.Redelivered {
			s.Errorf("%s: after the pause: %q, redelivered: %t", name, got.Body, got.Redelivered)
		}
		s.must(ch.Close())
		s.await("rabbit", name, kind+" "+name+" amqp 1 0 0")
		s.ok(s.admin.ResetReader(s.Context(), r, client.Earliest(), false))
		if got, _, err := s.channel().Get(name, true); string(got.Body) != "before" || err != nil {
			s.Errorf("%s: after a reset: %q, %v", name, got.Body, err)
		}
	}
}

// testJMSSubscription has a selector, whose consumers wait in another way than others.
func testJMSSubscription(s suite) {
	conn, err := net.Dial("tcp", s.b.Addr("stomp"))
	s.must(err)
	defer conn.Close()
	s.must(conn.SetDeadline(time.Now().Add(brokertest.Patience)))
	c, err := stomp.Connect(conn, "", "", "app")
	s.must(err)
	s.must(c.Request("SUBSCRIBE\nid:1\ndestination:/topic/news\nactivemq.subscriptionName:all\nack:client\n" +
		"selector:urgent = 'yes'\n\n"))
	r := client.ReaderRef{Kind: "jms-subscription"}
	for name := range s.state().AllTopics() {
		if strings.HasPrefix(name, mq.SubscriptionPrefix) {
			r.Topic, r.Name = name, name
		}
	}
	s.must(s.admin.PauseReader(s.Context(), r))
	s.must(c.Request("SEND\ndestination:/topic/news\npersistent:true\nurgent:yes\n\nhello"))
	received := make(chan error, 1)
	go func() {
		_, err := c.Receive()
		received <- err
	}()
	wantQuiet(s, received)
	s.await(r.Topic, "", "jms-subscription "+r.Name+" jms 1 0 1 paused")
	s.must(s.admin.ResumeReader(s.Context(), r))
	s.must(next(s, received))
	s.refused(s.admin.DeleteReader(s.Context(), r), client.CodePolicyViolation, "deleted with its topic")
	s.must(conn.Close())
	s.await(r.Topic, "", "jms-subscription "+r.Name+" jms 1 0 0")
	s.ok(s.admin.ResetReader(s.Context(), r, client.Latest(), false))
	s.await(r.Topic, "", "jms-subscription "+r.Name+" jms 0 0 0")
}
