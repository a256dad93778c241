package dispatch

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// purgesAtOnce is the number of a queue's partitions that are purged at the same time.
const purgesAtOnce = 8

// PurgeReady implements mq.Consuming.
func (d *Dispatcher) PurgeReady(ctx context.Context, req mq.PurgeReady) (count int64, err error) {
	ctx, cancel := d.route.Deadline(ctx)
	defer cancel()
	q, err := d.find(ctx, req.Queue, req.Owner, req.Checks)
	if err != nil {
		return 0, err
	}
	counts := make([]int64, d.partitions(q))
	var parts panics.Group
	parts.SetLimit(purgesAtOnce)
	for i := range counts {
		part := q.Part(int32(i))
		parts.Go(func() error {
			return d.atHome(ctx, part, func(ctx context.Context, to raft.ServerAddress) (err error) {
				counts[i], err = d.purge(ctx, part, to)
				return err
			})
		})
	}
	err = parts.Wait()
	for _, n := range counts {
		count += n
	}
	return count, err
}

// purge first fetches a ticket that is valid once. A call that is delayed or duplicated therefore cannot remove
// messages that were published after PurgeReady succeeded.
func (d *Dispatcher) purge(ctx context.Context, q *mq.Queue, to raft.ServerAddress) (int64, error) {
	replies, err := d.askStatus(ctx, to, statusRequest{queues: []mq.QueueID{q.ID}})
	if err != nil {
		return 0, err
	}
	req := purgeRequest{queue: q.ID, ticket: replies[0].purgeTicket}
	count, err := methodPurge.Call(ctx, d.route.Peers, to, req)
	return count, d.route.CallError(err, nil)
}

func (d *Dispatcher) onPurge(ctx context.Context, req purgeRequest) (int64, error) {
	h, valid := d.homeOf(req.queue), false
	if h != nil {
		h.do(func() {
			valid = h.store != nil && req.ticket == h.purgeTicket
			if valid {
				h.purgeTicket = d.serial.Add(1)
			}
		})
	}
	if !valid {
		return 0, d.errNotHome()
	}
	return h.store.Purge(ctx)
}
