package codec

import "github.com/flotilla-log/flotilla/broker/internal/mq/jms"

// The kinds of message.
const (
	PlainMessage = 23 + iota
	BytesMessage
	MapMessage
	ObjectMessage
	StreamMessage
	TextMessage
	BlobMessage
)

// Message is a send, or the message of a dispatch.
type Message struct {
	Header
	Producer            ID
	Destination         jms.Destination
	Transaction         TransactionID
	OriginalDestination jms.Destination
	ID                  MessageID
	GroupID             string
	GroupSequence       int32
	CorrelationID       string
	Persistent          bool
	Expiration          int64
	Priority            byte
	ReplyTo             jms.Destination
	Timestamp           int64
	Type                string
	Content             []byte
	Properties          []byte
	Compressed          bool
	Redeliveries        int32
	UserID              string
	BrokerInTime        int64
	BrokerOutTime       int64
	FirstOfGroup        bool
	Kind                byte
	Advisory            DestinationInfo
}

func (v *Message) code() byte { return v.Kind }

func (v *Message) fields(c *coder) {
	v.Header.fields(c)
	c.id(&v.Producer)
	c.destination(&v.Destination)
	c.transaction(&v.Transaction)
	c.destination(&v.OriginalDestination)
	c.messageID(&v.ID)
	c.transaction(new(TransactionID)) // original transaction
	c.string(&v.GroupID)
	c.int(&v.GroupSequence)
	c.string(&v.CorrelationID)
	c.bool(&v.Persistent)
	c.long(&v.Expiration)
	c.byte(&v.Priority)
	c.destination(&v.ReplyTo)
	c.long(&v.Timestamp)
	c.string(&v.Type)
	c.bytes(&v.Content)
	c.bytes(&v.Properties)
	if c.object(v.Advisory.code(), v.Advisory != DestinationInfo{}) {
		v.Advisory.fields(c)
	}
	c.id(new(ID)) // target consumer
	c.bool(&v.Compressed)
	c.int(&v.Redeliveries)
	c.brokerPath()
	c.skip(8) // arrival
	c.string(&v.UserID)
	c.skip(2) // received by a bridge, droppable
	c.brokerPath()
	c.long(&v.BrokerInTime)
	c.long(&v.BrokerOutTime)
	if c.version >= 10 {
		c.bool(&v.FirstOfGroup)
	}
	if v.Kind == BlobMessage {
		c.string(new(string)) // location
		c.string(new(string)) // media type
		c.skip(1)             // deleted by the broker
	}
}

// ProducerAck frees space in a producer's window.
type ProducerAck struct {
	Header
	Producer ID
	Size     int32
}

func (*ProducerAck) code() byte { return 19 }

func (v *ProducerAck) fields(c *coder) {
	v.Header.fields(c)
	c.id(&v.Producer)
	c.int(&v.Size)
}

// MessagePull requests one message for a consumer whose prefetch limit is 0.
type MessagePull struct {
	Header
	Consumer ID
	Timeout  int64 // milliseconds: 0 waits forever, and a negative value does not wait
}

func (*MessagePull) code() byte { return 20 }

func (v *MessagePull) fields(c *coder) {
	v.Header.fields(c)
	c.id(&v.Consumer)
	c.destination(new(jms.Destination)) // that of the consumer
	c.long(&v.Timeout)
	c.string(new(string))       // correlation ID
	c.messageID(new(MessageID)) // a particular message
}

// MessageDispatch delivers a message. If Message is zero, a pull has timed out or a browser has finished.
type MessageDispatch struct {
	Header
	Consumer     ID
	Destination  jms.Destination
	Redeliveries int32
	Message      Message
}

func (*MessageDispatch) code() byte { return 21 }

func (v *MessageDispatch) fields(c *coder) {
	v.Header.fields(c)
	c.id(&v.Consumer)
	c.destination(&v.Destination)
	if c.oneOf(&v.Message.Kind, PlainMessage, BlobMessage) {
		v.Message.fields(c)
	}
	c.int(&v.Redeliveries)
}

// The kinds of acknowledgement.
const (
	DeliveredAck = iota // the application has the messages, but has not acknowledged them
	PoisonAck
	StandardAck
	RedeliveredAck // the client redelivers the messages by itself
	IndividualAck
	UnmatchedAck
	ExpiredAck
)

// MessageAck acknowledges a range of messages in the order of their dispatch.
type MessageAck struct {
	Header
	Transaction TransactionID
	Consumer    ID
	Kind        byte
	First       MessageID
	Last        MessageID
	Count       int32
	Cause       Exception
}

func (*MessageAck) code() byte { return 22 }

func (v *MessageAck) fields(c *coder) {
	v.Header.fields(c)
	c.destination(new(jms.Destination)) // that of the consumer
	c.transaction(&v.Transaction)
	c.id(&v.Consumer)
	c.byte(&v.Kind)
	c.messageID(&v.First)
	c.messageID(&v.Last)
	c.int(&v.Count)
	c.exception(&v.Cause)
}
