package properties

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Package mq writes the headers AMQPEnvelope and AMQPJMS, and documents their formats. This file finds the properties
// in them without decoding the rest and without allocating.

// TopicScheme precedes a reply address that is a JMS topic, which is a routing key of the exchange amq.topic.
const TopicScheme = "topic://"

// The flags of AMQP 0-9-1's properties, in the order of their fields.
const (
	hasContentType uint16 = 0x8000 >> iota
	hasContentEncoding
	hasHeaders
	hasDeliveryMode
	hasPriority
	hasCorrelationID
	hasReplyTo
	hasExpiration
	hasMessageID
	hasTimestamp
	hasType
	hasUserID
	hasAppID
	hasClusterID
)

// fields reads length-prefixed fields. After a truncated one, it returns nil.
type fields struct {
	rest      []byte
	truncated bool
}

func (f *fields) take(n uint32) []byte {
	if f.truncated || uint64(n) > uint64(len(f.rest)) {
		f.truncated = true
		return nil
	}
	b := f.rest[:n:n]
	f.rest = f.rest[n:]
	return b
}

func (f *fields) short() []byte {
	if size := f.take(1); size != nil {
		return f.take(uint32(size[0]))
	}
	return nil
}

func (f *fields) long() []byte {
	if size := f.take(4); size != nil {
		return f.take(binary.BigEndian.Uint32(size))
	}
	return nil
}

// parseEnvelope returns false for an invalid envelope. Any producer can write one.
func parseEnvelope(b []byte) (v values, valid bool) {
	const version = 1
	if len(b) == 0 || b[0] != version {
		return values{}, false
	}
	f := fields{rest: b[1:]}
	exchange, routingKey, rawFlags := f.short(), f.short(), f.take(2)
	if f.truncated {
		return values{}, false
	}
	if len(exchange) > 0 { // the default exchange's routing key is only the queue's name
		v[RoutingKey] = routingKey
	}
	flags := binary.BigEndian.Uint16(rawFlags)
	for flag := hasContentType; flag >= hasClusterID; flag >>= 1 {
		switch flags & flag {
		case 0:
		case hasContentType:
			v[ContentType] = f.short()
		case hasCorrelationID:
			v[CorrelationID] = f.short()
		case hasReplyTo:
			v[ReplyTo] = f.short()
		case hasMessageID:
			v[MessageID] = f.short()
		case hasType:
			v[Type] = f.short()
		case hasHeaders:
			f.long()
		case hasDeliveryMode, hasPriority:
			f.take(1)
		case hasTimestamp:
			f.take(8)
		default:
			f.short()
		}
	}
	if f.truncated || len(f.rest) > 0 || flags&(hasClusterID-1) != 0 {
		return values{}, false
	}
	return v, true
}

// addJMS adds the values that are too long for the envelope, and a reply address that is a topic.
func (v *values) addJMS(b []byte) {
	const numbersBytes, opaqueVersion, topicKind = 28, 1, 2
	f := fields{rest: b}
	f.take(numbersBytes)
	f.long() // the group
	f.long() // the origin
	messageID, correlationID, jmsType, opaque := f.long(), f.long(), f.long(), f.long()
	if f.truncated {
		return
	}
	v.fill(MessageID, messageID)
	v.fill(CorrelationID, correlationID)
	v.fill(Type, jmsType)
	f = fields{rest: opaque}
	start, replyTo := f.take(4), f.short()
	if len(replyTo) > 0 && start[0] == opaqueVersion && start[3] == topicKind {
		v.fill(ReplyTo, append([]byte(TopicScheme), replyTo...))
	}
}

// AppendAMQPText appends the text headers of an AMQP or JMS message to the headers that store it, for the readers that
// get stored bytes. It needs feature.MessageProperties.
//
// The application's own headers precede the envelope, and these follow it, so that AMQP's readers can tell them apart.
// A value that is longer than AMQP 0-9-1 allows is not repeated, which bounds the growth of the record.
func AppendAMQPText(headers []record.HeaderField) []record.HeaderField {
	r := record.Record{Headers: headers}
	var s Set
	s.readAMQP(&r)
	added := 0
	for p, value := range s.values {
		if len(value) > math.MaxUint8 {
			s.values[p] = nil
		} else if len(value) > 0 {
			added++
		}
	}
	return s.values.appendMissing(slices.Grow(headers, added), &r)
}
