package dispatch

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Each partition of a durable queue is a part (mq.Queue.Part) with its own home, and homes do not talk to each other.
// Every consumer registers at part 0 first, so that part alone decides on exclusive use, expiry and auto-deletion.

// partitions returns the number of parts that this broker knows a queue to have.
func (d *Dispatcher) partitions(q *mq.Queue) int32 {
	if q.Topic == "" {
		return 1
	}
	t := d.route.Metadata.Latest().Topic(q.Topic)
	if t == nil || len(t.Partitions) == 1 || mq.QueueID(t.ID) != q.TopicID {
		return 1
	}
	if d.route.Metadata.Level() < feature.TopicQueues { // the store refuses such a queue
		return 1
	}
	return int32(len(t.Partitions))
}

// followGrowth records the parts that were added to a queue, and registers this broker's consumers at them.
func (d *Dispatcher) followGrowth(q *mq.Queue) {
	n := d.partitions(q)
	if n == 1 {
		return
	}
	d.addParts(q.ID, n)
	p := lookup(d, d.proxies, q.ID)
	if p == nil {
		return
	}
	for _, m := range p.mergers() {
		if err := m.extend(n); err != nil {
			m.fail("the queue has got more partitions, and the consumer cannot register at them: " + err.Error())
		}
	}
}

func (d *Dispatcher) addParts(id mq.QueueID, n int32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.durable[id]
	if q == nil {
		return
	}
	for i := d.lastPart[id] + 1; i < n; i++ {
		part := q.Part(i)
		d.queues[part.ID] = part
		d.durable[part.ID] = part
		d.lastPart[id] = i
	}
}

// mergers returns a merger for each consumer of part 0. A consumer that began while the queue had one partition gets
// one now, and a new attachment tells the home that its deliveries need credit.
func (p *proxy) mergers() (list []*merger) {
	p.notifying(func() {
		converted := false
		for _, c := range p.consumers {
			if c.phase != consuming {
				continue
			}
			if c.merger == nil {
				p.d.spawn(newMerger(p.d, p.queue, c).run)
				converted = true
			}
			list = append(list, c.merger)
		}
		if converted && p.link != nil {
			p.attach(p.link)
		}
	})
	return list
}

// partsOf returns the parts of some queues, in order.
func (d *Dispatcher) partsOf(queues ...*mq.Queue) []*mq.Queue {
	parts := make([]*mq.Queue, 0, len(queues))
	for _, q := range queues {
		for i := range d.partitions(q) {
			parts = append(parts, q.Part(i))
		}
	}
	return parts
}

// Statuses implements mq.Homes. It waits for elections, but not for the broker of a volatile queue. The counts of a
// queue are the sums over its parts, and it is down if any part is.
func (d *Dispatcher) Statuses(ctx context.Context, queues []*mq.Queue, asker mq.Owner, use bool) []mq.QueueStatus {
	parts := d.askAll(ctx, d.partsOf(queues...), asker, use, nil)
	out := parts[:0]
	for _, part := range parts {
		if part.Partition == 0 {
			out = append(out, part)
			continue
		}
		sum := &out[len(out)-1]
		sum.Down = sum.Down || part.Down
		sum.Ready += part.Ready
		sum.Unacknowledged += part.Unacknowledged
		sum.Delayed += part.Delayed
		sum.Dead += part.Dead
		sum.Statistics.Add(part.Statistics)
	}
	return out
}

// getFromAny takes a message from one of the parts that have any. It reports an empty queue only if all parts answer.
func (d *Dispatcher) getFromAny(ctx context.Context, q *mq.Queue, req mq.GetMessage) (mq.Got, error) {
	parts := d.askAll(ctx, d.partsOf(q), req.Owner, true, func(s mq.QueueStatus) bool { return s.Ready > 0 })
	var ready int64
	for i := range parts {
		ready += parts[i].Ready
	}
	for _, i := range rand.Perm(len(parts)) {
		if parts[i].Ready == 0 {
			continue
		}
		ready -= parts[i].Ready
		got, err := d.get(ctx, q.Part(parts[i].Partition), req)
		if err != nil || got.Message != nil {
			got.Ready += ready
			return got, err
		}
	}
	if slices.ContainsFunc(parts, func(s mq.QueueStatus) bool { return s.Down }) && !d.isGone(q) {
		return mq.Got{}, errHomesMissing
	}
	return d.get(ctx, q, req)
}
