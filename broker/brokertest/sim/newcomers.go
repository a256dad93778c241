package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	keysTopic    = "keys" // gains partitions during the run
	newcomerKeys = 12
	startsPause  = 10 * time.Millisecond
)

// newcomers connects a new client to each broker that starts. Such a client has no cached metadata, so it believes
// whatever the broker answers.
type newcomers struct {
	// The number of partitions of keysTopic: the highest that was acknowledged, and the highest that was requested.
	acked, requested atomic.Int32
	active           atomic.Int32 // clients that have not finished
}

// known is what the cluster had committed at some moment. A broker that starts later must not answer with less.
type known struct {
	version    uint64
	partitions int32 // of keysTopic
}

func (k known) checkMetadata(m client.Metadata) error {
	partitions := 0
	for _, t := range m.Topics {
		if t.Topic == keysTopic {
			partitions = len(t.Partitions)
		}
	}
	if m.Version < k.version || partitions < int(k.partitions) {
		return fmt.Errorf("metadata went back: version %d with %d partitions, after version %d with %d", m.Version,
			partitions, k.version, k.partitions)
	}
	return nil
}

// checkKey verifies that a key is in its partition. If the topic was growing to most partitions meanwhile, each size on
// the way is valid.
func (k known) checkKey(r *client.Record, most int32) error {
	for n := k.partitions; n <= most; n++ {
		if record.PartitionForKey(r.Key, n) == r.Partition {
			return nil
		}
	}
	return fmt.Errorf("key left its partition: %s is in %d, and belongs in %d", r.Key, r.Partition,
		record.PartitionForKey(r.Key, k.partitions))
}

func (r *run) startNewcomers() error {
	if !r.plan.Newcomers {
		return nil
	}
	spec := client.TopicSpec{Name: keysTopic, Partitions: 1, ReplicationFactor: 3,
		Settings: map[string]string{"segment.bytes": "65536"}}
	if _, err := r.work.client.Admin().CreateTopic(r.work.ctx, spec); err != nil {
		return err
	}
	r.newcomers.acked.Store(1)
	r.newcomers.requested.Store(1)
	r.work.wg.Go(r.watchStarts)
	return nil
}

// watchStarts sends a newcomer to each broker that starts. It also verifies that a ready broker never has older
// metadata than its machine had before.
func (r *run) watchStarts() {
	brokers, versions := map[*Node]*broker.Broker{}, map[*Node]uint64{}
	for _, n := range r.c.Nodes {
		brokers[n] = n.Broker()
	}
	// A broker that is new in one round has started after the previous round began, so before lags by a round.
	before, now := known{partitions: 1}, known{}
	for sleep(r.work.ctx, startsPause) == nil {
		now.partitions = r.newcomers.acked.Load()
		floor := before
		before = now
		for _, n := range r.c.Nodes {
			if b := n.Broker(); b != nil && b != brokers[n] {
				brokers[n] = b
				r.newcomers.active.Add(1)
				r.work.wg.Go(func() {
					defer r.newcomers.active.Add(-1)
					if err := r.newcomer(n, floor); err != nil {
						r.work.note("newcomer", err)
					}
				})
			}
			if b := n.serving(); b != nil {
				v := b.Metadata([]string{}).Version
				if v < versions[n] {
					r.problem("broker %d: metadata went back from version %d to %d", n.ID, versions[n], v)
				}
				versions[n], now.version = v, max(now.version, v)
			}
		}
	}
}

// newcomer asks one broker for metadata until it answers, and then produces keyed records. It reports violations as
// problems, and returns the client's errors.
func (r *run) newcomer(n *Node, floor known) error {
	ctx, cancel := context.WithTimeout(r.work.ctx, deliveryTimeout)
	defer cancel()
	c, err := r.c.Client(fmt.Sprint("10.0.2.", n.ID), n)
	if err != nil {
		return err
	}
	defer c.Close()
	m, err := c.Metadata(ctx) // asked for a topic that it does not know, a broker would catch up first
	if err != nil {
		return err
	}
	r.checked("first answers of brokers", 1)
	if err := floor.checkMetadata(m); err != nil {
		r.problem("a new client of broker %d: %v", n.ID, err)
	}
	p, err := c.NewProducer()
	if err != nil {
		return err
	}
	defer p.Close(ctx)
	records := make([]*client.Record, newcomerKeys)
	for i := range records {
		records[i] = &client.Record{Topic: keysTopic, Key: fmt.Append(nil, "key-", i)}
	}
	if err := p.Produce(ctx, records...); err != nil {
		return err
	}
	r.checked("keys of new clients", len(records))
	for _, rec := range records {
		if err := floor.checkKey(rec, r.newcomers.requested.Load()); err != nil {
			r.problem("a new client of broker %d: %v", n.ID, err)
			break
		}
	}
	return nil
}

// awaitNewcomers waits until all new clients have finished.
func (r *run) awaitNewcomers() error {
	return r.eventually(groupWithin, func(context.Context) error {
		if n := r.newcomers.active.Load(); n > 0 {
			return fmt.Errorf("%d new clients have not finished", n)
		}
		return nil
	})
}

// growKeys adds partitions to keysTopic.
func growKeys(r *run, s Step, _ *Node, _ *rand.Rand) {
	total := r.newcomers.requested.Add(int32(s.Amount))
	r.admin("grow "+keysTopic, func(ctx context.Context, a *client.Admin) error {
		_, err := a.CreatePartitions(ctx, keysTopic, total)
		if err == nil {
			r.newcomers.acked.Store(total)
		}
		return err
	})
}

// loneStart kills all brokers and starts one of them ahead of the others, so that it runs without a metadata quorum.
func loneStart(r *run, s Step, n *Node, _ *rand.Rand) {
	for _, each := range r.c.Members() {
		each.Kill(false)
	}
	r.pause(3 * startsPause) // watchStarts catches up
	r.startAll(n)
	r.pause(s.For)
	r.startAll(r.c.Members()...)
}
