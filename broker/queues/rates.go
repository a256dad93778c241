package queues

import (
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// countDeliveries counts the messages that a receive has taken from a partition.
func (q *Queues) countDeliveries(p partition, topic, group string, messages []queue.Message) {
	if len(messages) == 0 {
		return
	}
	var bytes, again int
	for i := range messages {
		bytes += len(messages[i].Key) + len(messages[i].Value)
		if messages[i].Count > 1 {
			again++
		}
	}
	tally := p.Meter(group).Tally()
	tally.Add(rate.Delivered, len(messages))
	tally.Add(rate.DeliveredBytes, bytes)
	tally.Add(rate.Redelivered, again)
	q.route.Replicas().CountDelivered(topic, len(messages), bytes)
}

// countAcknowledgements counts the messages that workers have accepted. A rejection is no acknowledgement.
func (p partition) countAcknowledgements(group string, list []queue.Settlement, outcomes []queue.Outcome) {
	accepted := 0
	for i, outcome := range outcomes {
		accepts := list[i].Verb == queue.Accept || list[i].Verb == queue.Finish
		if accepts && !list[i].Reject && outcome == queue.Done {
			accepted++
		}
	}
	if accepted > 0 {
		p.Meter(group).Add(rate.Acknowledged, accepted)
	}
}
