package amqp10

import (
	"encoding/binary"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// The number of fields in the properties, and the positions of absolute-expiry-time and creation-time.
const propertyFields, expiryField, creationField = 13, 8, 9

// encodeMessage returns the sections of a message for its count-th delivery.
func encodeMessage(m *jms.Message, count int, nowMs int64) []byte {
	var ttl any
	if m.Expiration > 0 && m.Expiration-nowMs <= math.MaxUint32 {
		ttl = uint32(max(m.Expiration-nowMs, 1))
	}
	header := codec.Header.AppendFields(make([]byte, 0, 32+len(m.Native)+len(m.Body)),
		m.Persistent, m.Priority, ttl, nil, optional(uint32(max(count-1, 0))))
	if b, ok := appendNative(header, m); ok {
		return b
	}
	return appendBody(appendEnvelope(header, m), m)
}

// appendNative restores the sections that an AMQP 1.0 client has sent. It checks them, because any producer can write
// the record that holds them.
func appendNative(header []byte, m *jms.Message) (b []byte, ok bool) {
	at, n := binary.Uvarint(m.Native)
	if m.NativeFormat != nativeFormat || n <= 0 || at > uint64(len(m.Native)-n) {
		return nil, false
	}
	b = append(header, m.Native[n:][:at]...)
	if m.BodyType != jms.MapBody && m.BodyType != jms.StreamBody {
		b = append(b, m.Body...)
	}
	b = append(b, m.Native[n:][at:]...)
	s, err := splitSections(b)
	if err != nil {
		return nil, false
	}
	if s.scheduled(m) {
		b = s.asScheduled(b, m)
	} else if m.Expiration == 0 {
		b = s.withoutExpiry(b)
	}
	return b, true
}

// withoutExpiry clears the expiry time of a dead letter, which JMS clients would otherwise discard.
func (s *sections) withoutExpiry(b []byte) []byte {
	old := s.section(codec.Properties)
	if _, f := old.Composite(); f.Skip(expiryField).Time() <= 0 {
		return b
	}
	fields := s.propertyFields()
	fields[expiryField] = nil
	end := s.bodyStart - len(s.section(codec.ApplicationProperties))
	return slices.Replace(b, end-len(old), end, codec.Properties.With(fields...)...)
}

// propertyFields returns each field of the properties as a codec.Value.
func (s *sections) propertyFields() []any {
	_, f := s.section(codec.Properties).Composite()
	fields := make([]any, propertyFields)
	for i := range fields {
		fields[i] = f.Next()
	}
	return fields
}

// appendEnvelope appends the annotations and properties of a message from another protocol.
func appendEnvelope(b []byte, m *jms.Message) []byte {
	annotations := codec.Map{destinationAnnotation, int8(jmsKind(m.Destination) - jms.Queue)}
	if i := slices.Index(bodyTypes, m.BodyType); i >= 0 {
		annotations = append(annotations, typeAnnotation, int8(i))
	}
	if m.ReplyTo.Kind != 0 {
		annotations = append(annotations, replyToAnnotation, int8(jmsKind(m.ReplyTo)-jms.Queue))
	}
	if m.DeliveryTime > 0 && m.Properties[jms.JobProperty] == nil {
		annotations = append(annotations, timeAnnotation, m.DeliveryTime)
	}
	var user any
	if m.UserID != "" {
		user = []byte(m.UserID)
	}
	contentType := m.ContentType
	if m.BodyType == jms.ObjectBody {
		contentType = serializedObject
	}
	b = codec.Properties.AppendFields(codec.MessageAnnotations.Append(b, annotations),
		idValue(m.ID), user, optional(validText(messageAddress(m, m.Destination))), optional(validText(m.Type)),
		optional(validText(messageAddress(m, m.ReplyTo))), idValue(m.CorrelationID),
		optional(codec.Symbol(validText(contentType))), optional(codec.Symbol(validText(m.ContentEncoding))),
		optional(codec.Timestamp(m.Expiration)), optional(codec.Timestamp(m.Timestamp)),
		optional(validText(m.GroupID)), optional(uint32(m.GroupSequence)))
	if len(m.Properties) == 0 {
		return b
	}
	return codec.ApplicationProperties.Append(b, wireMap(m.Properties, wireScalar))
}

func appendBody(b []byte, m *jms.Message) []byte {
	switch {
	case m.BodyType == jms.MapBody:
		return codec.AMQPValue.Append(b, wireValue(m.Map))
	case m.BodyType == jms.StreamBody:
		return codec.AMQPSequence.Append(b, wireValue(m.Stream))
	case m.BodyType == jms.NoBody, m.BodyType == jms.TextBody && m.Body == nil:
		return codec.AMQPValue.Append(b, nil)
	case m.BodyType == jms.TextBody && utf8.Valid(m.Body):
		return codec.AMQPValue.Append(b, string(m.Body))
	case m.BodyType == jms.ObjectBody && m.Body == nil:
		return codec.Data.Append(b, []byte("\xac\xed\x00\x05\x70")) // Java's serialisation of null
	}
	return codec.Data.Append(b, m.Body)
}
