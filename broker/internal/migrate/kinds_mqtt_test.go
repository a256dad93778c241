package migrate_test

import (
	"crypto/tls"
	"math"
	"net"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/mqttclient"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// mqttDevice is an MQTT client.
type mqttDevice struct {
	*session
	conn *mqttclient.Conn
}

// mqttDevice connects with MQTT 3.1.1 and a persistent session.
func (s *session) mqttDevice(id string, present bool) mqttDevice {
	return s.mqttLogin(packet.Login{Version: packet.V311, ClientID: id}, present)
}

func (s *session) mqttLogin(login packet.Login, present bool, properties ...packet.Property) mqttDevice {
	conn := try(net.Dial("tcp", s.at.later("mqtt"))).must(s)
	if s.at.certified() {
		config := s.at.tls.Clone()
		config.ServerName, _, _ = net.SplitHostPort(s.at.later("mqtt"))
		conn = tls.Client(conn, config)
	}
	s.Cleanup(func() { _ = conn.Close() })
	ok(s, conn.SetDeadline(time.Now().Add(brokertest.Patience)))
	d := mqttDevice{s, mqttclient.New(conn, login.Version)}
	ack := d.ask(packet.Packet{Type: packet.Connect, Login: &login, Properties: properties})
	equal(s, "session present", ack.SessionPresent, present)
	return d
}

func (d mqttDevice) ask(p packet.Packet) packet.Packet {
	ok(d.session, d.conn.Send(p))
	return d.next()
}

func (d mqttDevice) next() packet.Packet { return try(d.conn.Next()).must(d.session) }

func (d mqttDevice) subscribe(filter string, qos byte) mqttDevice {
	ok(d.session, d.conn.Subscribe(filter, qos))
	return d
}

func (d mqttDevice) publishRetained(topic string) {
	ack := d.ask(packet.Packet{Type: packet.Publish, QoS: 2, ID: 7, Retain: true, Topic: topic, Payload: []byte("v")})
	equal(d.session, "reply", ack.Type, packet.PubRec)
}

func mqttACL(name string) client.ACL {
	return client.ACL{Resource: "mqtt-topic", Name: name + "/%u/#", Principal: "User:*", Host: "*", Operation: "read"}
}

// writeMQTT leaves a retained message that is in flight from its publisher, to a subscriber and to a group's member.
func writeMQTT(s *session, name string) {
	s.createTopic(name, settings{"mqtt.filters": name + "/#"})
	reader := s.mqttDevice(name+"-reader", false).subscribe(name+"/+", 2)
	member := s.mqttDevice(name+"-member", false).subscribe("$share/g/"+name+"/+", 1)
	s.mqttDevice(name+"-writer", false).publishRetained(name + "/a")
	equal(s, "packet IDs", []uint16{reader.next().ID, member.next().ID}, []uint16{1, 1})
	ok(s, s.admin.CreateACLs(s.ctx, mqttACL(name)))
	writeMQTTWill(s, name+"-will")
}

func checkMQTT(s *session, name string) {
	reader := s.mqttDevice(name+"-reader", true)
	p := reader.next()
	equal(s, "the repeated delivery", []any{p.Topic, p.ID, p.Dup}, []any{name + "/a", uint16(1), true})
	equal(s, "the shared message", s.mqttDevice(name+"-member", true).next().Topic, name+"/a")
	writer := s.mqttDevice(name+"-writer", true)
	writer.publishRetained(name + "/a")
	equal(s, "records", len(s.read(name, 0, false)), 1)
	equal(s, "the retain flag", writer.subscribe(name+"/#", 0).next().Retain, true)
	equal(s, "ACLs", try(s.admin.ListACLs(s.ctx, mqttACL(name))).must(s), []client.ACL{mqttACL(name)})
	checkMQTTWill(s, name+"-will")
}

var mqttNeverExpires = packet.Property{ID: packet.SessionExpiry, Number: math.MaxUint32}

// mqttMessage has every field that is stored in a record header.
func mqttMessage(topic, payload string) packet.Packet {
	return packet.Packet{Type: packet.Publish, QoS: 2, ID: 1, Retain: true, Topic: topic, Payload: []byte(payload),
		Properties: packet.Properties{
			{ID: packet.PayloadFormat, Number: 1}, {ID: packet.MessageExpiry, Number: math.MaxUint32},
			{ID: packet.ContentType, Text: "text/plain"}, {ID: packet.ResponseTopic, Text: "reply"},
			{ID: packet.CorrelationData, Text: "\xff"}, {ID: packet.UserProperty, Name: "unit", Text: "K"},
			{ID: packet.UserProperty, Name: "mqtt-qos", Text: "own"},
		}}
}

// writeMQTTWill leaves a record with all headers, and a will that is due when its session ends.
func writeMQTTWill(s *session, name string) {
	s.createTopic(name, settings{"mqtt.filters": name})
	s.mqttLogin(packet.Login{Version: packet.V5, ClientID: name + "-reader"}, false, mqttNeverExpires).subscribe(name, 2)
	will := mqttMessage(name, "gone")
	will.Properties = append(will.Properties, packet.Property{ID: packet.WillDelay, Number: math.MaxUint32})
	d := s.mqttLogin(packet.Login{Version: packet.V5, ClientID: name, Will: &will}, false, mqttNeverExpires)
	ack := d.ask(mqttMessage(name, "here"))
	equal(s, "reply", []any{ack.Type, ack.Reason}, []any{packet.PubRec, packet.Success})
}

func checkMQTTWill(s *session, name string) {
	s.mqttLogin(packet.Login{Version: packet.V5, ClientID: name, CleanStart: true}, false)
	reader := s.mqttLogin(packet.Login{Version: packet.V5, ClientID: name + "-reader"}, true, mqttNeverExpires)
	payloads := []string{"here", "gone"}
	for _, payload := range payloads {
		got, want := reader.next(), mqttMessage(name, payload)
		want.Properties[1].Number = got.Properties.Number(packet.MessageExpiry, 0) // it counts down
		equal(s, "delivery", []any{got.Payload, got.QoS, got.Properties}, []any{want.Payload, want.QoS, want.Properties})
	}
	records := s.read(name, 0, false)
	equal(s, "records", valuesOf(records), payloads)
	for _, r := range records {
		headers := settings{}
		for _, h := range r.GetHeaders() {
			headers[h.GetKey()] = string(h.GetValue())
		}
		delete(headers, "mqtt-origin") // checkMQTTOrder covers it
		for _, added := range []string{"content-type", client.CorrelationID, client.ReplyTo, "flotilla-expires"} {
			delete(headers, added) // gRPC adds the text headers, which are not stored
		}
		equal(s, "headers", headers, settings{
			"unit": "K", "mqtt-user-mqtt-qos": "own", "mqtt-client-id": name, "mqtt-qos": "2", "mqtt-retain": "1",
			"mqtt-payload-format": "1", "mqtt-expiry": "4294967295", "mqtt-content-type": "text/plain",
			"mqtt-response-topic": "reply", "mqtt-correlation-data": "\xff",
		})
	}
}

func TestMQTTSurvivesRestarts(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		if err := cfg.SetOption("mqtt-addr", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
	}})
	s := connectTo(t, c)
	s.eventually("the feature level", func() bool { return c.Broker(1).Metadata(nil).Level >= feature.MQTTOrder })
	writeMQTT(s, "devices")
	writeMQTTOrder(s, "ordered")
	for _, stop := range []func(api.BrokerID){c.Crash, c.Stop} {
		stop(1)
		c.Restart(1)
		checkMQTT(connectTo(t, c), "devices")
		checkMQTTOrder(connectTo(t, c), "ordered")
	}
}
