package e2e

import (
	"fmt"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func testIndependentReaders(s subSuite) {
	all := s.topic("orders")
	s.must(s.subscribe("orders", "billing", false, nil))
	s.must(s.subscribe("orders", "billing", true, nil)) // it exists, and does not move
	s.must(s.subscribe("orders", "germany", false, map[string]string{"queue.filter": `attributes.country = "de"`}))
	s.must(s.declare("audit", "orders", nil))
	s.must(s.declare("late", "orders", amqp.Table{mq.SourceStartArgument: "latest"}))

	got, last := s.take(s.consume(s.channel(), "audit"), len(all))
	s.same(got, all...)
	if slices.Index(got, "0a") > slices.Index(got, "0b") {
		s.Fatalf("a partition is out of order in %q", got)
	}
	s.must(last.Ack(true))
	s.awaitCounts("orders", "audit", 0, 0)

	// An AMQP consumer holds two messages, and SQS gets the others.
	ch := s.channel()
	s.must(ch.Qos(2, 0, false))
	got, last = s.take(s.consume(ch, "billing"), 2)
	s.must(ch.Cancel(last.ConsumerTag, false))
	s.same(append(got, s.drainSQS("billing", len(all)-2)...), all...)
	s.must(last.Ack(true))
	s.awaitCounts("orders", "billing", 0, 0)

	germany, late := s.consume(s.channel(), "germany"), s.consume(s.channel(), "late")
	s.sqs("SendMessage", "orders", subObject{"MessageBody": "new", "MessageGroupId": "k",
		"MessageAttributes": subObject{"country": subObject{"DataType": "String", "StringValue": "de"}}})
	for _, from := range []<-chan amqp.Delivery{germany, late} {
		got, last = s.take(from, 1)
		s.same(append(got, fmt.Sprint(last.Headers["x-record-key"])), "new", "k")
	}
}

func testRefusals(s subSuite) {
	s.topic("source")
	s.c.CreateTopic("other", 1, 1)
	s.must(s.declare("reader", "source", nil))
	s.must(s.declare("reader", "", nil))
	s.must(s.declare("ordinary", "", nil))
	s.refused(s.declare("reader", "other", nil), "inequivalent arg 'x-source-topic'")
	s.refused(s.declare("ordinary", "source", nil), "inequivalent arg 'x-source-topic'")
	s.refused(s.declare("other", "source", nil), "there is a topic")
	s.refused(s.declare("new", "missing", nil), "no topic 'missing'")
	s.refused(s.declare("new", "@tenant@source", nil), "expected the name of a topic")
	s.refused(s.subscribe("other", "reader", false, nil), "reads another topic")
	s.must(s.subscribe("source", "undeclared", false, nil))
	for key, value := range (amqp.Table{
		"x-max-length": 1, "x-max-priority": 1, "x-single-active-consumer": true, "x-queue-type": "stream",
	}) {
		s.refused(s.declare("new", "source", amqp.Table{key: value}), "invalid arg '"+key)
		s.refused(s.declare("undeclared", "", amqp.Table{key: value}), "invalid arg '"+key)
	}
	_, err := s.channel().QueueDeclare("new", false, false, false, false, amqp.Table{mq.SourceArgument: "source"})
	s.refused(err, "must be durable")
	_, err = s.c.Broker(1).CreateTopic(s.Context(), api.CreateTopicRequest{Name: "reader"})
	s.refused(err, "a subscription is a queue")

	s.refused(s.channel().QueueBind("reader", "", "amq.fanout", false, nil), "publish to its topic")
	ch := s.channel()
	s.must(ch.Tx())
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	s.must(ch.Publish("", "reader", false, false, amqp.Publishing{}))
	if ch.TxCommit() == nil {
		s.Fatal("a message was published to a subscription")
	}
	s.refused(<-closed, "publish to its topic")

	s.ok(s.topology.AlterPolicy(s.Context(), mq.AlterPolicy{Policy: mq.Policy{Name: mq.Name{VHost: "/", Name: "short"},
		Pattern: "^reader$", Definition: mq.Table{"max-length": int64(1), "retention-ms": int64(1)}}}))
	list, err := s.topology.QueueStatuses(s.Context(), mq.Scope{VHost: "/", Queue: "reader"})
	s.must(err)
	if q := list[0]; q.Policy != "short" || q.Settings.MaxLength >= 0 || q.Settings.RetentionMs != nil || q.Ready != 6 {
		s.Fatalf("under a policy the queue is %+v", q)
	}
}

func testSQS(s subSuite) {
	s.topic("events")
	s.must(s.subscribe("events", "mailer", false, nil))
	s.sqs("GetQueueUrl", "events", nil)
	s.sqs("SendMessageBatch", "events", subObject{"Entries": []subObject{{"Id": "a", "MessageBody": "batched"}}})
	for _, action := range []string{"ReceiveMessage", "DeleteQueue", "PurgeQueue", "SetQueueAttributes"} {
		s.sqsRefuses(action, "events", nil, "flotilla queue subscribe events NAME --as-queue")
	}
	s.sqsRefuses("GetQueueUrl", mq.RegistryTopic, nil, "QueueDoesNotExist")
	s.sqsRefuses("SendMessage", "mailer", subObject{"MessageBody": "x"}, "its topic events")

	set := subObject{"Attributes": subObject{"VisibilityTimeout": "600", "ReceiveMessageWaitTimeSeconds": "20"}}
	s.sqs("SetQueueAttributes", "mailer", set)
	s.sqs("CreateQueue", "mailer", set)
	s.sqsRefuses("SetQueueAttributes", "mailer", subObject{"Attributes": subObject{"MessageRetentionPeriod": "60"}},
		"subscription to the topic events")
	has := s.sqs("GetQueueAttributes", "mailer", subObject{"AttributeNames": []string{"All"}}).Attributes
	s.same([]string{has["VisibilityTimeout"], has["ApproximateNumberOfMessages"]}, "600", "7")
	if urls := s.sqs("ListQueues", "", subObject{"QueueNamePrefix": "mail"}).QueueUrls; len(urls) != 1 ||
		!strings.HasSuffix(urls[0], "/mailer") {
		s.Fatalf("the queues are %q", urls)
	}

	first := s.sqs("ReceiveMessage", "mailer", nil).Messages[0]
	s.awaitCounts("events", "mailer", 6, 1)
	s.sqs("ChangeMessageVisibility", "mailer", subObject{"ReceiptHandle": first.ReceiptHandle, "VisibilityTimeout": 0})
	s.awaitCounts("events", "mailer", 7, 0)
	s.sqs("PurgeQueue", "mailer", nil)
	s.awaitCounts("events", "mailer", 0, 0)
	s.sqs("DeleteQueue", "mailer", nil)
	s.awaitGone("events", "mailer")
	s.sqsRefuses("ReceiveMessage", "mailer", nil, "QueueDoesNotExist")
	s.must(s.subscribe("events", "mailer", false, nil))
	s.awaitCounts("events", "mailer", 7, 0)
}

func testDeadLetters(s subSuite) {
	all := s.topic("jobs")
	s.must(s.declare("dead", "", nil))
	dead := s.consume(s.channel(), "dead")
	to := func(queue, key string, value any) amqp.Table {
		return amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue, key: value}
	}
	s.must(s.declare("limited", "jobs", to("dead", "x-delivery-limit", 0)))
	_, last := s.take(s.consume(s.channel(), "limited"), len(all))
	s.must(last.Reject(false))
	s.must(last.Acknowledger.Nack(last.DeliveryTag-1, true, true))
	got, _ := s.take(dead, len(all))
	s.same(got, all...)

	s.must(s.declare("expiring", "jobs", to("dead", "x-message-ttl", 1)))
	got, last = s.take(dead, len(all))
	s.same(append(got, fmt.Sprint(last.Headers["x-first-death-queue"])), append(all, "expiring")...)

	s.must(s.declare("unrouted", "jobs", to("limited", "x-message-ttl", 1)))
	s.awaitCounts("jobs", "unrouted", 0, 0)
	if n := len(s.c.ReadAll("jobs", 0)) + len(s.c.ReadAll("jobs", 1)) + len(s.c.ReadAll("jobs", 2)); n != len(all) {
		s.Fatalf("the topic has %d records", n)
	}
}

func testDeadLetterLoops(s subSuite) {
	expireTo := func(queue string) amqp.Table {
		return amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue, "x-message-ttl": 1}
	}
	hasOne := func(topic string) {
		s.Helper()
		if n := len(s.c.ReadAll(topic, 0)); n != 1 {
			s.Fatalf("%s has %d records", topic, n)
		}
	}
	s.must(s.declare("purchases", "", nil))
	s.must(s.declare("detour", "", expireTo("purchases")))
	s.c.Produce("purchases", 0, "once")

	s.must(s.declare("direct", "purchases", expireTo("purchases")))
	s.awaitCounts("purchases", "direct", 0, 0)
	hasOne("purchases")

	s.must(s.declare("indirect", "purchases", expireTo("detour")))
	s.awaitCounts("purchases", "indirect", 0, 0)
	s.awaitCounts("detour", "", 0, 0)
	hasOne("detour")
	hasOne("purchases")
}

func testInterruptedDeletion(s subSuite) {
	s.topic("visits")
	s.must(s.subscribe("visits", "marked", false, nil))
	s.must(s.c.Broker(1).AlterGroup(s.Context(), api.AlterGroupRequest{Group: "marked",
		Set: map[string]string{api.SubscriptionDetached: api.SubscriptionDeleting}}))
	s.awaitGone("visits", "marked")
}

func testReusedName(s subSuite) {
	all := s.topic("clicks")
	s.must(s.declare("reused", "clicks", amqp.Table{"x-message-ttl": 1}))
	s.awaitCounts("clicks", "reused", 0, 0)
	s.must(s.c.Broker(2).DropSubscription(s.Context(), api.QueueRef{Queue: "clicks", Subscription: "reused"}))
	s.must(s.subscribe("clicks", "reused", false, nil))
	s.same(s.drainSQS("reused", len(all)), all...)
}

func testTransactions(s subSuite) {
	all := s.topic("payments")
	ch := s.channel()
	s.must(ch.Tx())
	var last amqp.Delivery
	for _, name := range []string{"ledger", "fraud"} {
		s.must(s.declare(name, "payments", nil))
		_, last = s.take(s.consume(ch, name), len(all))
	}
	s.must(last.Ack(true))
	s.must(ch.TxRollback())
	s.awaitCounts("payments", "ledger", 0, int64(len(all)))
	s.must(last.Ack(true))
	s.must(ch.TxCommit())
	s.awaitCounts("payments", "ledger", 0, 0)
	s.awaitCounts("payments", "fraud", 0, 0)
}

func testSTOMP(s subSuite) {
	all := s.topic("flights")
	s.same(s.stomp(len(all), "destination:/queue/board", "x-source-topic:flights", "ack:client"), all...)
	s.awaitCounts("flights", "board", int64(len(all)), 0)
	s.same(s.stomp(len(all), "destination:/queue/board", "browser:true"), all...)
	s.sqs("SendMessage", "flights", subObject{"MessageBody": "late",
		"MessageAttributes": subObject{"state": subObject{"DataType": "String", "StringValue": "late"}}})
	s.same(s.stomp(1, "destination:/queue/board", "selector:state = 'late'"), "late")
	s.same(s.drainSQS("board", len(all)), all...)
}

func testAddedPartitions(s subSuite) {
	s.c.CreateTopic("growing", 1, 3)
	s.must(s.declare("follower", "growing", amqp.Table{mq.SourceStartArgument: "latest"}))
	s.must(s.subscribe("growing", "sleeper", true, nil))
	deliveries := s.consume(s.channel(), "follower")
	s.ok(s.c.Broker(1).CreatePartitions(s.Context(), api.CreatePartitionsRequest{Name: "growing", Total: 3}))
	for p := range int32(3) {
		s.c.Produce("growing", p, fmt.Sprint(p))
	}
	got, _ := s.take(deliveries, 3)
	s.same(got, "0", "1", "2")
	s.same(s.drainSQS("sleeper", 3), "0", "1", "2")
}

func testDeletion(s subSuite) {
	all := s.topic("logs")
	cancelled := func(deliveries <-chan amqp.Delivery) {
		s.Helper()
		if d, ok := s.next(deliveries); ok {
			s.Fatalf("a consumer of a deleted queue got %q", d.Body)
		}
	}
	busy := func(vhost, name string) <-chan amqp.Delivery {
		s.Helper()
		ch := s.channelIn(vhost)
		s.ok(ch.QueueDeclare(name, true, false, false, false, amqp.Table{mq.SourceArgument: "logs"}))
		deliveries := s.consume(ch, name)
		got, _ := s.take(deliveries, len(all))
		s.same(got, all...)
		return deliveries
	}
	deliveries := busy("/", "tail")
	s.must(s.c.Broker(2).DropSubscription(s.Context(), api.QueueRef{Queue: "logs", Subscription: "tail"}))
	cancelled(deliveries)
	s.awaitGone("logs", "tail")

	deliveries = busy("/", "tail")
	s.ok(s.channel().QueueDelete("tail", false, false, false))
	cancelled(deliveries)
	s.awaitGone("logs", "tail")

	s.must(s.declare("idle", "logs", amqp.Table{"x-expires": 1}))
	s.awaitGone("logs", "idle")
	ch := s.channel()
	s.ok(ch.QueueDeclare("once", true, true, false, false, amqp.Table{mq.SourceArgument: "logs"}))
	if n, err := ch.QueuePurge("once", false); n != len(all) || err != nil {
		s.Fatalf("purged %d, %v", n, err)
	}
	s.consume(ch, "once")
	s.must(ch.Close())
	s.awaitGone("logs", "once")

	s.ok(s.topology.AlterVHost(s.Context(), mq.AlterVHost{VHost: mq.VHost{Name: "shop"}}))
	busy("shop", "tail")
	s.ok(s.topology.AlterVHost(s.Context(), mq.AlterVHost{VHost: mq.VHost{Name: "shop"}, Delete: true}))
	s.awaitGone("logs", "vhost.shop.tail")

	deliveries = busy("/", "tail")
	s.must(s.c.Broker(2).DeleteTopic(s.Context(), api.DeleteTopicRequest{Name: "logs"}))
	cancelled(deliveries)
	s.must(s.declare("tail", "", nil))
	s.ok(s.c.Broker(1).DescribeTopic(s.Context(), "tail"))
}

func testFailures(s subSuite) {
	all := s.topic("trades")
	s.must(s.declare("risk", "trades", nil))
	deliveries := s.consume(s.channel(), "risk")
	_, last := s.take(deliveries, len(all))

	// Each other broker stops leading in turn, while the consumer keeps its messages.
	for _, id := range []api.BrokerID{2, 3} {
		s.c.Crash(id)
		s.awaitCounts("trades", "risk", 0, int64(len(all)))
		s.c.Restart(id)
		for p := range int32(3) {
			s.c.WaitReplicated("trades", p, 1, 2, 3)
		}
	}
	s.must(last.Ack(true))
	s.awaitCounts("trades", "risk", 0, 0)
	s.c.Produce("trades", 1, "unacknowledged")
	got, _ := s.take(deliveries, 1)
	s.same(got, "unacknowledged")

	// Nobody is left to release the message when the consumer's broker crashes.
	s.c.Crash(1)
	s.c.Restart(1)
	s.same(s.drainSQS("risk", 1), "unacknowledged")
	s.awaitCounts("trades", "risk", 0, 0)
}
