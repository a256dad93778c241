package mq

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// In a topic, a message's body is the record's value, and each of its headers is a record header in text form.
const (
	// EnvelopeHeader is the record header that holds the rest:
	//
	//	version (1) | exchange (short string) | routing key (short string) | property flags | property list
	//
	// Its table of headers omits the strings that the other record headers hold exactly.
	EnvelopeHeader  = properties.AMQPEnvelope
	envelopeVersion = 1
	envelopeBytes   = 1 << 20 // a longer one is not decoded

	// jmsHeader holds Message.JMS. Readers ignore bytes after the fields that they know.
	jmsHeader = properties.AMQPJMS

	// escapedHeader precedes the name of a client's header that brokers would otherwise act on.
	escapedHeader = properties.AMQPEscape
	// keyHeader is the message header that shows a record's key.
	keyHeader = properties.KeyHeader
)

// RecordHeaders returns the headers of the record that stores m. Brokers act on none of them.
func (m *Message) RecordHeaders() []record.HeaderField {
	fields := make([]record.HeaderField, 0, len(m.Headers)+1)
	typed := *m
	typed.Headers, typed.JMS = nil, nil
	for _, key := range m.Headers.sortedKeys(make([]string, 0, 16)) {
		value, name := m.Headers[key], strings.ToValidUTF8(key, "?")
		if name != key || properties.AMQP.Escapes(key) {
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
// without a valid EnvelopeHeader appears as a persistent message that was published to the default exchange, with the
// properties that its writer has set.
func FromRecord(queue Name, r *record.Record) *Message {
	var set properties.Set
	m := storedEnvelope(queue, r)
	foreign := m == nil
	if foreign {
		m, set = defaultEnvelope(queue, r), properties.Of(r)
	} else {
		set = properties.OfEnvelope(r, m.ContentType)
	}
	m.Body = r.Value
	for i := len(r.Headers) - 1; i >= 0; i-- { // the last header of a name counts
		h := &r.Headers[i]
		_, known := m.Headers[h.Key]
		if !known && delivered(r, &set, i) && len(h.Key) <= MaxName && utf8.ValidString(h.Key) {
			m.setHeader(h.Key, fromText(h.Value))
		}
	}
	if foreign {
		m.setProperties(&set)
	} else if m.JMS == nil {
		m.overrideProperties(r)
	}
	if r.Key != nil && (foreign || !m.showsKey(r.Key)) {
		m.setHeader(keyHeader, fromText(r.Key))
	}
	expires, ok := r.ExpiresAt()
	if foreign {
		expires, ok = set.ExpiresAt()
	}
	if ok && m.Hold == nil { // the record of a delayed message expires when that is due
		m.setExpiry(expires, r, foreign)
	}
	return m
}

// delivered reports whether the record's header with this index is one of the message's headers.
func delivered(r *record.Record, set *properties.Set, index int) bool {
	name := r.Headers[index].Key
	if set.BeforeEnvelope(index) && !properties.AMQP.Escapes(name) {
		return true // the writer's own, even if another protocol reserves the name
	}
	return set.Application(r, index) && !strings.HasPrefix(name, escapedHeader)
}

// showsKey reports whether a record's key is one of the fields from which a writer takes it.
func (m *Message) showsKey(key []byte) bool {
	if own, ok := m.Headers[keyHeader]; ok && bytes.Equal(Text(own), key) {
		return true
	}
	if len(key) > 0 && m.RecordKey() == string(key) {
		return true
	}
	return m.RoutingKey == string(key) || m.JMS != nil && m.JMS.Group == string(key)
}

// setProperties takes the properties of a record from another protocol. A value that does not fit in its field becomes
// a header.
func (m *Message) setProperties(set *properties.Set) {
	put := func(p properties.Property, field *string, header string) {
		switch value := set.Get(p); {
		case len(value) == 0:
		case field != nil && isShortString(value):
			*field = string(value)
		case m.Headers[header] == nil:
			m.setHeader(header, fromText(value))
		}
	}
	put(properties.ContentType, &m.ContentType, properties.ContentTypeHeader)
	put(properties.CorrelationID, &m.CorrelationID, properties.LongCorrelationHeader)
	put(properties.ReplyTo, &m.ReplyTo, properties.ReplyToHeader)
	put(properties.MessageID, &m.MessageID, properties.MessageIDHeader)
	put(properties.Type, &m.Type, properties.TypeHeader)
	put(properties.RoutingKey, &m.RoutingKey, properties.RoutingKeyHeader)
	put(properties.TraceContext, nil, properties.TraceHeader)
	if set.ResponseTopic {
		key := properties.SwapSeparators(string(set.Get(properties.ReplyTo)))
		m.setHeader(properties.ReplyToTopicHeader, fromText([]byte(key)))
	}
}

// overrideProperties takes the text headers that an application has set in a copy of an AMQP 0-9-1 client's record.
func (m *Message) overrideProperties(r *record.Record) {
	override := func(header string, field *string) {
		if value, _ := r.Header(header); len(value) > 0 && string(value) != *field && isShortString(value) {
			*field = string(value)
		}
	}
	override(properties.CorrelationIDHeader, &m.CorrelationID)
	override(properties.ReplyToHeader, &m.ReplyTo)
	override(properties.MessageIDHeader, &m.MessageID)
	override(properties.TypeHeader, &m.Type)
	override(properties.RoutingKeyHeader, &m.RoutingKey)
}

func isShortString(b []byte) bool {
	return len(b) <= MaxName && utf8.Valid(b) && bytes.IndexByte(b, 0) < 0
}

// setExpiry gives AMQP 0-9-1's readers the time to live from the record's timestamp, and JMS readers the time of the
// expiry, unless the writer has set these. expires is in Unix ms.
func (m *Message) setExpiry(expires int64, r *record.Record, foreign bool) {
	stored := max(r.Timestamp, 0)
	if m.Expiration == "" {
		m.Expiration = strconv.FormatInt(min(max(expires-stored, 0), expirationMsMax), 10)
	}
	// A time to live of 0 asks for a delivery at once or not at all. A JMS client would discard that delivery.
	if m.JMS != nil || !foreign && m.Expiration == "0" {
		return
	}
	m.JMS = &JMS{Expires: max(expires, 1)}
	if foreign {
		m.JMS.Timestamp = stored
	} else {
		m.JMS.Timestamp = int64(min(m.Timestamp, math.MaxInt64/1000)) * 1000
	}
}

// ParseEnvelope decodes the value of an EnvelopeHeader, or returns nil if it is invalid. A routing key that equals
// likelyKey costs no allocation.
func ParseEnvelope(b []byte, likelyKey string) *Message {
	if len(b) == 0 || len(b) > envelopeBytes || b[0] != envelopeVersion {
		return nil
	}
	reader := Reader{Rest: b[1:]}
	m := reader.envelope(likelyKey)
	if reader.Err != nil || len(reader.Rest) > 0 {
		return nil
	}
	return m
}

// storedEnvelope returns nil unless the record has a valid EnvelopeHeader. Any producer can write one.
func storedEnvelope(queue Name, r *record.Record) *Message {
	b, _ := r.Header(EnvelopeHeader)
	m := ParseEnvelope(b, queue.Name)
	if m == nil {
		return nil
	}
	if m.Expiration != "" && !ValidExpiration(m.Expiration) {
		m.Expiration = ""
	}
	if b, ok := r.Header(jmsHeader); ok {
		m.JMS = (&Reader{Rest: b}).jms()
	}
	m.BCC = storedBCC(r)
	if queue.Name == DelayQueue {
		m.Hold = storedHold(r)
	}
	return m
}

func defaultEnvelope(queue Name, r *record.Record) *Message {
	m := &Message{RoutingKey: queue.Name}
	m.DeliveryMode, m.Timestamp = Persistent, Timestamp(max(r.Timestamp, 0)/1000)
	if _, ok := r.Header(record.PriorityHeader); ok {
		m.Priority = r.PriorityOf()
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

// expirationMsMax is ten years.
const expirationMsMax = 10 * 365 * 24 * 3600 * 1000

// ValidExpiration reports whether s is a number of milliseconds from zero to ten years.
func ValidExpiration(s string) bool {
	ms, err := strconv.ParseInt(s, 10, 64)
	return err == nil && ms >= 0 && ms <= expirationMsMax
}
