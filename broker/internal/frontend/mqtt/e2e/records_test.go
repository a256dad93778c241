package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

func startSingle(t *testing.T) suite {
	return suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withMQTT})}
}

func TestRecords(t *testing.T) {
	t.Parallel()
	startSingle(t).runParallel(map[string]func(suite){
		"control characters": controlCharacters, "advertised size": advertisedSize, "copied headers": copiedHeaders,
		"recreated topic": recreatedTopic, "resubscribe": resubscribe, "alternating kinds": alternatingKinds,
	})
}

func (s suite) produce(records ...*kgo.Record) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), brokertest.Patience)
	defer cancel()
	k, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Broker(1).Addr("kafka")))
	must(s.T, err)
	defer k.Close()
	must(s.T, k.ProduceSync(ctx, records...).FirstErr())
}

// createTopic creates a topic that stores the MQTT topics below its name.
func (s suite) createTopic(name string) {
	s.cluster.CreateTopic(name, 1, 1, mqtt.FiltersSetting, name+"/#")
}

func controlCharacters(s suite) {
	sub := s.clean(1).subscribe("control/+")
	s.clean(1).publish("control/valid", "\n", packet.Property{ID: packet.CorrelationData, Text: "\n"})
	sub.receive("control/valid", "\n")
	for _, c := range []string{"\t", "\n", "\x7f", "\u0085", "\ufdd0", "\uffff", "\U0001fffe"} {
		text := []byte("é" + c)
		s.produce(&kgo.Record{Topic: mqtt.DefaultTopic, Key: []byte("control/" + c), Value: text, Headers: []kgo.RecordHeader{
			{Key: "mqtt-content-type", Value: text}, {Key: "mqtt-response-topic", Value: text}, {Key: c, Value: text}}})
		want := packet.Properties{{ID: packet.ContentType, Text: "é "}, {ID: packet.ResponseTopic, Text: "é "},
			{ID: packet.UserProperty, Name: " ", Text: "é "}}
		if got := sub.receive("control/ ", string(text)).Properties; !slices.Equal(got, want) {
			s.Errorf("%q: got %+v", c, got)
		}
		property := packet.Property{ID: packet.UserProperty, Text: c}
		for _, m := range []packet.Packet{message("control/"+c, ""), message("control/a", "", property)} {
			s.clean(1).send(m).want(packet.Disconnect, packet.MalformedPacket)
			s.dial(1, packet.V5).hello(packet.Login{Will: &m}).want(packet.ConnAck, packet.MalformedPacket)
		}
	}
}

// advertisedSize uses the properties and the client ID that make a record largest.
func advertisedSize(s suite) {
	s.createTopic("large")
	escaped := slices.Repeat(packet.Properties{{ID: packet.UserProperty, Name: "mqtt-"}}, packet.MaxProperties)
	pub := s.dial(1, packet.V5).connect(packet.Login{ClientID: strings.Repeat("c", mqtt.MaxClientID)})
	size := int(pub.ack.Properties.Number(packet.MaximumPacketSize, 0))
	if size != mqtt.MaxMessage {
		s.Fatalf("the Maximum Packet Size is %d", size)
	}
	for topic, storedIn := range map[string]string{"large/a": "large", "unmapped": mqtt.DefaultTopic} {
		sub, m := s.clean(1).subscribe(topic), message(topic, strings.Repeat("x", size), escaped...)
		m.Payload = m.Payload[len(m.Append(nil, packet.V5))-size:]
		for _, m.Retain = range []bool{false, true} {
			pub.send(m).want(packet.PubAck, packet.Success)
			sub.receive(topic, string(m.Payload))
		}
		over := message(topic, strings.Repeat("x", size+1))
		over.Payload = over.Payload[len(over.Append(nil, packet.V5))-size-1:]
		pub.send(over).want(packet.PubAck, packet.ImplementationSpecificError)
		over.QoS = 2
		pub.send(over).want(packet.PubRec, packet.ImplementationSpecificError)
		pub.publish(topic, "next")
		sub.receive(topic, "next")
		settings, err := s.cluster.Broker(1).TopicSettings(s.Context(), storedIn)
		must(s.T, err)
		described, err := s.cluster.Broker(1).DescribeTopic(s.Context(), storedIn)
		must(s.T, err)
		for _, setting := range slices.Concat(settings, described.Settings) {
			if setting.Key == "max.message.bytes" && setting.Value != strconv.Itoa(size+mqtt.RecordOverhead) {
				s.Errorf("%s has %+v", storedIn, setting)
			}
		}
	}
}

// copiedHeaders sends copies of a device's own retained message with QoS 0 to its offline session with No Local.
func copiedHeaders(s suite) {
	s.createTopic("raw")
	s.createTopic("copy")
	connect := func() *device {
		return s.dial(1, packet.V5).connect(packet.Login{ClientID: "copied"}, number(packet.SessionExpiry, 600))
	}
	d := connect()
	for _, f := range []string{"raw/#", "copy/#"} {
		d.subscribeTo(packet.Filter{Text: f, QoS: 2, NoLocal: true, RetainAsPublished: true})
	}
	contentType := packet.Properties{{ID: packet.ContentType, Text: "text/plain"}}
	d.send(packet.Packet{Type: packet.Publish, Topic: "raw/a", Payload: []byte("v"), Retain: true,
		Properties: contentType}).publish("raw/a", "not local").publish("copy/a", "not local").disconnect()
	var headers []kgo.RecordHeader
	for _, h := range s.cluster.ReadAll("raw", 0)[0].GetHeaders() {
		if h.GetKey() != "content-type" { // gRPC adds it, and Kafka's clients get only the stored headers
			headers = append(headers, kgo.RecordHeader{Key: h.GetKey(), Value: h.GetValue()})
		}
	}
	for _, c := range []struct{ topic, key, value, delivered string }{
		{"copy", "raw/a", "v", "copy"}, {"raw", "raw/b", "v", "raw/b"}, {"raw", "raw/a", "changed", "raw/a"},
	} {
		s.produce(&kgo.Record{Topic: c.topic, Key: []byte(c.key), Value: []byte(c.value), Headers: headers})
		d = connect()
		got := d.receive(c.delivered, c.value)
		want := contentType
		if c.key != c.delivered {
			want = append(slices.Clip(want), packet.Property{ID: packet.UserProperty, Name: "x-record-key", Text: c.key})
		}
		if got.QoS != 1 || got.Retain || !slices.Equal(got.Properties, want) {
			s.Errorf("got %+v", got)
		}
		d.answer(packet.PubAck, got).disconnect()
	}
}

// recreatedTopic leaves positions and unacknowledged deliveries in a topic that is then replaced.
func recreatedTopic(s suite) {
	s.createTopic("again")
	pub, online := s.clean(1), s.persistent(1, "again-online", false).subscribe("again/#")
	offline := map[string]*device{}
	for _, f := range []string{"again/#", "$share/g/again/#"} {
		offline[f] = s.persistent(1, f, false).subscribe(f)
	}
	var late []packet.Packet
	for range 10 {
		pub.publish("again/a", "old")
		late = append(late, packet.Packet{Type: packet.PubAck, ID: online.receive("again/a", "old").ID})
		for _, d := range offline {
			d.receive("again/a", "old")
		}
	}
	for _, d := range offline {
		d.disconnect()
	}
	must(s.T, s.cluster.Broker(1).DeleteTopic(s.Context(), api.DeleteTopicRequest{Name: "again"}))
	s.createTopic("again")
	for i := range 15 {
		pub.publish("again/a", strconv.Itoa(i))
		online.receive("again/a", strconv.Itoa(i))
	}
	online.send(late...).disconnect()
	for _, id := range []string{"again-online", "again/#", "$share/g/again/#"} {
		d := s.persistent(1, id, true)
		for i := range 15 {
			d.receive("again/a", strconv.Itoa(i))
		}
	}
}

// resubscribe lowers the QoS in front of a backlog that exceeds a subscriber's queue, and reconnects within it.
func resubscribe(s suite) {
	const count = 120
	payload := func(i int) string { return fmt.Sprintf("%-50000d", i) }
	connect := func() *device {
		return s.dial(1, packet.V5).connect(packet.Login{ClientID: "lowered"}, number(packet.SessionExpiry, 600),
			number(packet.ReceiveMaximum, 1))
	}
	connect().subscribe("lowered").disconnect()
	pub := s.clean(1)
	for i := range count {
		pub.publish("lowered", payload(i))
	}
	d := connect()
	last := d.receive("lowered", payload(0))
	d.subscribeTo(packet.Filter{Text: "lowered"})
	for i := 1; i < count; i++ {
		last = d.answer(packet.PubAck, last).receive("lowered", payload(i))
		if i == count/2 {
			d.disconnect()
			d = connect()
			d.receive("lowered", payload(i))
		}
	}
	pub.publish("lowered", "new")
	if got := d.receive("lowered", "new"); got.QoS != 0 || last.QoS != 1 {
		s.Errorf("the backlog has QoS %d, and a new message %d", last.QoS, got.QoS)
	}
}

// alternatingKinds counts batches, because each costs a round trip to a quorum.
func alternatingKinds(s suite) {
	s.createTopic("mixed")
	var series []packet.Packet
	for i := range 1000 {
		m := message("mixed/a", strconv.Itoa(i))
		m.ID, m.Retain = uint16(i+1), i%2 == 0
		series = append(series, m)
	}
	sub := s.clean(1).subscribe("mixed/a")
	s.clean(1).send(series...)
	for _, m := range series {
		sub.receive("mixed/a", string(m.Payload))
	}
	read, err := s.cluster.Broker(1).Fetch(s.Context(), api.FetchRequest{MaxBytes: 1 << 20,
		Partitions: []api.FetchPartition{{TopicPartition: api.TopicPartition{Topic: "mixed"}, MaxBytes: 1 << 20}}})
	must(s.T, err)
	if n := len(read[0].Batches); n == 0 || n > len(series)/2 {
		s.Errorf("%d messages took %d batches", len(series), n)
	}
}
