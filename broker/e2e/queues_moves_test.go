package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/mqttclient"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// bound declares a durable queue with a binding.
func (p *confirming) bound(queue, exchange string, arguments amqp.Table) {
	p.t.Helper()
	_, err := p.QueueDeclare(queue, true, false, false, false, arguments)
	p.ok(err)
	p.ok(p.QueueBind(queue, queue, exchange, false, nil))
}

// declareReminders declares the delayed-message exchange "later", which leads to the queue "reminders".
func (p *confirming) declareReminders() {
	p.t.Helper()
	p.ok(p.ExchangeDeclare("later", "x-delayed-message", true, false, false, false,
		amqp.Table{"x-delayed-type": "fanout"}))
	p.bound("reminders", "later", nil)
}

// publishDelayed waits for the confirm. Only a delayed-message exchange delays the message.
func (p *confirming) publishDelayed(exchange, key, body string) error {
	confirm, err := p.PublishWithDeferredConfirm(exchange, key, false, false,
		amqp.Publishing{Body: []byte(body), Headers: amqp.Table{"x-delay": 50}})
	if err == nil && !confirm.Wait() {
		err = errors.New("the message was refused")
	}
	return err
}

// leaveWill connects with a will for the MQTT topic "wills", and drops the connection.
func leaveWill(addr, body string) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	will := &mqttclient.Packet{Topic: "wills", Payload: []byte(body), QoS: 1}
	_, err = mqttclient.Connect(conn, mqttclient.Login{ClientID: "device" + body, CleanStart: true, Will: will})
	return err
}

// sendAndReject passes one message through the queue "jobs".
func sendAndReject(ctx context.Context, b *broker.Broker, body string) error {
	jobs := api.QueueRef{Queue: "jobs"}
	sent, err := b.SendMessages(ctx, jobs.Queue, []api.Message{{Value: []byte(body)}})
	if err == nil {
		err = sent[0].Err
	}
	var got []api.Delivery
	for err == nil && len(got) == 0 {
		got, err = b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: jobs, Max: 1, Wait: brokertest.Patience})
	}
	if err != nil {
		return err
	}
	outcomes, err := b.SettleMessages(ctx, jobs, []api.Settlement{{Token: got[0].Token, Verb: api.SettleReject}})
	return errors.Join(append(outcomes, err)...)
}

// wantEachOnce waits until a topic has n different values, and fails if it has any twice.
func wantEachOnce(c *brokertest.Cluster, topic string, n int) {
	c.T.Helper()
	stored := 0
	c.Eventually("all messages reach "+topic, func() error {
		records, values := c.ReadAll(topic, 0), map[string]bool{}
		for _, r := range records {
			values[string(r.GetValue())] = true
		}
		stored = len(records)
		if len(values) != n {
			return fmt.Errorf("it has %d of %d", len(values), n)
		}
		return nil
	})
	if stored != n {
		c.T.Errorf("%s has %d records for %d messages", topic, stored, n)
	}
}

func startBridged(t *testing.T) *brokertest.Cluster {
	return brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		if err := cfg.SetOption("mqtt-addr", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
	}})
}

// An MQTT client repeats the message that has no acknowledgement, so the queue must not have that one.
func TestGracefulStopRepeatsNoBridgedMessage(t *testing.T) {
	t.Parallel()
	c := startBridged(t)
	p := dialConfirming(t, c, 1)
	p.bound("q", mq.TopicExchange, nil)
	id := c.Leader("q", 0)
	conn, err := net.Dial("tcp", c.Broker(id).Addr("mqtt"))
	p.ok(err)
	defer conn.Close()
	device, err := mqttclient.Connect(conn, mqttclient.Login{ClientID: "a"})
	p.ok(err)
	acknowledged := make(chan int, 1)
	go func() {
		for n := 0; ; n++ {
			if err := device.Publish("q", fmt.Sprintf("%08d", n), false); err != nil {
				acknowledged <- n
				return
			}
		}
	}()
	p.expect("q", "00000000")
	c.Stop(id)
	wantEachOnce(c, "q", <-acknowledged)
}

// Each source changes its leader twice: when that stops, and when it takes the leadership back.
func TestRollingRestartRepeatsNoMove(t *testing.T) {
	t.Parallel()
	c := startBridged(t)
	c.CreateTopic("rejected", 1, 3)
	c.CreateTopic("jobs", 1, 3, "queue", "true", "queue.dead.letter.topic", "rejected")
	p, via := dialConfirming(t, c, 1), c.Broker(1)
	p.declareReminders()
	p.declare("expiring", amqp.Table{"x-message-ttl": 0})
	p.bound("wills", mq.TopicExchange, nil)
	kinds := []*struct {
		from, to string
		send     func(body string) error
		sent     int
	}{
		{from: mq.DelayQueue, to: "reminders", send: func(s string) error { return p.publishDelayed("later", "", s) }},
		{from: "expiring", to: "expiring-dead", send: func(s string) error { return p.publishDelayed("", "expiring", s) }},
		{from: "jobs", to: "rejected", send: func(s string) error { return sendAndReject(t.Context(), via, s) }},
		{from: mqtt.StateTopic, to: "wills", send: func(s string) error { return leaveWill(via.Addr("mqtt"), s) }},
	}
	for _, k := range kinds {
		p.ok(k.send("first"))
		k.sent++
	}
	for id := api.BrokerID(1); id <= 3; id++ {
		p, via = dialConfirming(t, c, id%3+1), c.Broker(id%3+1)
		sending, stop := context.WithCancel(t.Context())
		var senders errgroup.Group
		for _, k := range kinds {
			senders.Go(func() (err error) {
				for ; err == nil && sending.Err() == nil; k.sent++ {
					err = k.send(strconv.Itoa(k.sent))
					time.Sleep(time.Millisecond)
				}
				return err
			})
		}
		c.Stop(id)
		c.Restart(id)
		for _, k := range kinds {
			c.AwaitPreferred(k.from)
		}
		stop()
		p.ok(senders.Wait())
		for _, k := range kinds {
			wantEachOnce(c, k.to, k.sent)
		}
	}
}

// The former leader of the delayed messages is left with a copy for a queue that is offline.
func TestElectionRepeatsNoWaitingDelayedMessage(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	p := dialConfirming(t, c, 1)
	p.declareReminders()
	p.ok(p.publishDelayed("later", "", "first"))
	wantEachOnce(c, "reminders", 1)
	c.AwaitPreferred(mq.DelayQueue)
	former := c.Leader(mq.DelayQueue, 0)
	home := former%3 + 1
	_, err := c.Broker(1).CreateTopic(t.Context(), api.CreateTopicRequest{Name: "lone",
		Assignment: [][]api.BrokerID{{home}}, Settings: map[string]string{"queue": "true"}})
	p.ok(err)
	p = dialConfirming(t, c, former)
	p.bound("lone", "later", nil)
	p.send("lone", "+", "before")
	c.Stop(home)
	p.ok(p.publishDelayed("later", "", "waiting"))
	wantEachOnce(c, "reminders", 2)

	c.Isolate(former)
	c.Eventually("the former leader steps down", func() error {
		if status, _ := c.Broker(former).LocalReplica(api.TopicPartition{Topic: mq.DelayQueue}); status.Ready {
			return errors.New("it has not")
		}
		return nil
	})
	c.Restart(home)
	wantEachOnce(c, "lone", 2)
	c.Heal(former)
	c.AwaitReady(former)
	dialConfirming(t, c, former).send("lone", "+", "after") // it follows what the former leader still has
	wantEachOnce(c, "lone", 3)
}

func TestGracefulStopRepeatsNoRedrive(t *testing.T) {
	t.Parallel()
	const total = 1000
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("dead", 1, 3, "queue", "true")
	c.CreateTopic("jobs", 1, 3, "queue", "true")
	dead := newClient(t, c).Queue("dead")
	var letters []*client.Record
	for i := range total {
		letters = append(letters, &client.Record{Value: fmt.Append(nil, i)})
	}
	if err := dead.Send(t.Context(), letters...); err != nil {
		t.Fatal(err)
	}
	var redrive errgroup.Group
	redrive.Go(func() error {
		_, err := dead.RedriveWith(t.Context(), client.RedriveOptions{To: "jobs"})
		return err
	})
	receive(t, c, 1, 1, brokertest.Patience, time.Hour)
	c.Stop(c.Leader("dead", 0))
	if err := redrive.Wait(); err != nil {
		t.Fatal(err)
	}
	wantEachOnce(c, "jobs", total)
}

// awaitStuck waits until the status of each broker has so many warnings of stuck messages, and returns them.
func awaitStuck(c *brokertest.Cluster, n int) (warnings []string) {
	c.T.Helper()
	for _, id := range c.Running() {
		c.Eventually(fmt.Sprintf("the status has %d stuck queues", n), func() error {
			status, err := c.Broker(id).Status(c.T.Context())
			warnings = slices.DeleteFunc(status.Warnings, func(w string) bool { return !strings.Contains(w, "stuck") })
			if err == nil && len(warnings) != n {
				err = fmt.Errorf("it has %q", warnings)
			}
			return err
		})
	}
	return warnings
}

// The dead letters of "one" go to a queue that becomes full. Those of "two" go to such a queue and to another.
func TestDeadLettersBehindFullQueue(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	p, limit := dialConfirming(t, c, 1), amqp.Table{"x-max-length": 2, "x-overflow": "reject-publish"}
	p.bound("one-full", "amq.direct", limit)
	p.bound("two-full", "amq.fanout", limit)
	p.bound("two-free", "amq.fanout", nil)
	bodies := strings.Fields("a b c d")
	for q, exchange := range map[string]string{"one": "amq.direct", "two": "amq.fanout"} {
		p.bound(q, "amq.direct", amqp.Table{"x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": q + "-full"})
		p.send(q, "++++", bodies...)
		p.ok(p.expect(q, bodies...).Nack(true, false))
	}
	if w := awaitStuck(c, 2)[0]; !strings.Contains(w, "in one/0") || !strings.Contains(w, `"one-full" is full`) {
		t.Errorf("the warning is %q", w)
	}
	for _, q := range []string{"one", "two"} {
		id := c.Leader(q, 0)
		c.Stop(id)
		c.Restart(id)
	}
	wantEachOnce(c, "one-full", 2)
	p = dialConfirming(t, c, 1)
	for _, q := range []string{"one-full", "two-full", "two-free"} {
		p.expect(q, bodies...)
		wantEachOnce(c, q, len(bodies))
	}
	awaitStuck(c, 0)
}

func TestTransferRepeatsNoDeadLetterBehindBacklogLimit(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	ctx, b := t.Context(), c.Broker(1)
	c.CreateTopic("slow", 1, 3, "queue", "true", "segment.bytes", "65536", "max.unsettled.bytes", "131072")
	backlog := 0
	c.Eventually("the backlog reaches its limit", func() error {
		sent, err := b.SendMessages(ctx, "slow", []api.Message{{Value: fmt.Appendf(nil, "%40000d", backlog)}})
		if err == nil {
			err = sent[0].Err
		}
		if err == nil {
			backlog++
		}
		if api.CodeOf(err) != api.CodeStorageFull {
			return fmt.Errorf("the queue has %d messages: %v", backlog, err)
		}
		return nil
	})
	p := dialConfirming(t, c, 1)
	p.bound("q", "amq.direct",
		amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "slow"})
	p.send("q", "+", "waiting")
	awaitStuck(c, 1)

	old := c.Leader("q", 0)
	next := old%3 + 1
	target := api.ReassignPartition{TopicPartition: api.TopicPartition{Topic: "q"},
		Replicas: []api.BrokerID{next, next%3 + 1, old}}
	p.ok(errors.Join(b.Reassign(ctx, api.ReassignRequest{Partitions: []api.ReassignPartition{target}})...))
	c.Eventually("the leadership moves", func() error {
		if c.Leader("q", 0) != next {
			return errors.New("it has not")
		}
		return nil
	})
	_, err := b.AlterTopic(ctx, api.AlterTopicRequest{Name: "slow", Set: map[string]string{"max.unsettled.bytes": "0"}})
	p.ok(err)
	p.send("q", "+", "last")
	wantEachOnce(c, "slow", backlog+2)
}

func TestClientsCannotBlockDelayedMessages(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true, Brokers: 1})
	p := dialConfirming(t, c, 1)
	p.declareReminders()
	arrives := func(body string) {
		t.Helper()
		p.ok(p.publishDelayed("later", "", body))
		p.expect("reminders", body)
	}
	arrives("the first")

	p.send(mq.DelayQueue, "+", "stray")
	p.ok(p.QueueBind(mq.DelayQueue, "", "later", false, nil))
	arrives("after a message and a binding")
	wantEachOnce(c, mq.DelayQueue, 2)

	c.Produce(mq.DelayQueue, 0, "stray")
	arrives("after a record")

	_, err := p.Consume(mq.DelayQueue, "", false, false, false, false, nil)
	p.ok(err)
	arrives("beside a consumer")

	builder := record.NewBuilder(record.BuilderOptions{})
	p.ok(builder.Append(record.Record{}))
	batch, err := builder.Take()
	p.ok(err)
	_, err = c.Broker(1).Append(t.Context(),
		api.AppendRequest{TopicPartition: api.TopicPartition{Topic: mq.DelayQueue}, Batch: batch, TransactionalID: "open"})
	if api.CodeOf(err) != api.CodePolicyViolation {
		t.Errorf("a transaction gets %v", err)
	}

	tx, err := p.conn.Channel() // a commit to two queues is a transaction of the broker
	p.ok(err)
	p.ok(tx.Tx())
	p.ok(tx.Publish("", "reminders", false, false, amqp.Publishing{Body: []byte("tx")}))
	p.ok(tx.Publish("later", "", false, false, amqp.Publishing{Body: []byte("tx"), Headers: amqp.Table{"x-delay": 50}}))
	p.ok(tx.TxCommit())
	p.expect("reminders", "tx", "tx")
}

func TestLargeDeadLetterDoesNotBlockVolatileQueue(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true, Brokers: 1})
	c.CreateTopic("small", 1, 1, "queue", "true", "max.message.bytes", "2048")
	p := dialConfirming(t, c, 1)
	_, err := p.QueueDeclare("q", false, false, true, false,
		amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "small"})
	p.ok(err)
	p.send("q", "++", "a", strings.Repeat("x", 4096))
	p.expect("small", "a")
	p.send("q", "+", "b")
	p.expect("small", "b")
}
