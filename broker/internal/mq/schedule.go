package mq

import (
	"maps"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
)

// A scheduled message to a JMS topic goes to the subscriptions that exist when it is due. Until then it is a delayed
// message of its tenant's SchedulerQueue. It expires there at its due time, and dead-lettering publishes it in its
// original form. It is thus replicated, backed up and deleted like any other message. This needs feature.JMSScheduler.

// SchedulerQueue holds the scheduled messages of JMS topics. ACLs let only super users write to it.
const SchedulerQueue = destination.SchedulerQueue

const (
	schedulerArgument = "x-flotilla-scheduler"
	// senderHeader lists the type, the name and the host of the sender, if ACLs applied to it. It is a stored format.
	senderHeader = "x-scheduled-by"
)

// Scheduler defines a SchedulerQueue or a DelayQueue.
func Scheduler(name Name) QueueDefinition {
	d := QueueDefinition{Name: name, Durable: true, Arguments: schedulerArguments()}
	if name.Name == DelayQueue { // no other type can have a reserved name
		d.Arguments[TypeArgument] = "classic"
	}
	return d
}

func schedulerArguments() Table {
	return Table{schedulerArgument: true, "x-dead-letter-exchange": TopicExchange}
}

// IsScheduler reports whether a queue has the definition of Scheduler, and was declared at feature.JMSScheduler or
// later. Older brokers let ordinary users declare the name, and record no Origin.
func (q *Queue) IsScheduler() bool {
	named := q.Name.Name == SchedulerQueue || q.Name.Name == DelayQueue
	if !named || q.Origin == OriginUnknown || !q.Durable || q.AutoDelete {
		return false
	}
	arguments := maps.Clone(q.Arguments)
	delete(arguments, TypeArgument) // a virtual host can add its default
	return maps.Equal(arguments, schedulerArguments())
}

// AwaitsRouting reports whether a message is for a JMS topic, and becomes due later. now is in Unix ms.
func (m *Message) AwaitsRouting(now int64) bool {
	j := m.JMS
	return m.Exchange == TopicExchange && j != nil && j.Due > now && (j.Expires == 0 || j.Expires > j.Due)
}

// Scheduled returns a message as SchedulerQueue stores it. sender is nil if no ACLs apply.
func (m *Message) Scheduled(sender *api.Caller) *Message {
	out := *m
	out.Expiration, out.Headers = "0", make(Table, len(m.Headers)+1)
	maps.Copy(out.Headers, m.Headers)
	delete(out.Headers, senderHeader)
	if sender != nil {
		out.Headers[senderHeader] = []any{sender.Principal.Type, sender.Principal.Name, sender.Host}
	}
	return &out
}

// Released undoes Scheduled.
func (m *Message) Released() (_ *Message, sender *api.Caller) {
	out := *m
	out.Expiration, out.Present, out.Headers = "", m.Present&^HasExpiration, maps.Clone(m.Headers)
	out.Exchange = TopicExchange
	delete(out.Headers, senderHeader)
	if parts, _ := m.Headers[senderHeader].([]any); len(parts) == 3 {
		text := func(i int) string { return string(Text(parts[i])) }
		sender = &api.Caller{Principal: api.Principal{Type: text(0), Name: text(1)}, Host: text(2)}
	}
	return &out, sender
}

// MayRelease reports whether the sender of a scheduled message may still write to its topic. It records a refusal.
func MayRelease(sender ops.Permissions, vhost string, m *Message) bool {
	return !sender.Foreign(vhost) && checkSending(sender, vhost, m) == nil
}
