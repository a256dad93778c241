package dispatch

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// PurgeReady implements mq.Consuming.
func (d *Dispatcher) PurgeReady(ctx context.Context, req mq.PurgeReady) (int64, error) {
	ctx, cancel := d.route.Deadline(ctx)
	defer cancel()
	q, err := d.find(ctx, req.Queue, req.Owner)
	if err != nil {
		return 0, err
	}
	if err := d.flush(ctx, q); err != nil {
		return 0, err
	}
	for {
		moved := d.route.WatchLeaders()
		count, err := d.purge(ctx, q)
		if err != nil && d.isGone(q) {
			return 0, errNoQueue(q.Name)
		}
		if err == nil || !api.CodeOf(err).Retriable() || !moved(ctx) {
			return count, err
		}
	}
}

// purge first fetches a ticket that is valid once. A call that is delayed or duplicated therefore cannot remove
// messages that were published after PurgeReady succeeded.
func (d *Dispatcher) purge(ctx context.Context, q *mq.Queue) (int64, error) {
	id := d.locate(q)
	if id == api.NoBroker {
		return 0, api.Errorf(api.CodeLeaderNotAvailable, "queue %q has no leader", q.Name.Name)
	}
	replies, err := d.askStatus(ctx, id, statusRequest{queues: []mq.QueueID{q.ID}})
	if err != nil {
		return 0, err
	}
	req := purgeRequest{queue: q.ID, ticket: replies[0].purgeTicket}
	count, err := methodPurge.Call(ctx, d.route.Peers, metadata.ServerAddress(id), req)
	return count, d.route.CallError(err, nil)
}

func (d *Dispatcher) onPurge(ctx context.Context, req purgeRequest) (int64, error) {
	h, valid := d.homeOf(req.queue), false
	if h != nil {
		h.do(func() {
			if valid = h.store != nil && req.ticket == h.purgeTicket; valid {
				h.purgeTicket = d.serial.Add(1)
			}
		})
	}
	if !valid {
		return 0, d.errNotHome()
	}
	return h.store.Purge(ctx)
}
