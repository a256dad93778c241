package mqtt

import (
	"bytes"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// toMessage copies a PUBLISH or a will.
func toMessage(p *packet.Packet) *mqtt.Message {
	m := &mqtt.Message{Topic: p.Topic, Payload: bytes.Clone(p.Payload), QoS: p.QoS, Retain: p.Retain}
	for _, property := range p.Properties {
		switch property.ID {
		case packet.PayloadFormat:
			m.UTF8 = property.Number == 1
		case packet.MessageExpiry:
			m.Expires, m.Expiry = property.Number > 0, property.Number // as in Mosquitto, 0 means no expiry
		case packet.ContentType:
			m.ContentType = property.Text
		case packet.ResponseTopic:
			m.ResponseTopic = property.Text
		case packet.CorrelationData:
			m.CorrelationData = []byte(property.Text)
		case packet.UserProperty:
			m.Properties = append(m.Properties, mqtt.Property{Name: property.Name, Value: property.Text})
		}
	}
	return m
}

// toPacket sets p to a delivery. It reuses the memory of p's properties.
func toPacket(p *packet.Packet, d *mqtt.Delivery) {
	m := d.Message
	if *p = (packet.Packet{Type: packet.PubRel, ID: d.PacketID, Properties: p.Properties[:0]}); m == nil {
		return
	}
	p.Type, p.Topic, p.Payload = packet.Publish, sendable(m.Topic), m.Payload
	p.QoS, p.Retain, p.Dup = d.QoS, d.Retain, d.Dup
	add := func(present bool, property packet.Property) {
		if present {
			p.Properties = append(p.Properties, property)
		}
	}
	add(m.UTF8, packet.Property{ID: packet.PayloadFormat, Number: 1})
	add(m.Expires, packet.Property{ID: packet.MessageExpiry, Number: d.Expiry})
	add(m.ContentType != "", packet.Property{ID: packet.ContentType, Text: sendable(m.ContentType)})
	add(m.ResponseTopic != "", packet.Property{ID: packet.ResponseTopic, Text: sendable(m.ResponseTopic)})
	add(m.CorrelationData != nil, packet.Property{ID: packet.CorrelationData, Text: string(m.CorrelationData)})
	for _, user := range m.Properties {
		add(true, packet.Property{ID: packet.UserProperty, Name: sendable(user.Name), Text: sendable(user.Value)})
	}
	for _, id := range d.SubscriptionIDs {
		add(true, packet.Property{ID: packet.SubscriptionID, Number: id})
	}
}
