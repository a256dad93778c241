package migrate_test

import (
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/client"
)

// mqttSlowReader takes one unacknowledged message at a time.
func (s *session) mqttSlowReader(id string, present bool) mqttDevice {
	return s.mqttLogin(packet.Login{Version: packet.V5, ClientID: id}, present, mqttNeverExpires,
		packet.Property{ID: packet.ReceiveMaximum, Number: 1})
}

// writeMQTTOrder leaves a subscription whose QoS was lowered in front of a backlog, records with their origin, and a
// session that was handed over and then deleted.
func writeMQTTOrder(s *session, name string) {
	s.createTopic(name, settings{"mqtt.filters": name})
	reader := s.mqttSlowReader(name+"-reader", false).subscribe(name, 2)
	for i, payload := range []string{"sent", "waiting"} {
		publish := packet.Packet{Type: packet.Publish, QoS: 2, ID: uint16(i + 1), Topic: name, Payload: []byte(payload)}
		equal(s, "reply", s.mqttDevice(name+"-writer", i > 0).ask(publish).Type, packet.PubRec)
	}
	equal(s, "the first delivery", string(reader.next().Payload), "sent")
	reader.subscribe(name, 0)
	writers := []string{name + "-writer"}
	equal(s, "deleted sessions", try(s.admin.DeleteMQTTSessions(s.ctx, writers, 0)).must(s), writers)
}

func checkMQTTOrder(s *session, name string) {
	writers := try(s.admin.ListMQTTSessions(s.ctx, client.MQTTSessionFilter{Prefix: name + "-writer"})).must(s)
	equal(s, "deleted sessions that are left", len(writers), 0)
	reader := s.mqttDevice(name+"-reader", true)
	for _, payload := range []string{"sent", "waiting"} { // with a wrong origin, the QoS would be 1
		p := reader.next()
		equal(s, "delivery", []any{string(p.Payload), p.QoS}, []any{payload, byte(2)})
	}
	for _, r := range s.read(name, 0, false) {
		headers := r.GetHeaders()
		equal(s, "the last header", headers[len(headers)-1].GetKey(), "mqtt-origin")
	}
}
