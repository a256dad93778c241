package jms

import (
	"maps"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// QueueOptions describe the queue that a send or a subscription creates. They do not change a queue that exists. The
// zero value describes an ordinary JMS queue.
type QueueOptions struct {
	// AutoDelete deletes the queue with its last consumer. Such a queue is in memory, unless it is Durable.
	AutoDelete, Durable bool
	// Exclusive reserves the queue for this connection, and deletes it with the connection.
	Exclusive bool
	// Arguments are those of an AMQP queue. Only they apply to the queue of a subscription to a topic.
	Arguments mq.Table
}

const (
	deadLetterExchange = "x-dead-letter-exchange"
	deadLetterKey      = "x-dead-letter-routing-key"
)

func (o QueueOptions) stream() bool { return o.Arguments["x-queue-type"] == mq.StreamType }

func (o QueueOptions) volatile() bool { return o.Exclusive || o.AutoDelete && !o.Durable }

func (o QueueOptions) definition(name string) mq.QueueDefinition {
	d := durableQueue(name)
	if o.stream() {
		d.Arguments = mq.Table{}
	}
	if o.volatile() {
		d = mq.QueueDefinition{Name: d.Name, Exclusive: o.Exclusive, Arguments: queueArguments()}
	}
	d.AutoDelete = o.AutoDelete
	o.applyTo(d.Arguments)
	return d
}

// check refuses options with which one subscriber could fail the sends of all producers of a topic.
func (o QueueOptions) check(d Destination) error {
	exchange, name := d.route()
	_, virtual := mq.VirtualTopic(name)
	if o.Arguments[mq.SourceArgument] != nil && (d.Kind != Queue || exchange != "") {
		return Errorf(Invalid, "%s is only for queues", mq.SourceArgument)
	}
	overflow := o.Arguments["x-overflow"]
	if rejects := overflow != nil && overflow != "drop-head"; rejects && (exchange != "" || virtual) {
		return Errorf(Invalid, "x-overflow must be drop-head for a subscription to a topic or exchange")
	}
	return nil
}

// applyTo overrides the arguments that this package has chosen.
func (o QueueOptions) applyTo(arguments mq.Table) {
	if o.Arguments[deadLetterExchange] != nil || o.Arguments[deadLetterKey] != nil {
		delete(arguments, deadLetterExchange)
		delete(arguments, deadLetterKey)
		delete(arguments, mq.DropTransientArgument)
	}
	maps.Copy(arguments, o.Arguments)
}

// subscriptionArguments describe the queue of a non-durable subscription.
func subscriptionArguments() mq.Table {
	arguments := queueArguments()
	arguments[mq.SubscriptionArgument] = true
	return arguments
}
