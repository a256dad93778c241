package queues

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// PositionsHere returns the first unsettled offsets in a topic's partitions that this broker leads, by partition and
// subscription.
func (q *Queues) PositionsHere(topic string) map[int32]map[string]record.Offset {
	out := map[int32]map[string]record.Offset{}
	list, _ := q.ledHere(topic) // fails if this broker leads none
	for _, p := range list {
		out[p.number] = map[string]record.Offset{}
		for _, name := range append(p.Subscribers(), "") {
			if at, begun := p.Position(name); begun {
				out[p.number][name] = at
			}
		}
	}
	return out
}

// ImportPosition moves a subscription, or the queue's own workers, to an offset of one partition.
func (q *Queues) ImportPosition(ctx context.Context, subscription string, to api.SharePosition) error {
	ref := api.QueueRef{Queue: to.Topic, Subscription: subscription}
	return q.changeAll(ctx, adminRequest{Op: opSeek,
		Browse: api.BrowseRequest{QueueRef: ref, Partition: to.Partition, From: to.Offset}})
}
