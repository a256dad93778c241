package jms

import (
	"bytes"
	"cmp"
	"maps"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/properties"
)

// What an mq.Message has no field for is stored in its JMS.Opaque:
//
//	version (1) | body type | null (0 or 1) | kind of reply-to | its name (short string) |
//	native format (short string) | native data (the rest)
const opaqueVersion = 1

// headersMax limits a message without its body, as mq.Message.Size counts it.
const headersMax = 512 << 10

// toStored returns the form in which queues hold a message.
func toStored(m *Message) (*mq.Message, error) {
	if err := m.check(); err != nil {
		return nil, err
	}
	body, err := encodeBody(m)
	if err != nil {
		return nil, err
	}
	j := &mq.JMS{
		Timestamp: m.Timestamp, Due: max(m.DeliveryTime, 0), Expires: max(m.Expiration, 0), Group: m.GroupID,
		GroupSequence: m.GroupSequence, Opaque: m.opaque(),
	}
	s := &mq.Message{Body: body, JMS: j, Properties: mq.Properties{
		ContentType: m.ContentType, ContentEncoding: m.ContentEncoding, Headers: m.Properties, DeliveryMode: 1,
		Priority: min(m.Priority, MaxPriority), Timestamp: mq.Timestamp(max(m.Timestamp, 0) / 1000), UserID: m.UserID,
	}}
	if m.OriginalDestination.Kind != 0 {
		s.Headers = mq.Table{}
		maps.Copy(s.Headers, m.Properties)
		s.Headers[mq.OriginalDestinationHeader] = m.OriginalDestination.String()
	}
	s.Exchange, s.RoutingKey = m.Destination.route()
	s.MessageID, j.MessageID = shortOrLong(m.ID)
	s.CorrelationID, j.CorrelationID = shortOrLong(m.CorrelationID)
	s.Type, j.Type = shortOrLong(m.Type)
	if m.Persistent {
		s.DeliveryMode = mq.Persistent
	}
	if exchange, queue := m.ReplyTo.route(); exchange == "" {
		s.ReplyTo = queue // for RabbitMQ's clients
	}
	if s.Size()-len(body) > headersMax {
		return nil, Errorf(TooLarge, "the headers and properties of a message exceed %d bytes", headersMax)
	}
	return s, nil
}

func (m *Message) check() error {
	if err := m.Properties.Check(); err != nil {
		return Errorf(Invalid, "invalid message property: %v", err)
	}
	if max(len(m.ContentType), len(m.ContentEncoding), len(m.UserID), len(m.ReplyTo.Name)) > mq.MaxName {
		return Errorf(Invalid, "content type, content encoding, user ID and reply-to may have %d bytes each", mq.MaxName)
	}
	return m.Destination.check()
}

func shortOrLong(s string) (short, long string) {
	if len(s) > mq.MaxName {
		return "", s
	}
	return s, ""
}

func (m *Message) opaque() []byte {
	var null byte
	if m.Body == nil && (m.BodyType == TextBody || m.BodyType == ObjectBody) {
		null = 1
	}
	b := make([]byte, 0, 6+len(m.ReplyTo.Name)+len(m.NativeFormat)+len(m.Native))
	b = append(b, opaqueVersion, byte(m.BodyType), null, byte(m.ReplyTo.Kind))
	return append(mq.AppendShort(mq.AppendShort(b, m.ReplyTo.Name), m.NativeFormat), m.Native...)
}

// fromStored returns a message of any producer, as a consumer of a destination gets it.
func fromStored(s *mq.Message, from Destination) *Message {
	j := cmp.Or(s.JMS, &mq.JMS{Timestamp: int64(s.Timestamp) * 1000})
	priority, _ := mq.Integer(s.Identifier("JMSPriority"))
	m := &Message{
		Destination: from, ID: cmp.Or(j.MessageID, s.MessageID), CorrelationID: cmp.Or(j.CorrelationID, s.CorrelationID),
		Type: cmp.Or(j.Type, s.Type), ContentType: s.ContentType, ContentEncoding: s.ContentEncoding, GroupID: j.Group,
		UserID: s.UserID, GroupSequence: j.GroupSequence, Persistent: s.DeliveryMode == mq.Persistent,
		Priority: uint8(priority), Timestamp: j.Timestamp, Expiration: j.Expires, DeliveryTime: j.Due,
		Properties: s.Headers, Body: s.Body,
	}
	if from.Kind == Topic && s.RoutingKey != "" {
		m.Destination.Name = s.RoutingKey
	} else if from.Kind == Exchange {
		m.Destination.Name = s.Exchange + "/" + s.RoutingKey
	}
	if m.Body == nil {
		m.Body = []byte{}
	}
	m.readOrigin(s, from)
	if !m.readOpaque(j.Opaque) {
		m.readForeign(s, from)
	}
	return m
}

// readOrigin sets OriginalDestination, and removes the headers that it comes from.
func (m *Message) readOrigin(s *mq.Message, from Destination) {
	if address := s.OriginalDestination(); address != "" && len(address) <= addressMax {
		m.OriginalDestination = ParseDestination(strings.ToValidUTF8(address, "?"), Queue)
	}
	if _, virtual := mq.VirtualTopic(from.Name); virtual && from.Kind == Queue && s.Exchange == mq.TopicExchange {
		m.OriginalDestination = Destination{Kind: Topic, Name: s.RoutingKey}
	}
	_, dead := s.Headers[mq.DeathHeader].([]any)
	if !dead && s.Headers[mq.OriginalDestinationHeader] == nil {
		return
	}
	m.Properties = maps.Clone(s.Headers)
	delete(m.Properties, mq.OriginalDestinationHeader)
	if dead { // a JMS property cannot be a list
		delete(m.Properties, mq.DeathHeader)
	}
}

// readForeign completes a message that no JMS client has sent.
func (m *Message) readForeign(s *mq.Message, from Destination) {
	m.Foreign, m.BodyType = true, guessBodyType(s)
	if topic, _ := s.Headers[properties.ReplyToTopicHeader].(string); topic != "" && len(topic) <= mq.MaxName {
		m.ReplyTo = Destination{Kind: Topic, Name: topic}
	} else if topic, ok := strings.CutPrefix(s.ReplyTo, properties.TopicScheme); ok && topic != "" {
		m.ReplyTo = Destination{Kind: Topic, Name: topic}
	} else if s.ReplyTo != "" {
		m.ReplyTo = Destination{Kind: Queue, Name: s.ReplyTo}
	}
	// Only a topic or an exchange shows the routing key as the message's destination.
	routed := s.RoutingKey != "" && (s.Exchange != "" || s.RoutingKey != from.Name)
	if _, own := m.Properties[properties.RoutingKeyHeader]; from.Kind == Queue && routed && !own {
		with := make(mq.Table, len(m.Properties)+1)
		maps.Copy(with, m.Properties)
		with[properties.RoutingKeyHeader] = s.RoutingKey
		m.Properties = with
	}
}

func (m *Message) readOpaque(b []byte) (valid bool) {
	r := mq.Reader{Rest: b}
	version, bodyType, null := r.Uint8(), BodyType(r.Uint8()), r.Uint8() == 1
	replyTo, format := Destination{Kind: Kind(r.Uint8()), Name: r.Short()}, r.Short()
	if r.Err != nil || version != opaqueVersion || bodyType > NativeBody || replyTo.Kind > Exchange {
		return false
	}
	if m.BodyType, m.ReplyTo, m.NativeFormat = bodyType, replyTo, format; len(r.Rest) > 0 {
		m.Native = r.Rest
	}
	if null || bodyType == NoBody {
		m.Body = nil
	}
	decodeBody(m)
	return true
}

// guessBodyType is for the messages of clients that know no body types.
func guessBodyType(s *mq.Message) BodyType {
	t, _, _ := strings.Cut(s.ContentType, ";")
	textual := t == "" || strings.HasPrefix(t, "text/") || strings.HasSuffix(t, "json") || strings.HasSuffix(t, "xml")
	if textual && utf8.Valid(s.Body) && bytes.IndexByte(s.Body, 0) < 0 {
		return TextBody
	}
	return BytesBody
}
