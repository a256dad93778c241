package e2e

import (
	"context"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

func withMQTT(cfg *broker.Config) {
	if err := cfg.SetOption("mqtt-addr", "127.0.0.1:0"); err != nil {
		panic(err)
	}
}

type suite struct {
	*testing.T
	cluster *brokertest.Cluster
}

func (s suite) dial(id api.BrokerID, v packet.Version) *device {
	conn, err := net.Dial("tcp", s.cluster.Broker(id).Addr("mqtt"))
	must(s.T, err)
	return newDevice(s.T, conn, v)
}

// clean returns a client of version 5 with a new session.
func (s suite) clean(id api.BrokerID, properties ...packet.Property) *device {
	s.Helper()
	return s.dial(id, packet.V5).connect(packet.Login{CleanStart: true}, properties...)
}

// persistent returns a client of version 3.1.1.
func (s suite) persistent(id api.BrokerID, clientID string, present bool) *device {
	s.Helper()
	d := s.dial(id, packet.V311).connect(packet.Login{ClientID: clientID})
	if d.ack.SessionPresent != present {
		s.Fatalf("the session present flag of %s is not %v", clientID, present)
	}
	return d
}

func TestCluster(t *testing.T) {
	t.Parallel()
	cluster := brokertest.Start(t, brokertest.Options{Tune: withMQTT})
	cluster.CreateTopic("sensors", 3, 3, mqtt.FiltersSetting, "sensors/#")
	t.Run("healthy", func(t *testing.T) {
		for name, test := range map[string]func(suite){
			"properties": properties, "order": order, "aliases": aliases, "client limits": clientLimits,
			"bad input": badInput, "keep-alive": keepAlive, "takeover": takeover, "kafka": kafka, "websocket": webSocket,
			"named backlog": namedBacklog, "named transactions": namedTransactions, "named shared": namedShared,
			"named beside filters": namedBesideFilters, "named writes": namedWrites, "named refusals": namedRefusals,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test(suite{t, cluster})
			})
		}
	})
	t.Run("slow broker", func(t *testing.T) { slowBroker(suite{t, cluster}) })
	t.Run("crash", func(t *testing.T) { crash(suite{t, cluster}) })
}

func properties(s suite) {
	id := number(packet.SubscriptionID, 300)
	live, old := s.clean(1).subscribe("props/+", id), s.persistent(2, "props", false).subscribe("props/#")
	m := message("props/a", "é", number(packet.PayloadFormat, 1), packet.Property{ID: packet.ContentType, Text: "c"},
		packet.Property{ID: packet.ResponseTopic, Text: "r"}, packet.Property{ID: packet.CorrelationData, Text: "\xff"},
		packet.Property{ID: packet.UserProperty, Name: "k", Text: "2"}, packet.Property{ID: packet.UserProperty, Name: "k"})
	m.Retain = true
	s.clean(3).send(m).want(packet.PubAck, 0)
	old.receive("props/a", "é")
	for d, retained := range map[*device]bool{live: false, s.clean(2).subscribe("props/#", id): true} {
		if got := d.receive("props/a", "é"); !slices.Equal(got.Properties, append(m.Properties, id)) ||
			got.Retain != retained {
			s.Errorf("got %+v", got)
		}
	}
	live.send(packet.Packet{Type: packet.Unsubscribe, ID: 2, Filters: []packet.Filter{{Text: "props/+"}, {Text: "x"}}})
	if got := live.want(packet.UnsubAck, 0).Reasons; !slices.Equal(got, []packet.Reason{0, packet.NoSubscriptionExisted}) {
		s.Errorf("got %#x", got)
	}
}

// order mixes messages that complete at different times: in two topics, and refused at once.
func order(s suite) {
	sub := s.clean(2).subscribe("order")
	var sent []packet.Packet
	for i := range 1500 {
		m := []packet.Packet{message("order", strings.Repeat("x", i)), message(fmt.Sprint("sensors/order/", i), ""),
			message("$SYS/order", "")}[i%3]
		m.ID = uint16(i + 1)
		sent = append(sent, m)
	}
	pub := s.clean(1, number(packet.RequestProblemInformation, 0)).send(sent...)
	for i, m := range sent {
		ack := pub.want(packet.PubAck, []packet.Reason{2: packet.NotAuthorized}[i%3])
		if ack.ID != m.ID || ack.Properties != nil {
			s.Fatalf("got %+v for message %d", ack, m.ID)
		}
		if i%3 == 0 {
			sub.answer(packet.PubAck, sub.receive("order", string(m.Payload)))
		}
	}
	large := strings.Repeat("0123456789", 50_000)
	pub.publish("order", large).send(packet.Packet{Type: packet.Publish, Topic: "order"}).disconnect()
	sub.receive("order", large)
	sub.receive("order", "")
}

func aliases(s suite) {
	sub, alias := s.clean(1, number(packet.TopicAliasMaximum, 1)).subscribe("alias/#"), number(packet.TopicAlias, 7)
	s.clean(2).publish("alias/a", "", alias).publish("", "", alias).publish("alias/b", "", alias).publish("", "", alias)
	for i, topic := range []string{"alias/a", "alias/a", "alias/b", "alias/b"} {
		if got := sub.receive(topic, "").Properties.Number(packet.TopicAlias, 0); got != 0 {
			s.Errorf("message %d has alias %d", i, got)
		}
	}
}

func clientLimits(s suite) {
	sub := s.clean(1, number(packet.ReceiveMaximum, 1), number(packet.MaximumPacketSize, 64),
		number(packet.TopicAliasMaximum, 1)).subscribe("limits")
	witness, largest := s.clean(1).subscribe("limits"), strings.Repeat("x", 51)
	for _, payload := range []string{largest + "x", largest, "last"} {
		s.clean(2).publish("limits", payload)
		witness.receive("limits", payload)
	}
	first := sub.receive("limits", largest)
	sub.ping()
	sub.answer(packet.PubAck, first).receive("limits", "last")
}

func badInput(s suite) {
	for wire, reason := range map[string]packet.Reason{
		"\x30\xff\xff\xff\x7f":                 packet.PacketTooLarge,
		"\x30\xff\xff\xff\xff":                 packet.MalformedPacket,
		"\x82\x08\x00\x01\x00\x00\x02a#\x00":   packet.MalformedPacket,
		"\x30\x07\x00\x01t\x03\x23\xff\xff":    packet.TopicAliasInvalid,
		"\x30\x06\x00\x00\x03\x23\x00\x01":     packet.ProtocolError, // an alias that was never set
		"\xe0\x07\x00\x05\x11\x00\x00\x00\x01": packet.ProtocolError, // a session that was not persistent
		"\xd0\x00":                             packet.ProtocolError,
		"\xf0\x00":                             packet.ProtocolError,
	} {
		d := s.clean(1).send(message("bad", "stored")).raw(wire)
		if next, _ := d.conn.In.Peek(1); string(next) == "\x40" { // the broker waits only briefly for it
			d.want(packet.PubAck, 0)
		}
		d.want(packet.Disconnect, reason)
		d.wantClosed()
	}
	s.dial(1, packet.V311).raw("\xc0\x00").wantClosed()
	s.dial(1, packet.V311).raw("\x10\x07\x00\x04MQTT\x06").want(packet.ConnAck, packet.UnsupportedProtocolVersion)
	s.dial(1, packet.V311).hello(packet.Login{}).want(packet.ConnAck, packet.ClientIDNotValid)
	d := s.clean(1)
	d.send(packet.Packet{Type: packet.PubRel, ID: 9}).want(packet.PubComp, packet.Success)
	d.send(packet.Packet{Type: packet.PubRec, ID: 9}).want(packet.PubRel, packet.Success)
	for id := range uint16(mqtt.MaxInFlight) {
		d.send(packet.Packet{Type: packet.Publish, QoS: 2, ID: id + 1, Topic: "bad"})
	}
	for range mqtt.MaxInFlight {
		d.want(packet.PubRec, 0)
	}
	d.send(packet.Packet{Type: packet.Publish, QoS: 2, ID: mqtt.MaxInFlight + 1, Topic: "bad"})
	d.want(packet.Disconnect, packet.ReceiveMaximumExceeded)
}

func keepAlive(s suite) {
	sub := s.clean(1).subscribe("wills")
	s.dial(2, packet.V31).connect(packet.Login{ClientID: "polite", Will: new(message("wills", "polite"))}).disconnect()
	began := time.Now()
	silent := s.dial(2, packet.V5).connect(packet.Login{KeepAlive: 1, Will: new(message("wills", "silent"))})
	if silent.want(packet.Disconnect, packet.KeepAliveTimeout); time.Since(began) < 1500*time.Millisecond {
		s.Errorf("disconnected after %s", time.Since(began))
	}
	sub.receive("wills", "silent")
}

func takeover(s suite) {
	first := s.clean(1, number(packet.SessionExpiry, 600)).subscribe("takeover")
	s.clean(3).publish("takeover", "unacknowledged")
	before := first.receive("takeover", "unacknowledged")
	second := s.persistent(2, first.ack.Properties.Text(packet.AssignedClientID), true)
	first.want(packet.Disconnect, packet.SessionTakenOver)
	if after := second.receive("takeover", "unacknowledged"); !after.Dup || after.ID != before.ID {
		s.Errorf("%+v was repeated as %+v", before, after)
	}
}

func kafka(s suite) {
	ctx, cancel := context.WithTimeout(s.Context(), brokertest.Patience)
	defer cancel()
	k, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Broker(1).Addr("kafka")), kgo.ConsumeTopics("sensors"))
	must(s.T, err)
	defer k.Close()
	unit := packet.Property{ID: packet.UserProperty, Name: "unit", Text: "C"}
	header := kgo.RecordHeader{Key: "unit", Value: []byte("C")}
	d := s.clean(2).subscribe("sensors/+/set").publish("sensors/1/get", "21", unit)
	for found := false; !found; must(s.T, ctx.Err()) {
		found = slices.ContainsFunc(k.PollFetches(ctx).Records(), func(r *kgo.Record) bool {
			return string(r.Key) == "sensors/1/get" && string(r.Value) == "21" && reflect.DeepEqual(r.Headers[0], header)
		})
	}
	must(s.T, k.ProduceSync(ctx, &kgo.Record{Topic: "sensors", Key: []byte("sensors/1/set"), Value: []byte("19"),
		Headers: []kgo.RecordHeader{header}}).FirstErr())
	if got := d.receive("sensors/1/set", "19"); got.QoS != 1 || !slices.Equal(got.Properties, packet.Properties{unit}) {
		s.Errorf("got %+v", got)
	}
}

// byteFrames sends each byte as a WebSocket message of its own.
type byteFrames struct{ net.Conn }

func (c byteFrames) Write(b []byte) (n int, err error) {
	for ; n < len(b) && err == nil; n++ {
		err = wsutil.WriteClientBinary(c.Conn, b[n:n+1])
	}
	return n, err
}

func (c byteFrames) Read(b []byte) (int, error) {
	data, err := wsutil.ReadServerBinary(c.Conn)
	return copy(b, data), err
}

func webSocket(s suite) {
	dialer := ws.Dialer{Protocols: []string{"mqtt"}}
	conn, _, handshake, err := dialer.Dial(s.Context(), "ws://"+s.cluster.Broker(1).Addr("mqtt")+"/mqtt")
	if must(s.T, err); handshake.Protocol != "mqtt" {
		s.Errorf("the subprotocol is %q", handshake.Protocol)
	}
	d := newDevice(s.T, byteFrames{conn}, packet.V5).connect(packet.Login{}).subscribe("web")
	s.clean(2).publish("web", "hello")
	d.receive("web", "hello")
}

// slowBroker silences a broker for longer than the lease of a dead one lasts. Its client stays, and leaves no will.
func slowBroker(s suite) {
	coordinator := s.cluster.Leader(mqtt.StateTopic, 0)
	slow := coordinator%3 + 1
	d := s.dial(slow, packet.V5).connect(packet.Login{CleanStart: true, Will: new(message("slow", "will"))})
	watcher := s.clean(coordinator).subscribe("slow")
	s.cluster.FreezeFor(9*time.Second, slow)
	d.subscribe("slow").send(message("slow", "still here"))
	// MQTT does not order the acknowledgement of a message and its delivery to the client that has published it.
	ack, delivery := d.next(), d.next()
	if ack.Type == packet.Publish {
		ack, delivery = delivery, ack
	}
	if ack.Type != packet.PubAck || ack.Reason != packet.Success {
		s.Errorf("got %+v, want a successful PUBACK", ack)
	}
	if delivery.Type != packet.Publish || delivery.Topic != "slow" || string(delivery.Payload) != "still here" {
		s.Errorf("got %+v, want the client's own message", delivery)
	}
	watcher.receive("slow", "still here")
}

// crash kills the broker of a publisher and a subscriber in the middle of an exchange with QoS 2.
func crash(s suite) {
	victim := s.cluster.Leader(mqtt.DefaultTopic, 0)
	other := victim%3 + 1
	sub, m := s.persistent(victim, "sub", false).subscribe("crash"), message("crash", "once")
	m.QoS = 2
	s.persistent(victim, "pub", false).send(m).want(packet.PubRec, 0)
	before := sub.receive("crash", "once")
	s.cluster.Crash(victim)

	m.Dup = true
	pub := s.persistent(other, "pub", true).send(m)
	pub.answer(packet.PubRel, pub.want(packet.PubRec, 0)).want(packet.PubComp, 0)
	sub = s.persistent(other, "sub", true)
	if after := sub.receive("crash", "once"); !after.Dup || after.ID != before.ID {
		s.Errorf("%+v was repeated as %+v", before, after)
	}
	sub.answer(packet.PubComp, sub.answer(packet.PubRec, before).want(packet.PubRel, 0))
	pub.publish("crash", "next")
	sub.receive("crash", "next")
}
