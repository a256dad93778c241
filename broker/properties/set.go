package properties

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// values holds properties in the form of their text headers. An empty value is not set.
type values [count][]byte

// fill sets a property, unless it is set already.
func (v *values) fill(p Property, value []byte) {
	if len(v[p]) == 0 {
		v[p] = value
	}
}

// appendMissing appends the text headers that a record lacks. The key needs none, because every record has a field.
func (v *values) appendMissing(dst []record.HeaderField, r *record.Record) []record.HeaderField {
	for p := Key + 1; p < count; p++ {
		if len(v[p]) == 0 {
			continue
		}
		if _, stored := r.Header(p.Header()); !stored {
			dst = append(dst, record.HeaderField{Key: p.Header(), Value: v[p]})
		}
	}
	return dst
}

// Set holds the properties of a record, and shares memory with it.
type Set struct {
	values values
	// envelopeEnd is the number of headers up to and including a valid AMQPEnvelope, or 0.
	envelopeEnd int
	// ResponseTopic is true if the reply address is an MQTT topic name.
	ResponseTopic bool
}

// Of returns the properties of any record. It ignores malformed headers. The last header of a name counts.
//
// A text header overrides what a protocol has stored, because an application that copies a record changes only text
// headers. The content type is the exception: AMQP's and MQTT's applications can have their own header of that name.
func Of(r *record.Record) Set {
	var s Set
	var text values
	s.readAMQP(r)
	s.values[Key] = r.Key
	for i := len(r.Headers) - 1; i >= 0; i-- {
		h := &r.Headers[i]
		if p, ok := OfHeader(h.Key); !ok {
			s.readStored(h, r)
		} else if p != Key {
			text.fill(p, h.Value)
		}
	}
	for p := range count {
		if p == ContentType {
			s.values.fill(p, text[p])
		} else if len(text[p]) > 0 {
			s.values[p] = text[p]
		}
	}
	if len(text[ReplyTo]) > 0 {
		s.ResponseTopic = false
	}
	return s
}

// OfEnvelope is Of for a reader that has decoded a record's valid AMQPEnvelope itself, and found this content type. The
// result answers only BeforeEnvelope and Application.
func OfEnvelope(r *record.Record, contentType string) Set {
	s := Set{envelopeEnd: envelopeIndex(r) + 1}
	if text, ok := r.Header(ContentTypeHeader); ok && (contentType == "" || contentType == string(text)) {
		s.values[ContentType] = text
	}
	return s
}

func envelopeIndex(r *record.Record) int {
	i := len(r.Headers) - 1
	for i >= 0 && r.Headers[i].Key != AMQPEnvelope {
		i--
	}
	return i
}

func (s *Set) readAMQP(r *record.Record) {
	i := envelopeIndex(r)
	if i < 0 {
		return
	}
	v, valid := parseEnvelope(r.Headers[i].Value)
	if !valid {
		return
	}
	s.values, s.envelopeEnd = v, i+1
	if b, ok := r.Header(AMQPJMS); ok {
		s.values.addJMS(b)
	}
}

// readStored reads a header in which MQTT, SQS or Pub/Sub stores a property.
func (s *Set) readStored(h *record.HeaderField, r *record.Record) {
	const uuidBytes = 16
	switch v, b := &s.values, h.Value; h.Key {
	case MQTTContentType:
		v.fill(ContentType, b)
	case MQTTCorrelationData:
		v.fill(CorrelationID, b)
	case MQTTResponseTopic:
		if len(v[ReplyTo]) == 0 && len(b) > 0 {
			v[ReplyTo], s.ResponseTopic = b, true
		}
	case MQTTExpiry:
		_, dead := r.Header(api.DeadHeaders + "queue") // a dead letter does not expire again
		if seconds, err := strconv.ParseUint(string(b), 10, 32); err == nil && !dead {
			from := min(max(r.Timestamp, 0), math.MaxInt64/2)
			v.fill(Expiry, strconv.AppendInt(nil, from+1000*int64(seconds), 10))
		}
	case SQSMessageID:
		if len(b) == uuidBytes {
			v.fill(MessageID, fmt.Appendf(nil, "%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]))
		}
	case SQSTrace:
		v.fill(TraceContext, fromXRay(string(b)))
	case PubSubTrace:
		v.fill(TraceContext, b)
	}
}

// Get returns a property in the form of its text header. It is empty if the property is not set.
func (s *Set) Get(p Property) []byte { return s.values[p] }

// ExpiresAt returns the expiry in Unix ms.
func (s *Set) ExpiresAt() (ms int64, ok bool) {
	if len(s.values[Expiry]) == 0 {
		return 0, false
	}
	ms, err := strconv.ParseInt(string(s.values[Expiry]), 10, 64)
	return ms, err == nil && ms >= 0
}

// FromAMQP reports whether the record has a valid AMQPEnvelope.
func (s *Set) FromAMQP() bool { return s.envelopeEnd > 0 }

// BeforeEnvelope reports whether the record's header with this index precedes a valid AMQPEnvelope.
func (s *Set) BeforeEnvelope(index int) bool { return index < s.envelopeEnd }

// Application reports whether the record's header with this index is a header for a protocol that has its own fields
// for properties. That excludes internal headers, text headers with reserved names, and what AppendAMQPText has added.
func (s *Set) Application(r *record.Record, index int) bool {
	h := &r.Headers[index]
	if h.Key == ContentTypeHeader {
		added := s.FromAMQP() && !s.BeforeEnvelope(index) && bytes.Equal(h.Value, s.values[ContentType])
		return !added
	}
	reservation := reservationOf(h.Key)
	if reservation.name == "" {
		return true
	}
	_, isProperty := OfHeader(h.Key)
	return !reservation.internal && !isProperty
}

// Complete returns a record's stored headers, followed by the text headers that it lacks. It is for the readers that
// show the log as it is. The result may be the record's own slice.
func Complete(r *record.Record) []record.HeaderField {
	if len(r.Headers) == 0 {
		return r.Headers
	}
	s := Of(r)
	return s.values.appendMissing(slices.Clip(r.Headers), r)
}

// Portable is Complete without the internal headers. It is for the protocols that have no fields for properties.
func Portable(r *record.Record) []record.HeaderField {
	internal := func(h record.HeaderField) bool { return Internal(h.Key) }
	headers := Complete(r)
	if !slices.ContainsFunc(headers, internal) {
		return headers
	}
	return slices.DeleteFunc(slices.Clone(headers), internal)
}
