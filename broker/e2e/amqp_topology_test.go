package e2e

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

type topologyCluster struct {
	*brokertest.Cluster
	topologies sync.Map
}

func startTopology(t *testing.T) *topologyCluster {
	c := &topologyCluster{}
	c.Cluster = brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		id := cfg.ID
		cfg.AutoBalanceLeaders = false // a change of leader may repeat a dead letter
		cfg.Seams.Topology = func(t mq.Topology, _ mq.Directory) { c.topologies.Store(id, t) }
	}})
	return c
}

func (c *topologyCluster) at(id api.BrokerID) mq.Topology {
	t, _ := c.topologies.Load(id)
	return t.(mq.Topology)
}

// ok fails the test if a call's last result is an error.
func (c *topologyCluster) ok(results ...any) {
	c.T.Helper()
	if err := results[len(results)-1]; err != nil {
		c.T.Fatal(err)
	}
}

func (c *topologyCluster) refused(code int) func(...any) {
	return func(results ...any) {
		c.T.Helper()
		if e, _ := results[len(results)-1].(*amqp.Error); e == nil || e.Code != code {
			c.T.Fatalf("got %v, want reply code %d", results, code)
		}
	}
}

func (c *topologyCluster) dial(id api.BrokerID, vhost string) (*amqp.Connection, *amqp.Channel) {
	c.T.Helper()
	conn, err := amqp.DialConfig(c.AMQPURL(id), amqp.Config{Vhost: vhost})
	c.ok(err)
	c.T.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	c.ok(err)
	c.ok(ch.Confirm(false))
	return conn, ch
}

func (c *topologyCluster) channel(id api.BrokerID) *amqp.Channel {
	_, ch := c.dial(id, "/")
	return ch
}

// reaches publishes a message through one channel and gets it through another.
func (c *topologyCluster) reaches(from *amqp.Channel, exchange, key string, to *amqp.Channel, queue string) {
	c.T.Helper()
	confirm, err := from.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{})
	c.ok(err)
	confirmed := confirm.Wait()
	if _, got, err := to.Get(queue, true); !confirmed || !got {
		c.T.Fatalf("%q to %q: confirmed %t, received %t: %v", key, queue, confirmed, got, err)
	}
}

func (c *topologyCluster) has(id api.BrokerID, queues, bindings int) error {
	d, err := c.at(id).DescribeTopology(c.T.Context(), mq.Scope{})
	if err == nil && (len(d.Queues) != queues || len(d.Bindings) != bindings) {
		err = fmt.Errorf("broker %d has %+v and %+v", id, d.Queues, d.Bindings)
	}
	return err
}

func (c *topologyCluster) hasTopic(name string) bool {
	return !c.Broker(1).Metadata([]string{name}).Topics[0].Unknown
}

func (c *topologyCluster) awaitClosed(conn *amqp.Connection) {
	c.Eventually("the client is disconnected", func() error {
		if !conn.IsClosed() {
			return errors.New("it is connected")
		}
		return nil
	})
}

func TestAMQPQueuesAndTheirTopics(t *testing.T) {
	t.Parallel()
	c, ctx := startTopology(t), t.Context()
	c.ok(c.has(1, 0, 0))
	if _, err := c.Broker(1).CreateTopic(ctx, api.CreateTopicRequest{Name: mq.RegistryTopic}); err == nil ||
		c.hasTopic(mq.RegistryTopic) {
		t.Fatal("the registry's topic exists before its first use")
	}
	var wg sync.WaitGroup
	for _, id := range c.Running() {
		wg.Go(func() {
			d := mq.QueueDefinition{Name: mq.Name{VHost: "/", Name: "a.b"}, Durable: true}
			if _, err := c.at(id).DeclareQueue(ctx, mq.DeclareQueue{QueueDefinition: d}); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	one, two := c.channel(1), c.channel(2)
	c.CreateTopic("native", 1, 3, "queue", "true")
	c.reaches(one, "", "native", two, "native")
	for _, name := range []string{"native", "a_b", mq.RegistryTopic} {
		c.ok(one.QueueDeclare(name, true, false, false, false, amqp.Table{"x-max-length": 5}))
		c.ok(one.QueueBind(name, name, "amq.direct", false, nil))
		c.reaches(two, "amq.direct", name, one, name)
	}
	c.CreateTopic("plain", 1, 3)
	for _, name := range []string{"native", "plain"} {
		c.refused(406)(c.channel(3).QueueDeclare(name, true, false, false, false, nil))
	}

	c.ok(c.Broker(3).DeleteTopic(ctx, api.DeleteTopicRequest{Name: "native"}))
	c.refused(404)(c.channel(3).QueueDeclarePassive("native", true, false, false, false, nil))
	c.ok(c.Broker(3).DeleteTopic(ctx, api.DeleteTopicRequest{Name: "a_b"}))
	c.Eventually("the queues follow their topics", func() error { return c.has(2, 2, 1) })

	c.ok(c.at(1).AlterVHost(ctx, mq.AlterVHost{VHost: mq.VHost{Name: "v"}}))
	conn, other := c.dial(2, "v")
	c.ok(other.QueueDeclare("a.b", true, false, false, false, nil))
	existed := c.hasTopic("vhost.v.a.b")
	c.ok(c.at(3).AlterVHost(ctx, mq.AlterVHost{VHost: mq.VHost{Name: "v"}, Delete: true}))
	c.awaitClosed(conn)
	if !existed || c.hasTopic("vhost.v.a.b") {
		t.Error("the topic does not come and go with its vhost")
	}

	c.ok(one.QueueDeclare("volatile", false, false, false, false, nil))
	c.StopAll()
	for id := range api.BrokerID(3) {
		c.Launch(id + 1)
	}
	c.AwaitReady(1)
	c.Eventually("only durable queues are left", func() error { return c.has(1, 2, 1) })
}

func TestAMQPServerNamedQueues(t *testing.T) {
	t.Parallel()
	c := startTopology(t)
	conn, one := c.dial(1, "/")
	two, three := c.channel(2), c.channel(3)
	declare := func(ch *amqp.Channel) {
		c.ok(ch.ExchangeDeclare("x", "topic", false, true, false, false, nil))
		c.ok(ch.QueueDeclare("named", false, false, false, false, nil))
		c.ok(ch.QueueBind("named", "n", "x", false, nil))
	}
	declare(one)
	leader := c.Broker(c.Leader(mq.RegistryTopic, 0))
	before, _ := leader.LocalReplica(api.TopicPartition{Topic: mq.RegistryTopic})
	declare(two)
	private, err := one.QueueDeclare("", false, false, true, false, nil)
	c.ok(err)
	c.reaches(two, "", private.Name, one, private.Name)
	c.refused(405)(c.channel(2).QueueDeclarePassive(private.Name, false, false, false, false, nil))
	if list, err := c.at(3).QueueStatuses(t.Context(), mq.Scope{}); len(list) != 2 {
		t.Errorf("queues: %+v, %v", list, err)
	}
	c.ok(one.QueueDelete(private.Name, false, false, false))
	c.refused(404)(c.channel(2).QueueDeclarePassive(private.Name, false, false, false, false, nil))
	after, _ := leader.LocalReplica(api.TopicPartition{Topic: mq.RegistryTopic})
	if after.Term == before.Term && after.LastIndex != before.LastIndex {
		t.Errorf("the registry was written: index %d, then %d", before.LastIndex, after.LastIndex)
	}

	shared, err := one.QueueDeclare("", false, false, false, false, nil)
	c.ok(err)
	c.ok(two.QueueBind(shared.Name, "s.#", "x", false, nil))
	c.reaches(three, "x", "s", two, shared.Name)
	c.refused(406)(c.channel(2).ExchangeDelete("x", true, false))
	c.ok(three.QueueDelete(shared.Name, false, false, false))
	private, err = one.QueueDeclare("", false, false, true, false, nil)
	c.ok(err)
	c.ok(one.QueueBind(private.Name, "p", "x", false, nil))
	c.ok(two.QueueUnbind("named", "n", "x", nil))
	c.ok(conn.Close())
	c.ok(c.has(3, 1, 0))
	c.refused(404)(three.ExchangeDeclarePassive("x", "topic", false, true, false, false, nil))
}

func TestAMQPClientRedeclaresAfterLosingItsBroker(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"crash", "stop", "isolation", "set aside"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			c := startTopology(t)
			if fault == "isolation" {
				c.KeepInService()
			}
			c.channel(1)
			victim := c.Leader(mq.RegistryTopic, 0)
			conn, ch := c.dial(victim, "/")
			c.ok(ch.QueueDeclare("mine", false, false, true, false, nil))
			c.ok(ch.QueueBind("mine", "", "amq.fanout", false, nil))
			other := victim%3 + 1
			c.refused(405)(c.channel(other).QueueDeclare("mine", false, false, true, false, nil))

			began := time.Now()
			map[string]func(api.BrokerID){
				"crash": c.Crash, "stop": c.Stop, "isolation": c.Isolate, "set aside": c.Isolate,
			}[fault](victim)
			ch = c.channel(other)
			c.ok(ch.ExchangeDeclare("x", "direct", true, false, false, false, nil))
			t.Log("first change after", time.Since(began))
			c.ok(ch.QueueDeclare("mine", false, false, true, false, nil))
			t.Log("declared again after", time.Since(began))
			c.ok(c.has(other, 1, 0))
			c.ok(ch.QueueDeclare("durable", true, false, false, false, nil))
			t.Log("durable queue after", time.Since(began))
			c.reaches(ch, "", "durable", ch, "durable")
			switch fault {
			case "isolation":
				c.Heal(victim)
				c.awaitClosed(conn)
			case "set aside":
				c.awaitClosed(conn)
				c.Heal(victim)
				c.Eventually("the broker is in service again", c.Broker(victim).CaughtUp)
			default:
				return
			}
			c.reaches(c.channel(victim), "", "mine", ch, "mine")
		})
	}
}

func TestAMQPFirstUseWithABrokerOffline(t *testing.T) {
	t.Parallel()
	c := startTopology(t)
	c.Stop(3)
	c.Eventually("broker 3 counts as offline", func() error {
		if inside(c.Broker(1)).Alive()[3] {
			return errors.New("it counts as alive")
		}
		return nil
	})
	ch := c.channel(1)
	c.ok(ch.QueueDeclare("q", true, false, false, false, nil))
	c.reaches(ch, "", "q", ch, "q")
	c.Restart(3)
	c.WaitReplicated("q", 0, 1, 2, 3)
	c.Stop(1)
	c.reaches(c.channel(3), "", "q", c.channel(2), "q")
}
