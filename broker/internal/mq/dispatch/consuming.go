package dispatch

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// Consume implements mq.Consuming.
func (d *Dispatcher) Consume(ctx context.Context, req mq.Consume) (mq.Consumer, error) {
	if req.Selector != "" || req.Pull || req.Sole {
		if err := d.checkSelector(req.Selector); err != nil {
			return nil, err
		}
	}
	req.Prefetch, req.Active = min(max(req.Prefetch, 0), prefetchMax), false
	c := &consumer{phase: joining, info: req.ConsumerInfo, receiver: req.Receiver}
	if err := d.register(ctx, req.Queue, c); err != nil {
		return nil, err
	}
	return c, nil
}

// GetMessage implements mq.Consuming.
func (d *Dispatcher) GetMessage(ctx context.Context, req mq.GetMessage) (mq.Got, error) {
	c := &consumer{phase: getting, info: mq.ConsumerInfo{Owner: req.Owner}}
	if err := d.register(ctx, req.Queue, c); err != nil {
		return mq.Got{}, err
	}
	got := c.got
	c.got, got.Settler = mq.Got{}, c
	return got, nil
}

// find returns a queue that a connection may use.
func (d *Dispatcher) find(ctx context.Context, name mq.Name, owner mq.Owner) (*mq.Queue, error) {
	q, err := d.cfg.Directory.Queue(ctx, name)
	if err == nil && q.Exclusive && q.Owner != owner {
		return nil, mq.Refuse(mq.Locked, "cannot obtain exclusive access to locked queue '%s' in vhost '%s'",
			name.Name, name.VHost)
	}
	return q, err
}

// atHome makes a call to a queue's home after this broker's settlements are stored. The call must be idempotent.
func (d *Dispatcher) atHome(
	ctx context.Context, name mq.Name, owner mq.Owner, call func(context.Context, *mq.Queue, raft.ServerAddress) error,
) error {
	ctx, cancel := d.route.Deadline(ctx)
	defer cancel()
	q, err := d.find(ctx, name, owner)
	if err != nil {
		return err
	}
	if err := d.flush(ctx, q); err != nil {
		return err
	}
	// The directory decides whether the queue is deleted, so the rule is given no partition.
	rule := route.LeaderCall{Idempotent: true, AlsoRetry: route.Retriable}
	return d.route.Repeat(ctx, &rule, func() error {
		err := d.tryHome(ctx, q, func(ctx context.Context, to raft.ServerAddress) error { return call(ctx, q, to) })
		if err != nil && d.isGone(q) {
			return errNoQueue(q.Name)
		}
		return err
	})
}

// tryHome makes one attempt of atHome. The home of a volatile queue never moves.
func (d *Dispatcher) tryHome(
	ctx context.Context, q *mq.Queue, call func(context.Context, raft.ServerAddress) error,
) error {
	if q.Topic == "" {
		return call(ctx, metadata.ServerAddress(q.Home))
	}
	c := route.LeaderCall{Partition: api.TopicPartition{Topic: q.Topic}, Idempotent: true}
	_, err := route.TryLeader(ctx, d.route, &c, func(ctx context.Context, to raft.ServerAddress) (struct{}, error) {
		return struct{}{}, call(ctx, to)
	})
	return err
}

// register waits for the home's answer to a new consumer or a get.
func (d *Dispatcher) register(ctx context.Context, name mq.Name, c *consumer) error {
	ctx, cancel := d.route.Deadline(ctx)
	defer cancel()
	q, err := d.find(ctx, name, c.info.Owner)
	if err != nil {
		return err
	}
	if err := d.cfg.Directory.Reserve(c.info.Owner, c.bytes()); err != nil {
		return err
	}
	c.id, c.window = d.serial.Add(1), d.window(windowFirst)
	c.answered, c.done = make(chan struct{}), make(chan struct{})
	for added := false; !added; {
		added = d.proxyFor(q).add(c)
	}
	if err := d.await(ctx, c.answered); err != nil {
		c.p.notifying(func() { c.release(mq.Return) })
		return err
	}
	if c.refusal != nil {
		return c.refusal
	}
	return nil
}

// Release implements mq.Homes. It waits up to releaseWait, so that the client's next connection sees the outcome.
func (d *Dispatcher) Release(owner mq.Owner) {
	consumers := d.ownedBy(owner)
	for _, c := range consumers { // first, or they would get each other's messages
		c.cancel()
	}
	for _, c := range consumers {
		c.p.notifying(func() { c.release(mq.Requeue) })
	}
	ctx, cancel := context.WithTimeout(d.ctx, releaseWait)
	defer cancel()
	for _, c := range consumers {
		if d.await(ctx, c.done) == nil {
			_ = c.Flush(ctx) // the proxy keeps trying
		}
	}
}

func (d *Dispatcher) ownedBy(owner mq.Owner) []*consumer {
	return snapshot(d, lookup(d, d.owned, owner))
}

func (d *Dispatcher) own(c *consumer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.owned[c.info.Owner] == nil {
		d.owned[c.info.Owner] = map[uint64]*consumer{}
	}
	d.owned[c.info.Owner][c.id] = c
}

func (d *Dispatcher) disown(c *consumer) {
	c.discharge(c.unwritten)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.owned[c.info.Owner][c.id] != nil { // a consumer can retire more than once
		d.cfg.Directory.Unreserve(c.info.Owner, c.bytes())
	}
	delete(d.owned[c.info.Owner], c.id)
	if len(d.owned[c.info.Owner]) == 0 {
		delete(d.owned, c.info.Owner)
	}
}
