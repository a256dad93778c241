package mq

import "cmp"

// TypeArgument selects the type of a queue: ClassicType, QuorumType or StreamType.
const TypeArgument = "x-queue-type"

// The types of ordinary queues. They are stored alike, and differ in their rules.
const (
	ClassicType = "classic"
	QuorumType  = "quorum"
)

// Type returns the type of a stored definition.
func (d QueueDefinition) Type() string {
	kind, _ := d.Arguments[TypeArgument].(string)
	return cmp.Or(kind, ClassicType)
}

// CountsDeliveries reports whether AMQP 0-9-1 consumers are told how often a message was delivered. That is so if the
// queue can have a delivery limit, also from the settings of a topic that another protocol has created.
func (q *Queue) CountsDeliveries() bool {
	return q.Type() == QuorumType || q.Arguments["x-delivery-limit"] != nil || q.Origin == OriginAdopted ||
		q.Subscription != ""
}

// NormalPriorityMax is the highest priority that is not high in a queue with QueueSettings.TwoPriorities.
const NormalPriorityMax = 4
