package properties

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Protocol is a set of the protocols that escape reserved names.
type Protocol uint8

// The protocols. AMQP includes STOMP and OpenWire.
const (
	AMQP Protocol = 1 << iota
	MQTT
	Pulsar
)

// A writer puts its protocol's prefix before the name of an application's header that it must not store as it is.
const (
	AMQPEscape   = "amqp:header:"
	MQTTEscape   = "mqtt-user-"
	PulsarEscape = "pulsar:property:"
)

// MQTTExtraTopics is the header with the further topic names by which MQTT subscriptions match a record.
const MQTTExtraTopics = "mqtt-extra-topics"

// PulsarBatch is the header of the first record of a Pulsar batch.
const PulsarBatch = "pulsar:batch"

// reservation describes the headers with a name or a prefix.
type reservation struct {
	name   string
	prefix bool
	// internal headers are for brokers, and are not delivered as an application's headers.
	internal bool
	// escapedBy is part of the stored format: a header that is not escaped belongs to the protocol's own application.
	escapedBy Protocol
}

// reserved lists the headers that brokers write or interpret. The first match applies.
var reserved = [...]reservation{
	{name: record.DueHeader, internal: true, escapedBy: AMQP | MQTT | Pulsar},
	{name: record.PriorityHeader, internal: true, escapedBy: AMQP | MQTT},
	{name: record.DedupHeader, internal: true, escapedBy: AMQP | MQTT},
	{name: api.DelayHeader, internal: true, escapedBy: AMQP | MQTT},
	{name: api.DeadHeaders, prefix: true, internal: true, escapedBy: AMQP | MQTT},
	{name: "flotilla-", prefix: true, escapedBy: AMQP | MQTT},
	{name: api.ShareDeadHeaders, prefix: true, escapedBy: AMQP},
	{name: AMQPEscape, prefix: true, escapedBy: AMQP},
	{name: "amqp:", prefix: true, internal: true, escapedBy: AMQP},
	{name: "sqs:", prefix: true, internal: true, escapedBy: AMQP},
	{name: MQTTContentType, internal: true, escapedBy: MQTT},
	{name: MQTTCorrelationData, internal: true, escapedBy: MQTT},
	{name: MQTTResponseTopic, internal: true, escapedBy: MQTT},
	{name: MQTTExpiry, internal: true, escapedBy: MQTT},
	{name: MQTTExtraTopics, internal: true, escapedBy: MQTT},
	{name: "mqtt-", prefix: true, escapedBy: MQTT},
	{name: PulsarEscape, prefix: true, escapedBy: Pulsar},
	{name: "pulsar:", prefix: true, internal: true, escapedBy: Pulsar},
}

// reservedInitials lets most names skip the list.
var reservedInitials = func() (initials [256]bool) {
	for _, r := range reserved {
		initials[r.name[0]] = true
	}
	return initials
}()

func reservationOf(name string) reservation {
	if name == "" || !reservedInitials[name[0]] {
		return reservation{}
	}
	for i := range reserved {
		if r := &reserved[i]; name == r.name || r.prefix && strings.HasPrefix(name, r.name) {
			return *r
		}
	}
	return reservation{}
}

// Reserved reports whether brokers write or interpret headers with this name.
func Reserved(name string) bool { return reservationOf(name).name != "" }

// Internal reports whether a header is for brokers, and must not be delivered as an application's header.
func Internal(name string) bool { return reservationOf(name).internal }

// Escapes reports whether the protocol's writers store an application's header with this name behind their prefix.
func (p Protocol) Escapes(name string) bool { return reservationOf(name).escapedBy&p != 0 }

// MarksWriter reports whether a header is one by which the records of AMQP, MQTT, Pulsar or SQS clients are known.
func MarksWriter(h record.HeaderField) bool {
	switch h.Key {
	case AMQPEnvelope, SQSMessageID, "mqtt-client-id", "mqtt-origin", "pulsar:metadata", "pulsar:sequence":
		return true
	}
	return false
}
