package openwire

import (
	"cmp"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/properties"
)

// firstDeathQueue is the property that names the queue from which a dead letter came.
const firstDeathQueue = "x-first-death-queue"

// userProperty is the name under which clients read the validated user ID. Any sender can set a property of that name,
// and a consumer could not tell the two apart.
const userProperty = "JMSXUserID"

// fromWire converts a message whose content is not compressed.
func fromWire(w *codec.Message) (m jms.Message, err error) {
	m = jms.Message{
		Destination: w.Destination, OriginalDestination: w.OriginalDestination,
		ReplyTo: w.ReplyTo, ID: formatID(w.ID), CorrelationID: w.CorrelationID, Type: w.Type, GroupID: w.GroupID,
		GroupSequence: w.GroupSequence, Persistent: w.Persistent, Priority: uint8(min(max(int8(w.Priority), 0), 9)),
		Timestamp: w.Timestamp, Expiration: w.Expiration, UserID: w.UserID,
	}
	switch w.Kind {
	case codec.PlainMessage:
		m.BodyType = jms.NoBody
	case codec.BytesMessage:
		m.BodyType, m.Body = jms.BytesBody, w.Content
	case codec.ObjectMessage:
		m.BodyType, m.Body = jms.ObjectBody, w.Content
	case codec.TextMessage:
		m.BodyType = jms.TextBody
		m.Body, err = codec.DecodeText(w.Content)
	case codec.MapMessage:
		m.BodyType = jms.MapBody
		m.Map, err = codec.DecodeMap(w.Content)
	case codec.StreamMessage:
		m.BodyType = jms.StreamBody
		m.Stream, err = codec.DecodeStream(w.Content)
	default:
		return m, jms.Errorf(jms.Unsupported, "blob messages are not supported")
	}
	table, malformed := codec.DecodeMap(w.Properties)
	if err = cmp.Or(err, malformed); err != nil {
		return m, jms.Errorf(jms.Invalid, "%v", err)
	}
	m.Properties = propertyValue(table).(mq.Table)
	return m, nil
}

// propertyValue converts, in place, the types that ActiveMQ allows in properties beyond those of JMS.
func propertyValue(v any) any {
	switch v := v.(type) {
	case jms.Char:
		return string(rune(v))
	case []any:
		for i := range v {
			v[i] = propertyValue(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = propertyValue(v[name])
		}
		return mq.Table(v)
	}
	return v
}

// toWire converts a message, except for its ID, for a consumer of the destination from.
func (c *conn) toWire(m *jms.Message, from jms.Destination) codec.Message {
	w := codec.Message{
		Kind: codec.BytesMessage, Content: m.Body, Destination: cmp.Or(nameable(m.Destination), from),
		OriginalDestination: nameable(m.OriginalDestination), ReplyTo: nameable(m.ReplyTo),
		CorrelationID: m.CorrelationID, Type: m.Type, GroupID: m.GroupID, GroupSequence: m.GroupSequence,
		Persistent: m.Persistent, Priority: min(m.Priority, 9), Timestamp: m.Timestamp, Expiration: m.Expiration,
		UserID: m.UserID, BrokerInTime: m.Timestamp, BrokerOutTime: time.Now().UnixMilli(),
	}
	java := c.socket.software == "ActiveMQ"
	table := wireProperties(m)
	if _, claimed := table[userProperty]; claimed && c.Authenticated() {
		table = maps.Clone(table)
		delete(table, userProperty)
	}
	if len(table) > 0 {
		w.Properties = codec.AppendMap(nil, table, java)
	}
	switch m.BodyType {
	case jms.NoBody:
		w.Kind, w.Content = codec.PlainMessage, nil
	case jms.ObjectBody:
		w.Kind = codec.ObjectMessage
	case jms.TextBody:
		w.Kind, w.Content = codec.TextMessage, codec.EncodeText(m.Body)
	case jms.MapBody:
		w.Kind, w.Content = codec.MapMessage, codec.AppendMap(nil, m.Map, java)
	case jms.StreamBody:
		w.Kind, w.Content = codec.StreamMessage, codec.AppendStream(nil, m.Stream)
	}
	return w
}

// wireProperties adds the content type of another protocol's message, for which OpenWire has no field. AMQP 1.0's JMS
// clients give each object and bytes message a content type that only repeats its kind.
func wireProperties(m *jms.Message) mq.Table {
	implied := !m.Foreign && (m.BodyType == jms.ObjectBody || m.ContentType == "application/octet-stream")
	if _, own := m.Properties[properties.ContentTypeHeader]; own || implied || m.ContentType == "" {
		return m.Properties
	}
	table := mq.Table{properties.ContentTypeHeader: m.ContentType}
	maps.Copy(table, m.Properties)
	return table
}

// formatID returns the JMSMessageID.
func formatID(id codec.MessageID) string {
	if id.Text != "" || id.Producer.Connection == "" {
		return id.Text
	}
	b := append(make([]byte, 0, 96), id.Producer.Connection...)
	for _, n := range [...]int64{id.Producer.Session, id.Producer.Value, id.Sequence} {
		b = strconv.AppendInt(append(b, ':'), n, 10)
	}
	return string(b)
}

// parseID recognises the IDs that OpenWire clients generate: ID:process:connection:session:producer:sequence. It
// refuses large numbers, because the client's duplicate audit takes time in proportion to a gap in the sequence.
func parseID(text string) (id codec.MessageID, ok bool) {
	rest := text
	for _, field := range [...]*int64{&id.Sequence, &id.Producer.Value, &id.Producer.Session, new(int64)} {
		i := strings.LastIndexByte(rest, ':')
		n, err := strconv.ParseUint(rest[i+1:], 10, 31)
		if i < 0 || err != nil {
			return id, false
		}
		*field, id.Producer.Connection, rest = int64(n), rest, rest[:i]
	}
	id.Producer.Type = codec.ProducerID
	return id, len(text) <= codec.IDBytesMax && formatID(id) == text &&
		!strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// aliasID returns an ID that no client has seen, and that an application sees as text. It needs mu.
func (c *conn) aliasID(text string) codec.MessageID {
	c.sequence++
	return codec.MessageID{Text: text, Producer: c.alias, Sequence: c.sequence, BrokerSequence: c.sequence}
}
