package codec

import "github.com/flotilla-log/flotilla/broker/internal/mq/jms"

// The types of nested objects. In all of them the zero value stands for null.
const (
	queue, tempTopic = 100, 103
	messageID        = 110
	brokerID         = 124

	LocalTransaction, XATransaction                 = 111, 112
	ConnectionID, SessionID, ConsumerID, ProducerID = 120, 121, 122, 123
)

// ID identifies a connection, session, consumer or producer.
type ID struct {
	Type           byte
	Connection     string
	Session, Value int64
}

func (c *coder) id(v *ID) {
	if !c.oneOf(&v.Type, ConnectionID, ProducerID) {
		return
	}
	c.idText(&v.Connection)
	switch v.Type {
	case SessionID:
		c.long(&v.Session)
	case ConsumerID:
		c.long(&v.Session)
		c.long(&v.Value)
	case ProducerID:
		c.long(&v.Value)
		c.long(&v.Session)
	}
}

// IDBytesMax limits the text of an ID.
const IDBytesMax = 255

func (c *coder) idText(v *string) {
	if c.string(v); c.reading && len(*v) > IDBytesMax {
		c.fail("an ID is longer than %d bytes", IDBytesMax)
	}
}

// name is an ID that consists of one string.
func (c *coder) name(code byte, v *string) {
	if c.object(code, *v != "") {
		c.idText(v)
	}
}

// MessageID identifies a message. Clients compare only Producer and Sequence, and show Text if it is set.
type MessageID struct {
	Text                     string
	Producer                 ID
	Sequence, BrokerSequence int64
}

func (c *coder) messageID(v *MessageID) {
	if !c.object(messageID, *v != MessageID{}) {
		return
	}
	if c.version >= 10 {
		c.string(&v.Text)
	}
	c.id(&v.Producer)
	c.long(&v.Sequence)
	c.long(&v.BrokerSequence)
}

// TransactionID identifies a transaction within its connection. Of an XA transaction only the type is kept.
type TransactionID struct {
	Type  byte
	Value int64
}

func (c *coder) transaction(v *TransactionID) {
	switch {
	case !c.oneOf(&v.Type, LocalTransaction, XATransaction):
	case v.Type == LocalTransaction:
		c.long(&v.Value)
		c.id(new(ID))
	default:
		c.skip(4)            // format
		c.bytes(new([]byte)) // global ID
		c.bytes(new([]byte)) // branch
	}
}

func (c *coder) destination(v *jms.Destination) {
	var code byte
	if v.Kind >= jms.Queue && v.Kind <= jms.TempTopic {
		code = queue + byte(v.Kind-jms.Queue)
	}
	if c.oneOf(&code, queue, tempTopic) {
		v.Kind = jms.Queue + jms.Kind(code-queue)
		c.string(&v.Name)
	}
}

// Exception is a Java exception. A client instantiates Class, so the broker must send only constants there.
type Exception struct{ Class, Message string }

func (c *coder) exception(v *Exception) {
	if c.flag(*v != Exception{}) {
		c.string(&v.Class)
		c.string(&v.Message)
	}
}
