package jms

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// BodyType is the type of a message. Its values are stored.
type BodyType uint8

// The body types.
const (
	BytesBody BodyType = iota
	TextBody
	MapBody
	StreamBody
	ObjectBody // serialised by the client, and never decoded here
	NoBody
	NativeBody // only the protocol in NativeFormat understands it; the others treat it as bytes
)

// Priorities range from 0 to MaxPriority.
const (
	DefaultPriority = 4
	MaxPriority     = mq.JMSMaxPriority
)

// Char is a character in a map or stream message.
type Char rune

// MarshalText makes a Char a string in JSON.
func (c Char) MarshalText() ([]byte, error) { return []byte(string(rune(c))), nil }

// Message is a message of any protocol. What it refers to must not be changed once it is sent or delivered.
type Message struct {
	Destination, ReplyTo Destination
	// OriginalDestination is set if the message was sent to another destination than Destination.
	OriginalDestination Destination
	// Options apply if sending the message creates its queue. They are not stored with the message.
	Options QueueOptions
	// Awaited says that the sender expects the outcome. A full disk then fails the send, which otherwise waits for
	// space. It is not stored with the message.
	Awaited bool
	// Receipt is the client's name for an awaited send. A failure that aborts the connection is a ReceiptError with it.
	Receipt string
	// Tolerates, if set, is asked about each refusal that occurs before Conn.Send returns. A tolerated refusal neither
	// aborts the connection nor prevents a commit.
	Tolerates func(refusal error) bool

	ID, CorrelationID, Type      string
	ContentType, ContentEncoding string
	GroupID, UserID              string
	GroupSequence                int32
	Persistent                   bool
	Priority                     uint8
	// These are in Unix ms, or 0.
	Timestamp, Expiration, DeliveryTime int64
	Properties                          mq.Table

	BodyType BodyType
	// Body is for all types but MapBody and StreamBody. Text is UTF-8. A nil text or object is null.
	Body []byte
	// These hold what an mq.Table can, as well as Char and map[string]any.
	Map    map[string]any
	Stream []any

	// Native is what a protocol needs to restore the message exactly. Any producer can write it.
	NativeFormat string
	Native       []byte

	// Foreign is set in a delivered message that no OpenWire, AMQP 1.0 or STOMP client has sent.
	Foreign bool
}
