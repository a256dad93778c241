package e2e

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/client"
)

// channel is an AMQP client.
type channel struct {
	*amqp.Channel
	t *testing.T
}

func (s suite) amqp(id api.BrokerID) channel {
	conn, err := amqp.Dial(s.cluster.AMQPURL(id))
	must(s.T, err)
	s.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(s.T, err)
	return channel{ch, s.T}
}

// bind declares a durable queue that is bound to amq.topic.
func (c channel) bind(queue, key string, arguments amqp.Table) channel {
	c.t.Helper()
	_, err := c.QueueDeclare(queue, true, false, false, false, arguments)
	must(c.t, err)
	must(c.t, c.QueueBind(queue, key, mq.TopicExchange, false, nil))
	return c
}

func (c channel) publish(exchange, key string, m amqp.Publishing) {
	c.t.Helper()
	must(c.t, c.Confirm(false))
	confirm, err := c.PublishWithDeferredConfirm(exchange, key, false, false, m)
	must(c.t, err)
	if !confirm.Wait() {
		c.t.Fatalf("%.20q was not confirmed", key)
	}
}

func (c channel) send(key, body string) {
	c.t.Helper()
	c.publish(mq.TopicExchange, key, amqp.Publishing{Body: []byte(body)})
}

// get does not wait: the acknowledgement of a message says that the queue has it.
func (c channel) get(queue, body string) amqp.Delivery {
	c.t.Helper()
	d, _, err := c.Get(queue, true)
	must(c.t, err)
	if string(d.Body) != body {
		c.t.Fatalf("%s has %q, want %q", queue, d.Body, body)
	}
	return d
}

// tenantCrossings uses the same names in two tenants.
func tenantCrossings(s secured) {
	acme, err := client.LoadTLS(filepath.Join(s.dir, "acme"))
	must(s.T, err)
	type side struct {
		queue    channel
		sub, pub *device
	}
	sides := map[string]side{}
	for name, config := range map[string]*tls.Config{"default": s.certified, "acme": acme} {
		config = config.Clone()
		config.ServerName = "127.0.0.1"
		conn, err := amqp.DialTLS_ExternalAuth("amqps://"+s.cluster.Broker(1).Addr("amqp"), config)
		must(s.T, err)
		defer conn.Close()
		ch, err := conn.Channel()
		must(s.T, err)
		connect := func() *device { return s.dialTLS(config, packet.V5).connect(packet.Login{}) }
		sides[name] = side{channel{ch, s.T}.bind("same", "same", nil), connect().subscribeQoS1("$topic/same"), connect()}
		sides[name].sub.subscribeQoS1("same")
	}
	for name, of := range sides {
		of.pub.publish("same", name+" up")
		of.queue.send("same", name+" down")
	}
	for name, of := range sides {
		up, down := name+" up", name+" down"
		of.sub.wantAll("same "+up, "same "+down, "$topic/same "+up, "$topic/same "+down)
		of.queue.get("same", up)
		of.queue.get("same", down)
		of.queue.get("same", "")
	}
}

func TestBridge(t *testing.T) {
	t.Parallel()
	cluster := brokertest.Start(t, brokertest.Options{AMQP: true, Tune: withMQTT})
	cluster.CreateTopic("sensors", 3, 3, mqtt.FiltersSetting, "sensors/#")
	for _, test := range []struct {
		name string
		run  func(suite)
	}{
		{"one side", oneSide}, {"both ways", bothWays}, {"order", bridgeOrder}, {"indirect", indirect},
		{"transaction", bridgeTransaction}, {"full queue", fullQueue}, {"unfit", unfit}, {"refused", refusedByMQTT},
		{"mandatory", bridgeMandatory}, {"setting", bridgeSetting},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(suite{t, cluster}) })
	}
}

// oneSide needs a cluster that has served neither protocol.
func oneSide(s suite) {
	s.clean(1).publish("alone", "")
	if _, err := s.cluster.Broker(1).DescribeTopic(s.Context(), mq.RegistryTopic); err == nil {
		s.Error("an MQTT message has created the registry")
	}
}

func bothWays(s suite) {
	c := s.amqp(1).bind("both", "sensors.both.#", nil)
	sub := s.clean(3).subscribeQoS1("sensors/both/#")
	s.persistent(2, "both", false).subscribeQoS1("sensors/both/down").disconnect()
	s.clean(2).publish("sensors/both/up", "up", packet.Property{ID: packet.ContentType, Text: "a/b"},
		packet.Property{ID: packet.UserProperty, Name: "unit", Text: "C"})
	up := c.get("both", "up")
	if up.Exchange != mq.TopicExchange || up.RoutingKey != "sensors.both.up" || up.ContentType != "a/b" ||
		up.DeliveryMode != amqp.Persistent || up.Headers["unit"] != "C" {
		s.Errorf("got %+v", up)
	}
	sub.wantAll("sensors/both/up up")

	// The headers of a message that has crossed do not keep another from crossing.
	up.Headers["mqtt-client-id"], up.Headers["mqtt-qos"], up.Headers["BCC"] = "both", "0", []any{"secret"}
	c.publish(mq.TopicExchange, "sensors.both.down",
		amqp.Publishing{Body: []byte("down"), Headers: up.Headers, CorrelationId: "c", Expiration: "600000"})
	down := sub.take()
	if down.Topic != "sensors/both/down" || down.Properties.Text(packet.CorrelationData) != "c" ||
		userProperty(down, "unit") != "C" || userProperty(down, "BCC") != "" ||
		down.Properties.Number(packet.MessageExpiry, 0) == 0 {
		s.Errorf("got %+v", down)
	}
	s.persistent(1, "both", true).wantAll("sensors/both/down down")
	c.get("both", "down")

	_ = s.dial(2, packet.V5).connect(packet.Login{Will: new(message("sensors/both/up", "will"))}).conn.Close()
	sub.wantAll("sensors/both/up will") // and no second copy before it
	c.get("both", "will")
	c.get("both", "")
}

// bridgeMandatory has the subscribers that only the coordinator knows, and a topic that Kafka consumers may read.
func bridgeMandatory(s suite) {
	s.persistent(2, "mandatory", false).subscribeQoS1("mandatory/offline").disconnect()
	s.clean(3).subscribeQoS1("$share/group/mandatory/shared")
	c := s.amqp(1)
	returns := c.NotifyReturn(make(chan amqp.Return, 4))
	must(s.T, c.Confirm(false))
	for key, want := range map[string]int{
		"mandatory.offline": 0, "mandatory.shared": 0, "sensors.mandatory": 0, "mandatory.nobody": 1,
	} {
		confirm, err := c.PublishWithDeferredConfirm(mq.TopicExchange, key, true, false, amqp.Publishing{Body: []byte("m")})
		must(s.T, err)
		if !confirm.Wait() || len(returns) != want {
			s.Fatalf("%s: confirmed: %t, %d returns", key, confirm.Acked(), len(returns))
		}
		for range want {
			<-returns
		}
	}
	s.persistent(1, "mandatory", true).wantAll("mandatory/offline m")
}

// bridgeOrder mixes the QoS levels, and so the paths to MQTT's log.
func bridgeOrder(s suite) {
	const count = 300
	c := s.amqp(1).bind("order", "order.*", nil)
	deliveries, err := c.Consume("order", "", true, false, false, false, nil)
	must(s.T, err)
	pub := s.persistent(2, "order", false)
	for i := range count {
		m := message(fmt.Sprint("order/", i%7), fmt.Sprint(i))
		m.QoS, m.ID = byte(i%3), uint16(i+1)
		if m.QoS == 0 {
			m.ID = 0
		}
		pub.send(m)
	}
	for i := range count {
		select {
		case d := <-deliveries:
			if string(d.Body) != fmt.Sprint(i) {
				s.Fatalf("message %d is %q", i, d.Body)
			}
		case <-time.After(brokertest.Patience):
			s.Fatalf("message %d is missing", i)
		}
	}
}

func indirect(s suite) {
	c, sub := s.amqp(2), s.clean(1).subscribeQoS1("indirect/#")
	must(s.T, c.ExchangeDeclare("front", "fanout", true, false, false, false, nil))
	c.publish("front", "indirect.unbound", amqp.Publishing{})
	must(s.T, c.ExchangeBind(mq.TopicExchange, "", "front", false, nil))
	c.publish("front", "indirect.bound", amqp.Publishing{Body: []byte("bound")})
	sub.wantAll("indirect/bound bound")

	c.bind("expiring", "unused", amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": mq.TopicExchange,
		"x-dead-letter-routing-key": "indirect.dead"})
	c.publish("", "expiring", amqp.Publishing{Body: []byte("dead")})
	sub.wantAll("indirect/dead dead")
}

func bridgeTransaction(s suite) {
	c, sub := s.amqp(2).bind("tx", "sensors.tx", nil), s.clean(1).subscribeQoS1("sensors/tx")
	must(s.T, c.Tx())
	for _, end := range []struct {
		body string
		call func() error
	}{{"rolled back", c.TxRollback}, {"committed", c.TxCommit}} {
		must(s.T, c.Publish(mq.TopicExchange, "sensors.tx", false, false, amqp.Publishing{Body: []byte(end.body)}))
		must(s.T, end.call())
	}
	sub.wantAll("sensors/tx committed")
	c.get("tx", "committed")
}

func fullQueue(s suite) {
	c := s.amqp(1).bind("full", "full", amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	sub := s.clean(3).subscribeQoS1("full")
	pub := s.clean(2, number(packet.SessionExpiry, 600)).publish("full", "fits")
	for _, payload := range []string{"same", "packet ID"} {
		m := message("full", payload)
		m.QoS = 2
		pub.send(m).want(packet.PubRec, packet.ImplementationSpecificError)
	}
	pub.send(message("full", "5")).want(packet.PubAck, packet.ImplementationSpecificError)
	s.persistent(2, "full", false).publish("full", "3.1.1").ping()
	sub.wantAll("full fits", "full same", "full packet ID", "full 5", "full 3.1.1")
	c.get("full", "fits")
	c.get("full", "")
}

func unfit(s suite) {
	c, sub := s.amqp(1).bind("all", "#", nil), s.clean(2).subscribeQoS1("unfit/#")
	s.clean(1).publish("$unfit", "$").publish(strings.Repeat("x", 256), "long").publish("fit", "fit")
	c.get("all", "fit")
	_, err := c.QueueDelete("all", false, false, false)
	must(s.T, err)
	c.send("unfit.*", "wildcard")
	c.send("unfit.large", strings.Repeat("x", mqtt.MaxMessage+mqtt.RecordOverhead))
	c.send("unfit.not", "fit")
	sub.wantAll("unfit/not fit")
}

// refusedByMQTT sends a message that is too large for its MQTT topic, directly and through an outbox.
func refusedByMQTT(s suite) {
	s.cluster.CreateTopic("small", 1, 3, mqtt.FiltersSetting, "small", "max.message.bytes", "1024")
	c, pub := s.amqp(1).bind("small-queue", "small", nil), s.clean(1)
	for _, retain := range []bool{false, true} {
		m := message("small", strings.Repeat("x", 2048))
		m.Retain = retain
		pub.send(m).want(packet.PubAck, packet.ImplementationSpecificError)
	}
	pub.publish("small", "fits")
	c.get("small-queue", "fits")
}

func bridgeSetting(s suite) {
	c, sub := s.amqp(1).bind("setting", "setting", nil), s.clean(1).subscribeQoS1("setting")
	must(s.T, s.set(mqtt.BridgeSetting, "false"))
	c.send("setting", "AMQP")
	s.clean(1).publish("setting", "MQTT")
	sub.wantAll("setting MQTT")
	c.get("setting", "AMQP")
	c.get("setting", "")
}
