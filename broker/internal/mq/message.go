package mq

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
