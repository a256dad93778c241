// Package properties defines what a message has besides its body, whichever protocol wrote it: the table of
// properties, and the list of reserved headers.
//
// Each protocol stores properties in its own way, and stored records never change. So the conversion happens when a
// record is read: Of finds the properties, and a front end puts each into its protocol's field, or else delivers it as
// its text header.
package properties

import "github.com/flotilla-log/flotilla/proto/record"

// Property is a row of the table.
type Property uint8

// The properties.
const (
	Key Property = iota
	ContentType
	CorrelationID
	ReplyTo
	MessageID
	Type
	RoutingKey
	Expiry
	TraceContext
	count
)

// The text headers of the properties. Those of the correlation ID and the reply address are also the Go client's.
const (
	KeyHeader           = "x-record-key"
	ContentTypeHeader   = "content-type"
	CorrelationIDHeader = "flotilla-correlation-id"
	ReplyToHeader       = "flotilla-reply-to"
	MessageIDHeader     = "flotilla-message-id"
	TypeHeader          = "flotilla-type"
	RoutingKeyHeader    = "flotilla-routing-key"
	TraceHeader         = "traceparent" // W3C Trace Context
)

// The headers in which protocols store properties in their own formats.
const (
	AMQPEnvelope        = "amqp:envelope"
	AMQPJMS             = "amqp:jms"
	MQTTContentType     = "mqtt-content-type"
	MQTTCorrelationData = "mqtt-correlation-data"
	MQTTResponseTopic   = "mqtt-response-topic"
	MQTTExpiry          = "mqtt-expiry" // seconds from the record's timestamp
	SQSMessageID        = "sqs:id"      // 16 bytes
	SQSTrace            = "sqs:trace"   // in the format of AWS X-Ray
	PubSubTrace         = "googclient_traceparent"
)

// The headers that tell a reader how its protocol has changed a message.
const (
	// OmittedHeader counts the headers and keys that the reader's protocol cannot carry.
	OmittedHeader = "flotilla-omitted"
	// BodyEncodingHeader says how a body that the reader's protocol does not allow is represented.
	BodyEncodingHeader = "flotilla-body-encoding"
)

// The values of BodyEncodingHeader.
const (
	Base64Body = "base64"
	EmptyBody  = "empty"
)

// row describes a property.
type row struct {
	name   string
	header string
	stored []string // the other headers that can hold it
}

var table = [count]row{
	Key:           {"Key", KeyHeader, nil},
	ContentType:   {"Content type", ContentTypeHeader, []string{AMQPEnvelope, MQTTContentType}},
	CorrelationID: {"Correlation ID", CorrelationIDHeader, []string{AMQPEnvelope, AMQPJMS, MQTTCorrelationData}},
	ReplyTo:       {"Reply address", ReplyToHeader, []string{AMQPEnvelope, AMQPJMS, MQTTResponseTopic}},
	MessageID:     {"Message ID", MessageIDHeader, []string{AMQPEnvelope, AMQPJMS, SQSMessageID}},
	Type:          {"Type", TypeHeader, []string{AMQPEnvelope, AMQPJMS}},
	RoutingKey:    {"Routing key", RoutingKeyHeader, []string{AMQPEnvelope}},
	Expiry:        {"Expiry", record.ExpiresHeader, []string{MQTTExpiry}},
	TraceContext:  {"Trace context", TraceHeader, []string{SQSTrace, PubSubTrace}},
}

// String returns the property's name in the manual.
func (p Property) String() string { return table[p].name }

// Header returns the name of the property's text header.
func (p Property) Header() string { return table[p].header }

// OfHeader returns the property whose text header has this name.
func OfHeader(name string) (p Property, ok bool) {
	for p := range count {
		if name == table[p].header {
			return p, true
		}
	}
	return 0, false
}
