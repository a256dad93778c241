package dispatch

import (
	"context"

	"github.com/hashicorp/raft"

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
	ctx, cancel := d.route.Deadline(ctx)
	defer cancel()
	q, err := d.find(ctx, req.Queue, req.Owner, req.Checks)
	if err != nil {
		return nil, err
	}
	c := &consumer{phase: joining, info: req.ConsumerInfo, receiver: req.Receiver, reserve: req.Reserve}
	if n := d.partitions(q); n > 1 {
		err = d.registerMerged(ctx, q, n, c)
	} else {
		err = d.register(ctx, q, c)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// registerMerged registers a consumer at the n parts of a queue.
func (d *Dispatcher) registerMerged(ctx context.Context, q *mq.Queue, n int32, c *consumer) error {
	m := newMerger(d, q, c)
	err := d.register(ctx, q, c)
	if err == nil {
		err = m.extend(n)
	}
	if err == nil {
		d.spawn(m.run)
	} else if c.p != nil {
		m.fail("")
	}
	return err
}

// GetMessage implements mq.Consuming.
func (d *Dispatcher) GetMessage(ctx context.Context, req mq.GetMessage) (mq.Got, error) {
	ctx, cancel := d.route.Deadline(ctx)
	defer cancel()
	q, err := d.find(ctx, req.Queue, req.Owner, req.Checks)
	switch {
	case err != nil:
		return mq.Got{}, err
	case q.Settings.SingleActive && q.Type() == mq.QuorumType:
		return mq.Got{}, mq.Refuse(mq.Locked, "quorum queue '%s' in vhost '%s' serves only its single active consumer",
			q.Name.Name, q.Name.VHost)
	case d.partitions(q) > 1:
		return d.getFromAny(ctx, q, req)
	}
	return d.get(ctx, q, req)
}

// get takes a message from one part.
func (d *Dispatcher) get(ctx context.Context, q *mq.Queue, req mq.GetMessage) (mq.Got, error) {
	c := &consumer{phase: getting, info: mq.ConsumerInfo{Owner: req.Owner, NoAck: req.NoAck}}
	if err := d.register(ctx, q, c); err != nil {
		return mq.Got{}, err
	}
	got := c.got
	c.got, got.Settler = mq.Got{}, c
	return got, nil
}

// find returns a queue that a connection may use.
func (d *Dispatcher) find(ctx context.Context, name mq.Name, owner mq.Owner, checks mq.Checks) (*mq.Queue, error) {
	q, err := d.cfg.Directory.Queue(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := checks.CheckSource(q.Source()); err != nil {
		return nil, err
	}
	if q.Exclusive && q.Owner != owner {
		return nil, mq.Refuse(mq.Locked, "cannot obtain exclusive access to locked queue '%s' in vhost '%s'",
			name.Name, name.VHost)
	}
	return q, nil
}

// atHome makes a call to a part's home after this broker's settlements are stored. The call must be idempotent.
func (d *Dispatcher) atHome(
	ctx context.Context, q *mq.Queue, call func(context.Context, raft.ServerAddress) error,
) error {
	if err := d.flush(ctx, q); err != nil {
		return err
	}
	// The directory decides whether the queue is deleted, so the rule is given no partition.
	rule := route.LeaderCall{Idempotent: true, AlsoRetry: route.Retriable}
	return d.route.Repeat(ctx, &rule, func() error {
		err := d.tryHome(ctx, q, call)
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
	c := route.LeaderCall{Partition: q.TopicPartition(), Idempotent: true}
	_, err := route.TryLeader(ctx, d.route, &c, func(ctx context.Context, to raft.ServerAddress) (struct{}, error) {
		return struct{}{}, call(ctx, to)
	})
	return err
}

// register waits for the home's answer to a new consumer or a get.
func (d *Dispatcher) register(ctx context.Context, q *mq.Queue, c *consumer) error {
	if err := d.cfg.Directory.Reserve(c.info.Owner, c.bytes()); err != nil {
		return err
	}
	d.add(q, c)
	if err := d.await(ctx, c.answered); err != nil {
		c.p.notifying(func() { c.release(mq.Return) })
		return err
	}
	if c.refusal != nil {
		return c.refusal
	}
	return nil
}

// add gives a consumer, whose memory is reserved, to the proxy of a part.
func (d *Dispatcher) add(q *mq.Queue, c *consumer) {
	c.id, c.window = d.serial.Add(1), d.firstWindow()
	c.answered, c.done = make(chan struct{}), make(chan struct{})
	for added := false; !added; {
		added = d.proxyFor(q).add(c)
	}
}

// Release implements mq.Homes. It waits up to releaseWait, so that the client's next connection sees the outcome.
func (d *Dispatcher) Release(owner mq.Owner) {
	consumers := d.ownedBy(owner)
	for _, c := range consumers {
		c.locked(c.markClosing)
	}
	for _, c := range consumers { // first, or they would get each other's messages
		if !c.endsLast() {
			c.cancel()
		}
	}
	for _, c := range consumers {
		if m := c.unlessMerged(func() {}); m != nil {
			m.stop("")
		}
	}
	var first, last []*consumer
	for _, c := range d.ownedBy(owner) { // a merger may have added some
		if c.endsLast() {
			last = append(last, c)
		} else {
			first = append(first, c)
		}
	}
	ctx, cancel := context.WithTimeout(d.ctx, releaseWait)
	defer cancel()
	d.release(ctx, first)
	d.release(ctx, last)
}

// endsLast reports whether the consumer's end may delete a queue with other parts. See merger.cancel.
func (c *consumer) endsLast() bool { return c.p.queue.AutoDelete && c.unlessMerged(func() {}) != nil }

func (d *Dispatcher) release(ctx context.Context, consumers []*consumer) {
	for _, c := range consumers {
		c.p.notifying(func() { c.release(mq.Requeue) })
	}
	for _, c := range consumers {
		if d.await(ctx, c.done) == nil {
			_ = c.flush(ctx) // the proxy keeps trying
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
	c.discharge(c.unwritten.Size)
	c.endReservation()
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

// ConsumesFromCluster implements mq.Homes.
func (d *Dispatcher) ConsumesFromCluster(owner mq.Owner) bool {
	for _, c := range d.ownedBy(owner) {
		if q := c.p.queue; q.Topic != "" || q.Home != d.route.ID {
			return true
		}
	}
	return false
}
