package amqpmirror

import (
	"context"
	"errors"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
)

func TestSwitchoverAndBack(t *testing.T) {
	east, west := start(t), start(t)
	ctx := t.Context()
	for _, name := range []string{"shop", "old"} {
		east.ok(east.topology.AlterVHost(ctx, mq.AlterVHost{VHost: mq.VHost{Name: name, DefaultQueueType: "quorum"}}))
	}
	east.ok(east.channelIn("shop").QueueDeclare("carts", true, false, false, false, nil))
	east.must(east.channelIn("old").ExchangeDeclare("x", "direct", true, false, false, false, nil))
	east.policy("limit", "^billing$", mq.Table{"max-length": int64(70)})
	east.ok(east.topology.AlterPolicy(ctx, mq.AlterPolicy{Policy: mq.Policy{Name: mq.Name{VHost: "/", Name: "limit"},
		Pattern: "^billing$", Operator: true, Definition: mq.Table{"max-length": int64(75)}}}))
	east.parameter(mq.VHostLimit, "old", mq.MaxQueues, "5")
	east.parameter(mq.VHostLimit, "shop", mq.MaxQueues, "5")
	east.parameter(mq.GlobalParameter, "/", mq.ClusterName, `"east"`)
	west.parameter(mq.GlobalParameter, "/", mq.ClusterName, `"west"`)
	east.exchange("front", "fanout")
	east.exchange("orders", "topic")
	east.exchange("unused", "direct")
	east.must(east.channel().ExchangeBind("orders", "", "front", false, nil))
	east.queue("billing", amqp.Table{"x-max-priority": 5}, "orders", "paid", "draft")
	east.queue("history", amqp.Table{"x-queue-type": "stream"}, "orders", "#")
	east.queue("reader", amqp.Table{"x-source-topic": "history"}, "")
	east.ok(east.channel().QueueDeclare("", true, false, false, false, nil))
	east.subscribe()
	east.publish("front", "paid", "first", true)
	east.send("red", "red 1", 0)
	west.follow(east, linkName, ".*")

	want := east.definitions()
	west.must(west.switchOver())
	west.awaitDefinitions(want)
	west.publish("front", "paid", "second", true)
	west.expect("billing", "first", "second")
	west.expect("reader", "first", "second")
	west.send("blue", "blue", 0)
	west.send("red", "red 2", 0)
	west.subscribe("red 1", "red 2")
	east.publish("front", "paid", "at the old address", false)
	east.refused(east.channel().QueueBind("billing", "late", "orders", false, nil), "belongs to mirror")

	// The old source gets these changes although it does not follow when they are made.
	east.ok(east.b.PauseMirror(ctx, mirror.Ref{Name: linkName}))
	ch := west.channel()
	west.must(errors.Join(ch.QueueUnbind("billing", "draft", "orders", nil), ch.ExchangeDelete("unused", false, false),
		ch.ExchangeUnbind("orders", "", "front", false, nil), ch.QueueBind("billing", "sent", "orders", false, nil),
		errorOf(ch.QueueDelete("reader", false, false, false))))
	west.ok(west.topology.AlterVHost(ctx, mq.AlterVHost{VHost: mq.VHost{Name: "old"}, Delete: true}))
	west.policy("limit", "^billing$", mq.Table{"max-length": int64(80)})
	west.parameter(mq.VHostLimit, "shop", mq.MaxQueues, "6")
	west.queue("new", nil, "orders", "new")
	east.ok(east.b.ResumeMirror(ctx, mirror.Ref{Name: linkName}))

	want = west.definitions()
	east.must(east.switchOver())
	east.awaitDefinitions(want)
	east.publish("orders", "draft", "unbound", true)
	east.publish("orders", "sent", "third", true)
	east.expect("billing", "third")

	east.policy("limit", "", nil)
	east.must(east.channel().QueueUnbind("billing", "sent", "orders", nil))
	west.awaitDefinitions(east.definitions())
}

func TestDemotedSource(t *testing.T) {
	east, west := start(t), start(t)
	east.exchange("orders", "topic")
	east.queue("billing", nil, "orders", "paid")
	east.c.CreateTopic("plain", 1, 1)
	consumer := east.channel()
	east.ok(consumer.QueueDeclare("brief", true, true, false, false, nil))
	east.ok(consumer.Consume("brief", "", false, false, false, false, nil))
	west.follow(east, linkName, ".*")
	want := east.definitions()

	west.holdFinal.Store(true)
	done := make(chan error, 1)
	go func() { done <- west.switchOver() }()
	east.until("the demotion", func() bool { return east.status().State == mirror.Demoted })
	east.must(consumer.Close())
	for _, err := range []error{
		east.channel().QueueBind("billing", "late", "orders", false, nil),
		east.channel().QueueUnbind("billing", "paid", "orders", nil),
		errorOf(east.channel().QueueDelete("billing", false, false, false)),
		errorOf(east.channel().QueueDeclare("plain", true, false, false, false, amqp.Table{"x-queue-type": "stream"})),
		errorOf(east.channel().QueueDeclare("late", true, false, false, false, amqp.Table{"x-source-topic": "plain"})),
	} {
		east.refused(err, "belongs to mirror")
	}
	brief, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	_, err := east.topology.DeleteExchange(brief, mq.DeleteExchange{Name: mq.Name{VHost: "/", Name: "orders"}})
	east.refused(err, "try again shortly")
	east.queue("billing", nil, "orders", "paid") // A client that reconnects repeats its declarations.
	west.holdFinal.Store(false)
	west.must(<-done)

	east.awaitRounds()
	east.awaitDefinitions(want)
	west.awaitDefinitions(want)
	east.must(east.switchOver())
	east.publish("", "brief", "kept", true)
	east.expect("brief", "kept")
}

func TestStandbyAndFailover(t *testing.T) {
	east, west := start(t), start(t)
	east.exchange("orders", "topic")
	east.queue("billing", nil, "orders", "paid")
	east.queue("gone", nil, "orders", "paid")
	east.queue("idle", nil, "")
	east.ok(east.channel().Consume("idle", "", false, false, false, false, nil))
	east.policy("expiry", "^idle$", mq.Table{"expires": int64(1000)})
	east.subscribe()
	east.publish("orders", "paid", "first", true)
	west.follow(east, linkName, ".*")
	west.awaitDefinitions(east.definitions())

	west.queue("billing", nil, "orders", "paid")
	west.refused(errorOf(west.channel().QueueDelete("billing", false, false, false)), "belongs to mirror")
	west.must(west.channel().ExchangeDelete("orders", false, false))
	east.ok(east.channel().QueueDelete("gone", false, false, false))
	west.awaitDefinitions(east.definitions())

	// A queue of the standby expires after a longer time, which shows that the copy would have expired.
	west.queue("clock", amqp.Table{"x-expires": 1500}, "")
	west.until("the own queue expires", func() bool { return !west.hasTopic("clock") })
	if !west.hasTopic("idle") || !west.hasTopic("gone") {
		t.Fatal("the standby has deleted a mirrored topic")
	}

	east.send("red", "scheduled", 3*time.Second)
	west.until("the scheduled message is copied", func() bool {
		d, err := west.b.DescribeTopic(t.Context(), mq.SchedulerQueue)
		return err == nil && d.Partitions[0].HighWatermark > 0
	})
	west.awaitRounds()
	east.c.Crash(1)
	west.ok(west.b.PromoteMirror(t.Context(), mirror.PromoteRequest{Name: linkName, Force: true}))
	west.publish("orders", "paid", "second", true)
	west.expect("billing", "first", "second")
	west.awaitPrice("scheduled")
}

// awaitPrice waits for the first message of the subscription in subscribe.
func (s *site) awaitPrice(body string) {
	s.Helper()
	d, err := s.topology.DescribeTopology(s.Context(), mq.Scope{})
	s.must(err)
	for _, b := range d.Bindings {
		if b.Source == mq.TopicExchange {
			s.expect(b.Destination, body)
			return
		}
	}
	s.Fatal("the subscription has no binding")
}

func TestRestoredSchedulerRoutesItsMessages(t *testing.T) {
	s := start(t, func(cfg *broker.Config) { cfg.Seams.ObjectStore = objectstore.NewMemory(1) })
	ctx, backups := t.Context(), inspect.Of(s.b).Backups
	s.subscribe()
	s.send("red", "scheduled", 3*time.Second)
	var saved backup.Info
	s.c.Eventually("the backup", func() (err error) {
		saved, err = backups.Create(ctx, backup.CreateOptions{})
		return err
	})
	s.must(s.b.DeleteTopic(ctx, api.DeleteTopicRequest{Name: mq.SchedulerQueue}))
	s.must(backups.RestoreTopic(ctx, saved.ID, mq.SchedulerQueue, mq.SchedulerQueue))
	s.until("the topic is the scheduler's queue again", func() bool {
		q, err := s.directory.QueueOfTopic(ctx, mq.SchedulerQueue)
		return err == nil && q.IsScheduler()
	})
	s.must(backups.ResumeRetention(ctx, mq.SchedulerQueue))
	s.awaitPrice("scheduled")
}

func TestOwnDefinitions(t *testing.T) {
	east, west := start(t), start(t)
	for s, name := range map[*site]string{east: "east", west: "west"} {
		s.exchange("events", "fanout")
		s.queue(name+".log", nil, "events", "")
	}
	east.exchange("clash", "topic")
	east.queue("east.billing", nil, "clash", "#")
	east.queue("east.name", nil, "")
	east.queue("local", nil, "")
	east.policy("short", `\.log$`, mq.Table{"message-ttl": int64(60_000)})
	east.must(east.channel().ExchangeBind("events", "", "amq.fanout", false, nil))
	west.exchange("clash", "direct")
	west.ok(west.channel().QueueDeclare("east.name", false, false, false, false, nil))
	west.follow(east, linkName, `east\..*`)
	east.follow(west, "other", `west\..*`)

	for _, text := range []string{`exchange "clash": this cluster defines it differently`,
		`binding of queue "east.billing"`, `"east.name": another queue`, `"short": it would change the queue "west.log"`,
		`binding of exchange "events"`, "queues (1) and their bindings are not copied"} {
		west.awaitWarning(text)
	}
	west.refused(west.switchOver(), "--allow-state-loss", `"short"`)
	if west.has("policy {") || !west.has("{/ clash} direct") || !west.has("{/ events east.log") {
		t.Fatalf("the target has %q", west.definitions())
	}

	// Each cluster's publishers reach its own queue, although the exchange also has a read-only one.
	east.until("the other queue is bound", func() bool { return east.has("{/ events west.log") })
	for s, name := range map[*site]string{east: "east", west: "west"} {
		s.publish("events", "", name, true)
		s.expect(name+".log", name)
	}

	ch := west.channel()
	west.must(errors.Join(ch.ExchangeDelete("clash", false, false),
		errorOf(ch.QueueDelete("east.name", false, false, false)), ch.ExchangeBind("events", "", "amq.fanout", false, nil)))
	west.policy("short", `\.log$`, mq.Table{"message-ttl": int64(60_000)})
	west.must(west.switchOver())
	west.publish("clash", "key", "moved", true)
	west.expect("east.billing", "moved")
	// At the old source, a confirm would hide that the queue east.log misses the message.
	east.queue("local", nil, "events", "")
	east.publish("events", "", "at the old address", false)
}

func TestCopiedPolicyKeepsTheTargetsAlternateExchange(t *testing.T) {
	east, west := start(t), start(t)
	west.exchange("events", "direct")
	west.exchange("unrouted", "fanout")
	west.queue("leftovers", nil, "unrouted", "")
	west.policy("own", "^events$", mq.Table{"alternate-exchange": "unrouted"})
	east.policy("all", "^events$", mq.Table{"alternate-exchange": "elsewhere"})
	west.follow(east, linkName, `east\..*`)
	west.awaitWarning(`policy "all": it would change the routes`)
	west.publish("events", "unbound", "kept", true)
	west.expect("leftovers", "kept")
}

func TestCopiedLimitsSpareTheTargetsQueues(t *testing.T) {
	east, west := start(t), start(t)
	west.queue("own", nil, "")
	east.parameter(mq.VHostLimit, "/", mq.MaxConnections, "0")
	east.ok(east.topology.AlterPolicy(t.Context(), mq.AlterPolicy{Policy: mq.Policy{Name: mq.Name{VHost: "/", Name: "cap"},
		Operator: true, Definition: mq.Table{"max-length": int64(0)}}}))
	west.follow(east, linkName, ".*")
	west.awaitWarning(`parameter "max-connections": its virtual host has queues that are writable`)
	west.awaitWarning(`operator policy "cap": it would change the queue "own"`)
	if west.has("parameter {") || west.has("policy {") {
		t.Errorf("the target has %q", west.definitions())
	}
}
