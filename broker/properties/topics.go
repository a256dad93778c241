package properties

import "strings"

// ReplyToTopicHeader is RabbitMQ's header for an MQTT response topic, as a routing key of the exchange amq.topic.
const ReplyToTopicHeader = "x-reply-to-topic"

// LongCorrelationHeader is RabbitMQ's header for a correlation ID that AMQP 0-9-1's property cannot hold.
const LongCorrelationHeader = "x-correlation-id"

// SwapSeparators converts an MQTT topic name to a routing key, and a routing key to an MQTT topic name. It exchanges
// slashes and dots, as RabbitMQ does.
func SwapSeparators(name string) string { return separators.Replace(name) }

var separators = strings.NewReplacer("/", ".", ".", "/")
