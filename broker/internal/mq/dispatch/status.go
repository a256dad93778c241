package dispatch

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// statusBatch is the number of queues in one call of methodStatus.
const statusBatch = 512

var errHomesMissing = api.Errorf(api.CodeLeaderNotAvailable, "the leaders of some queues have not answered")

// askAll asks the homes of some parts, until all have answered or one has a status that is enough, unless that is nil.
func (d *Dispatcher) askAll(
	ctx context.Context, queues []*mq.Queue, asker mq.Owner, use bool, enough func(mq.QueueStatus) bool,
) []mq.QueueStatus {
	ctx, cancel := context.WithTimeout(ctx, d.route.LeaderWait+d.route.CallTimeout)
	defer cancel()
	out := make([]mq.QueueStatus, len(queues))
	open := make([]*mq.QueueStatus, len(queues))
	for i, q := range queues {
		out[i], open[i] = mq.QueueStatus{Queue: *q, Down: true}, &out[i]
		if asker != (mq.Owner{}) {
			_ = d.flush(ctx, q) // if it fails, the queue is reported as down
		}
	}
	// When the time is up, the queues that are left are reported as down.
	_ = d.route.Repeat(ctx, &route.LeaderCall{Idempotent: true}, func() error {
		d.askHomes(ctx, open, use)
		if enough != nil && slices.ContainsFunc(out, enough) {
			return nil
		}
		open = slices.DeleteFunc(open, func(s *mq.QueueStatus) bool {
			return !s.Down || s.Topic == "" || d.isGone(&s.Queue)
		})
		if len(open) > 0 {
			return errHomesMissing
		}
		return nil
	})
	return out
}

// flush waits until this broker's settlements for a queue are stored.
func (d *Dispatcher) flush(ctx context.Context, q *mq.Queue) error {
	p := lookup(d, d.proxies, q.ID)
	if p == nil {
		return nil
	}
	p.mu.Lock()
	number := p.settled
	p.mu.Unlock()
	return p.flush(ctx, number)
}

func (d *Dispatcher) askHomes(ctx context.Context, statuses []*mq.QueueStatus, use bool) {
	byHome := map[api.BrokerID][]*mq.QueueStatus{}
	for _, s := range statuses {
		s.Leader = d.locate(&s.Queue)
		if s.Leader != api.NoBroker {
			byHome[s.Leader] = append(byHome[s.Leader], s)
		}
	}
	var wg panics.WaitGroup
	for id, all := range byHome {
		wg.Go(func() {
			for part := range slices.Chunk(all, statusBatch) {
				d.askHome(ctx, id, part, use)
			}
		})
	}
	wg.Wait()
}

// askHome fills in the statuses of queues at one broker. Without a reply, they stay down.
//
// A frozen broker loses all its leaderships, so the first queue's leader stands for the others. A call about a volatile
// queue is not cancelled, because that queue is asked about only once.
func (d *Dispatcher) askHome(ctx context.Context, id api.BrokerID, statuses []*mq.QueueStatus, use bool) {
	req, durable := statusRequest{use: use}, true
	for _, s := range statuses {
		req.queues = append(req.queues, s.ID)
		durable = durable && s.Topic != ""
	}
	if durable {
		var cancel context.CancelFunc
		ctx, cancel = d.route.Attempt(ctx, statuses[0].TopicPartition(), id, 0)
		defer cancel()
	}
	replies, _ := d.askStatus(ctx, metadata.ServerAddress(id), req)
	for i, r := range replies {
		s := statuses[i]
		s.Down, s.Ready, s.Unacknowledged, s.Dead = !r.found, r.ready, r.locked, r.dead
		s.Delayed, s.Statistics = r.delayed, r.statistics
		s.ConsumerCount, s.Consumers = r.consumerCount, r.consumers
	}
}

func (d *Dispatcher) askStatus(ctx context.Context, to raft.ServerAddress, req statusRequest) ([]statusReply, error) {
	ctx, cancel := context.WithTimeout(ctx, d.route.CallTimeout)
	defer cancel()
	replies, err := methodStatus.Call(ctx, d.route.Peers, to, req)
	if err != nil || len(replies) != len(req.queues) {
		return nil, d.route.CallError(cmp.Or(err, wire.ErrMalformed), nil)
	}
	return replies, nil
}

func (d *Dispatcher) onStatus(ctx context.Context, req statusRequest) ([]statusReply, error) {
	ctx, cancel := context.WithTimeout(ctx, d.route.CallTimeout*3/4) // one slow queue must not hide the others
	defer cancel()
	replies := make([]statusReply, len(req.queues))
	var wg panics.WaitGroup
	for i, id := range req.queues {
		if h := d.homeOf(id); h != nil && h.volatile != nil && len(req.queues) == 1 {
			replies[i] = h.status(ctx, req.use)
		} else if h != nil {
			wg.Go(func() { replies[i] = h.status(ctx, req.use) })
		}
	}
	wg.Wait()
	return replies, nil
}

func (h *home) status(ctx context.Context, use bool) (r statusReply) {
	h.do(func() {
		if use {
			h.used = time.Now()
		}
	})
	if !h.catchUp(ctx) {
		return r
	}
	counts, err := h.store.Counts(ctx)
	if err != nil {
		return r
	}
	r.ready, r.locked, r.delayed, r.dead = counts.Ready, counts.Locked, counts.Delayed, counts.Dead
	if !use {
		r.statistics = h.measure(counts)
	}
	r.found = h.do(func() {
		r.purgeTicket, r.consumerCount = h.purgeTicket, h.consumers
		if use {
			return
		}
		h.observeTrends(&r)
		for _, m := range h.consuming() {
			r.consumers = append(r.consumers, m.info)
		}
	})
	return r
}

// catchUp waits until the store reflects what has happened to the consumers. It returns false if the home closes.
func (h *home) catchUp(ctx context.Context) bool {
	return h.await(ctx, func() <-chan struct{} { return h.opened }) &&
		h.await(ctx, func() <-chan struct{} { return h.recovered }) &&
		h.await(ctx, func() <-chan struct{} {
			if t := h.taking; t != nil && (!t.wait || t.ctx.Err() != nil) {
				return t.done
			}
			return nil
		}) &&
		h.await(ctx, func() <-chan struct{} {
			if h.removing {
				return h.ctx.Done()
			}
			if h.requeuing > 0 && h.next.done == nil {
				h.next.done = make(chan struct{})
			}
			return h.next.done
		})
}

// await calls event with mu held, and waits for the channel that it returns, unless that is nil.
func (h *home) await(ctx context.Context, event func() <-chan struct{}) bool {
	var done <-chan struct{}
	h.do(func() { done = event() })
	if done != nil {
		select {
		case <-done:
		case <-h.ctx.Done():
		case <-ctx.Done():
			return false
		}
	}
	return h.ctx.Err() == nil
}
