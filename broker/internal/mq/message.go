package mq

import "bytes"

// Table holds typed headers or arguments. A value is nil, bool, int8, uint8, int16, uint16, int32, uint32, int64,
// float32, float64, Decimal, Timestamp, string, []byte, []any or Table.
type Table map[string]any

// Decimal is Value divided by 10 to the power of Scale.
type Decimal struct {
	Scale uint8
	Value int32
}

// Timestamp is a time in Unix seconds. Clients also send other units, so it is not validated.
type Timestamp uint64

// Message is a message with its routing information. It must not be changed once it is published.
type Message struct {
	Exchange, RoutingKey string
	Properties
	Body []byte
	JMS  *JMS // nil unless a JMS front end published it, or it was read from a record with an expiry
	// BCC has the keys of the header BCC once a queue holds the message. They route its dead letter, and consumers do
	// not get them. AppendMessage leaves them out.
	BCC []string
	// Hold is nil unless the message was read from a DelayQueue.
	Hold *Hold
}

// Properties are the standard properties of a message.
type Properties struct {
	// Present holds the AMQP 0-9-1 property flags that the publisher set. Properties that are not zero always count.
	Present uint16

	ContentType, ContentEncoding       string
	Headers                            Table
	DeliveryMode, Priority             uint8
	CorrelationID, ReplyTo, Expiration string
	MessageID                          string
	Timestamp                          Timestamp
	Type, UserID, AppID, ClusterID     string
}

// Size estimates the memory that the body, the routing information and the properties refer to, in bytes.
func (m *Message) Size() int {
	return len(m.Body) + len(m.Exchange) + len(m.RoutingKey) + m.Headers.Size() + len(m.ContentType) +
		len(m.ContentEncoding) + len(m.CorrelationID) + len(m.ReplyTo) + len(m.Expiration) + len(m.MessageID) +
		len(m.Type) + len(m.UserID) + len(m.AppID) + len(m.ClusterID) + m.JMS.size() + keysSize(m.BCC)
}

// jmsMark precedes Message.JMS between brokers. It stands in place of the body's length, and no body is that long.
const jmsMark = "\xff\xff\xff\xff"

// AppendMessage appends a message in the form that brokers send each other.
func AppendMessage(dst []byte, m *Message) []byte {
	if dst = m.appendEnvelope(dst); m.JMS != nil {
		dst = m.JMS.appendTo(append(dst, jmsMark...))
	}
	return AppendLong(dst, m.Body)
}

// ParseMessage decodes the message at the start of b. Only its body shares memory with b.
func ParseMessage(b []byte) (m *Message, rest []byte, err error) {
	r := Reader{Rest: b}
	m = r.envelope("")
	if after, ok := bytes.CutPrefix(r.Rest, []byte(jmsMark)); ok {
		r.Rest = after
		m.JMS = r.jms()
	}
	if m.Body = r.Long(); r.Err != nil {
		return nil, nil, r.Err
	}
	return m, r.Rest, nil
}

// appendEnvelope appends all but the body.
func (m *Message) appendEnvelope(dst []byte) []byte {
	return AppendProperties(AppendShort(AppendShort(dst, m.Exchange), m.RoutingKey), &m.Properties)
}

func (r *Reader) envelope(likelyKey string) *Message {
	return &Message{Exchange: r.Short(), RoutingKey: r.ShortLike(likelyKey), Properties: r.Properties()}
}
