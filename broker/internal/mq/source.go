package mq

import "github.com/flotilla-log/flotilla/broker/internal/tenancy"

const (
	// SourceArgument is the queue argument that makes a queue a subscription to a topic of the same tenant.
	SourceArgument = "x-source-topic"
	// SourceStartArgument says where a new subscription begins: earliest, which is the default, or latest.
	SourceStartArgument = "x-source-start"
)

// DeclaredSource returns the stored name of the topic in SourceArgument, or "".
func (d QueueDefinition) DeclaredSource() string {
	topic, _ := d.Arguments[SourceArgument].(string)
	return tenancy.Of(d.Name.VHost).Qualify(topic)
}

// Source returns the topic of a queue that is a subscription. For any other queue it returns "".
func (q *Queue) Source() string {
	if q.Subscription == "" {
		return ""
	}
	return q.Topic
}
