package mq

// A binding leads to the queue that existed when it was authorised. The default exchange instead looks a name up for
// each dead letter, and a name that was free may by then be that of a plain topic. So a queue or a policy records that
// its author had no ACL for the route, and each of its dead letters is checked against the queue that it would reach.

// IsPlainTopic reports whether a queue is a stream whose declaration did not create its topic. No RabbitMQ permission
// covers such a topic, nor one that stores MQTT messages.
func (q *Queue) IsPlainTopic() bool { return q.Stream && q.Origin != OriginCreated }

// HasJMSDeadLetters reports whether a queue has the dead-letter route that JMS listeners set without any ACL.
func (d QueueDefinition) HasJMSDeadLetters() bool {
	return d.Arguments[DropTransientArgument] == true && d.Arguments["x-dead-letter-exchange"] == "" &&
		d.Arguments["x-dead-letter-routing-key"] == JMSDeadLetterQueue
}
