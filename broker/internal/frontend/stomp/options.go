package stomp

import (
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// The headers that RabbitMQ turns into queue arguments.
var (
	numberArguments = []string{
		"x-expires", "x-message-ttl", "x-max-length", "x-max-length-bytes", "x-max-priority",
		"x-stream-max-segment-size-bytes", "x-stream-filter-size-bytes",
	}
	textArguments = []string{
		"x-dead-letter-exchange", "x-dead-letter-routing-key", "x-overflow", "x-queue-type", "x-max-age",
	}
)

// queueOptions reads RabbitMQ's description of a queue from a SEND or SUBSCRIBE. The declaration checks the values,
// because in a SEND to an existing queue they are only properties of the message.
func queueOptions(f *frame) jms.QueueOptions {
	o := jms.QueueOptions{
		AutoDelete: f.flag("auto-delete"), Durable: f.flag("durable", "persistent"),
		Exclusive: f.command == "SUBSCRIBE" && f.flag("exclusive"),
	}
	set := func(name string, value any) {
		if o.Arguments == nil {
			o.Arguments = mq.Table{}
		}
		o.Arguments[name] = value
	}
	for _, name := range textArguments {
		if text, ok := f.headers[name]; ok {
			set(name, text)
		}
	}
	for _, name := range []string{mq.SourceArgument, mq.SourceStartArgument} {
		if text, ok := f.headers[name]; ok && f.command == "SUBSCRIBE" {
			set(name, text)
		}
	}
	for _, name := range numberArguments {
		if text, ok := f.headers[name]; ok {
			set(name, integerOrText(text))
		}
	}
	return o
}

func integerOrText(text string) any {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	return text
}
