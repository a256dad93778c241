package mq

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// In a topic, a message's body is the record's value, and each of its headers is a record header in text form.
const (
	// EnvelopeHeader is the record header that holds the rest:
	//
	//	version (1) | exchange (short string) | routing key (short string) | property flags | property list
	//
	// Its table of headers omits the strings that the other record headers hold exactly.
	EnvelopeHeader  = "amqp:envelope"
	envelopeVersion = 1
	envelopeBytes   = 1 << 20 // a longer one is not decoded

	// jmsHeader holds Message.JMS. Readers ignore bytes after the fields that they know.
	jmsHeader = "amqp:jms"

	// escapedHeader precedes the name of a client's header that brokers would otherwise act on.
	escapedHeader = "amqp:header:"
	// keyHeader is the message header that shows the key of a record from another protocol.
	keyHeader = "x-record-key"
)

// internalHeader reports whether a record header is meant for brokers rather than for applications.
func internalHeader(key string) bool {
	return api.IsControlHeader(key) || key == api.MessageIDHeader || strings.HasPrefix(key, "amqp:") ||
		strings.HasPrefix(key, "sqs:")
}

// RecordHeaders returns the headers of the record that stores m. Brokers act on none of them.
func (m *Message) RecordHeaders() []record.HeaderField {
	fields := make([]record.HeaderField, 0, len(m.Headers)+1)
	typed := *m
	typed.Headers, typed.JMS = nil, nil
	for _, key := range m.Headers.sortedKeys(make([]string, 0, 16)) {
		value, name := m.Headers[key], strings.ToValidUTF8(key, "?")
		if name != key || internalHeader(key) || api.IsDeadLetterHeader(key) || strings.HasPrefix(key, "flotilla-") {
			name = escapedHeader + name
		}
		fields = append(fields, record.HeaderField{Key: name, Value: Text(value)})
		if s, ok := value.(string); !ok || name != key || !utf8.ValidString(s) {
			typed.setHeader(key, value)
		}
		typed.Present |= HasHeaders
	}
	if m.JMS != nil {
		fields = append(fields, record.HeaderField{Key: jmsHeader, Value: m.JMS.appendTo(make([]byte, 0, m.JMS.size()))})
	}
	envelope := typed.appendEnvelope(append(make([]byte, 0, 24+typed.Size()-len(m.Body)), envelopeVersion))
	return append(fields, record.HeaderField{Key: EnvelopeHeader, Value: envelope})
}

func (m *Message) setHeader(key string, value any) {
	if m.Headers == nil {
		m.Headers = Table{}
	}
	m.Headers[key] = value
}

// FromRecord returns the message that a record of a queue stores. Only its body shares memory with the record. A record
// without a valid EnvelopeHeader appears as a persistent message that was published to the default exchange.
func FromRecord(queue Name, r *record.Record) *Message {
	m := storedEnvelope(queue, r)
	if m == nil {
		m = defaultEnvelope(queue, r)
	}
	m.Body = r.Value
	for i := len(r.Headers) - 1; i >= 0; i-- { // the last header of a name counts
		h := &r.Headers[i]
		if _, set := m.Headers[h.Key]; !set && !internalHeader(h.Key) && len(h.Key) <= MaxName && utf8.ValidString(h.Key) {
			m.setHeader(h.Key, fromText(h.Value))
		}
	}
	return m
}

// storedEnvelope returns nil unless the record has a valid EnvelopeHeader. Any producer can write one.
func storedEnvelope(queue Name, r *record.Record) *Message {
	b, _ := r.Header(EnvelopeHeader)
	if len(b) == 0 || len(b) > envelopeBytes || b[0] != envelopeVersion {
		return nil
	}
	reader := Reader{Rest: b[1:]}
	m := reader.envelope(queue.Name)
	if reader.Err != nil || len(reader.Rest) > 0 {
		return nil
	}
	if m.Expiration != "" && !ValidExpiration(m.Expiration) {
		m.Expiration = ""
	}
	if b, ok := r.Header(jmsHeader); ok {
		m.JMS = (&Reader{Rest: b}).jms()
	}
	return m
}

func defaultEnvelope(queue Name, r *record.Record) *Message {
	m := &Message{RoutingKey: queue.Name}
	m.DeliveryMode, m.Timestamp = Persistent, Timestamp(max(r.Timestamp, 0)/1000)
	if _, ok := r.Header(record.PriorityHeader); ok {
		m.Priority = r.PriorityOf()
	}
	if r.Key != nil {
		m.setHeader(keyHeader, fromText(r.Key))
	}
	return m
}

func fromText(b []byte) any {
	switch {
	case b == nil:
		return nil
	case utf8.Valid(b):
		return string(b)
	}
	return bytes.Clone(b)
}

// ValidExpiration reports whether s is a number of milliseconds from zero to ten years.
func ValidExpiration(s string) bool {
	const tenYearsMs = 10 * 365 * 24 * 3600 * 1000
	ms, err := strconv.ParseInt(s, 10, 64)
	return err == nil && ms >= 0 && ms <= tenYearsMs
}
