package openwire

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Message is a bytes message, or a delivered text message.
type Message struct {
	Body string
	// ID is the text form of a delivered message's ID, if it has one.
	ID                         string
	Group, CorrelationID, Type string
	ReplyTo                    string // a queue
	Expiration                 int64  // Unix ms
	Properties                 map[string]string

	id []byte // encoded
}

// The types of properties that have more than a fixed size.
const stringType, bytesType, bigStringType = 9, 10, 13

// propertySizes has the size of each other type of property.
var propertySizes = [...]int{0, 1, 1, 2, 2, 4, 8, 8, 4}

// Send returns the command that sends a persistent message with a body in the transaction.
func Send(to Destination, body string) []byte { return SendMessage(to, Message{Body: body}) }

// SendMessage returns the command that sends a persistent message in the transaction.
func SendMessage(to Destination, m Message) []byte {
	const persistent, present = 1, 1
	replyTo, properties := zeros(1), zeros(1)
	if m.ReplyTo != "" {
		replyTo = Queue(m.ReplyTo)
	}
	if m.Properties != nil {
		properties = append([]byte{present}, sized(encodeProperties(m.Properties))...)
	}
	expiration := binary.BigEndian.AppendUint64(nil, uint64(m.Expiration))
	return command(bytesMessage, zeros(1), to, theTransaction, zeros(3), text(m.Group), zeros(4), text(m.CorrelationID),
		[]byte{persistent}, expiration, zeros(1), replyTo, zeros(8), text(m.Type), []byte{present},
		sized([]byte(m.Body)), properties, zeros(37))
}

func encodeProperties(properties map[string]string) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(properties)))
	for name, value := range properties {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(name))), name...)
		b = append(b, stringType)
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(value))), value...)
	}
	return b
}

// decodeDispatch reads a MessageDispatch up to the message's properties. A short one gives an empty body.
func decodeDispatch(b *bytes.Buffer) (m Message) {
	d := decoder{b}
	d.Next(5)        // header
	d.skipObjects(2) // consumer, destination
	kind := d.number(2) & 0xff
	d.Next(5)         // the message's header
	d.skipObjects(4)  // producer, destination, transaction, original destination
	rest := d.Bytes() // from the message's ID on
	m.ID = d.object()
	m.id = rest[:len(rest)-d.Len()]
	d.skipObjects(1) // original transaction
	m.Group = string(d.field(2))
	d.Next(4) // group sequence
	m.CorrelationID = string(d.field(2))
	d.Next(1) // persistence
	m.Expiration = int64(d.number(8))
	d.Next(1) // priority
	m.ReplyTo = d.object()
	d.Next(8) // timestamp
	m.Type = string(d.field(2))
	m.Body = string(d.field(4))
	if kind == textMessage && len(m.Body) >= 4 {
		m.Body = m.Body[4:] // without its length
	}
	m.Properties = decoder{bytes.NewBuffer(d.field(4))}.properties()
	return m
}

type decoder struct{ *bytes.Buffer }

func (d decoder) number(size int) (n int) {
	for _, b := range d.Next(size) {
		n = n<<8 | int(b)
	}
	return n
}

// field reads a string, whose length has two bytes, or a byte array, whose length has four.
func (d decoder) field(lengthBytes int) []byte {
	if d.number(1) == 0 {
		return nil
	}
	return d.Next(d.number(lengthBytes))
}

// properties reads the strings of a map. It shows numbers in decimal, and ends at a nested value.
func (d decoder) properties() map[string]string {
	properties := map[string]string{}
	for n := d.number(4); n > 0 && d.Len() > 0; n-- {
		name := string(d.Next(d.number(2)))
		switch kind := d.number(1); {
		case kind == stringType:
			properties[name] = string(d.Next(d.number(2)))
		case kind == bytesType, kind == bigStringType:
			properties[name] = string(d.Next(d.number(4)))
		case kind < len(propertySizes):
			properties[name] = fmt.Sprint(d.number(propertySizes[kind]))
		default:
			return properties
		}
	}
	return properties
}

// object reads a destination, or the ID of a message, a producer or a consumer. It returns its first string.
func (d decoder) object() string {
	if d.number(1) == 0 {
		return ""
	}
	code := d.number(1)
	name := string(d.field(2))
	if code == messageID {
		d.skipObjects(1)
	}
	if code >= messageID {
		d.Next(16)
	}
	return name
}

func (d decoder) skipObjects(n int) {
	for range n {
		d.object()
	}
}
