package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	relayOutput     = "relay-out"
	relayPartitions = 2
	relayWorkers    = 3
	relayTimeout    = 2 * time.Second
)

var relayInput = pulsar.Ref{TopicPartition: api.TopicPartition{Topic: "relay-in"}, Subscription: "relay"}

// relayWork has workers that share a Pulsar subscription. In one transaction, a worker acknowledges a message and sends
// its offset to each partition of the output. It asks any broker for each step, and it aborts or abandons some
// transactions. The rules are:
//
//   - Each partition of the output ends with each offset of the input exactly once.
//   - No record of a transaction that its worker did not try to commit is visible.
//   - In a restored cluster, each partition of the output has as many records as the input has acknowledged ones.
type relayWork struct {
	stop, stopped atomic.Bool
	committing    sync.Map // pulsar.TransactionID as text -> nil
}

func withRelay(p Plan) Plan {
	p.Relay, p.Pace, p.Absent = true, 100*milli, allWork
	p.MustCheck = []string{"relayed messages", "aborted Pulsar transactions"}
	return p
}

func (r *run) startRelay() error {
	if !r.plan.Relay {
		return nil
	}
	for _, spec := range []client.TopicSpec{{Name: relayInput.Topic, Partitions: 1, ReplicationFactor: 3},
		{Name: relayOutput, Partitions: relayPartitions, ReplicationFactor: 3}} {
		if _, err := r.work.client.Admin().CreateTopic(r.work.ctx, spec); err != nil {
			return err
		}
	}
	if err := r.eventually(groupWithin, func(ctx context.Context) error {
		err := pulsar.Alter(ctx, r.running(), pulsar.AlterRequest{Ref: relayInput, Action: pulsar.Create})
		if api.CodeOf(err) == pulsar.CodeExists {
			return nil
		}
		return err
	}); err != nil {
		return err
	}
	for i := range uint64(relayWorkers) {
		rng := rand.New(rand.NewPCG(r.plan.Seed, 1<<16|i))
		r.work.wg.Go(func() {
			for sleep(r.work.ctx, 30*milli) == nil {
				r.relayMessages(rng)
			}
		})
	}
	r.work.wg.Go(r.feedRelay)
	return nil
}

func (r *run) feedRelay() {
	defer r.relay.stopped.Store(true)
	for n := 0; !r.relay.stop.Load() && r.work.taper(40*milli, n) == nil; n++ {
		if b := r.running(); b != nil {
			ctx, cancel := context.WithTimeout(r.work.ctx, impatience)
			batch := relayBatch(record.BuilderOptions{}, "", "")
			_, _ = b.AppendAnywhere(ctx, api.AppendRequest{TopicPartition: relayInput.TopicPartition, Batch: batch})
			cancel()
		}
	}
}

func relayBatch(options record.BuilderOptions, key, value string) []byte {
	builder := record.NewBuilder(options)
	_ = builder.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(key), Value: []byte(value)})
	batch, _ := builder.Build()
	return batch
}

// onBroker calls f with a broker that serves: the one with the given ID, or any if that is api.NoBroker.
func (r *run) onBroker(id api.BrokerID, rng *rand.Rand, f func(api.Broker) error) error {
	members := r.c.Members()
	first := rng.IntN(len(members))
	for i := range members {
		n := members[(first+i)%len(members)]
		if b := n.serving(); b != nil && (id == api.NoBroker || n.ID == id) {
			return f(b)
		}
	}
	return errors.New("the broker does not serve")
}

// relayMessages is the life of one consumer.
func (r *run) relayMessages(rng *rand.Rand) {
	ctx, cancel := context.WithTimeout(r.work.ctx, time.Duration(300+rng.IntN(900))*milli)
	defer cancel()
	var c pulsar.Consumer
	err := r.onBroker(r.leader(relayInput.Topic, 0), rng, func(b api.Broker) (err error) {
		c, err = pulsar.Subscribe(ctx, b, pulsar.SubscribeRequest{Ref: relayInput, Type: pulsar.Shared, Durable: true})
		return err
	})
	if err != nil {
		return
	}
	defer c.Close()
	for {
		c.Flow(1)
		d, err := c.Next(ctx)
		if err != nil {
			return
		}
		for _, e := range d.Entries {
			if r.relayOne(c, e.ID, rng) != nil {
				return
			}
		}
	}
}

// relayOne runs one transaction. After an error it leaves the transaction to its timeout.
func (r *run) relayOne(c pulsar.Consumer, entry record.Offset, rng *rand.Rand) error {
	ctx, cancel := context.WithTimeout(r.work.ctx, 2*relayTimeout)
	defer cancel()
	var id pulsar.TransactionID
	err := r.onBroker(api.NoBroker, rng, func(b api.Broker) (err error) {
		id, err = pulsar.Begin(ctx, b, rng.Uint64N(pulsar.Coordinators), relayTimeout)
		return err
	})
	for p := int32(0); p < relayPartitions && err == nil; p++ {
		err = r.onBroker(r.leader(relayOutput, p), rng, func(b api.Broker) error { return relaySend(ctx, b, p, id, entry) })
	}
	if err == nil {
		err = relayAck(ctx, c, id, entry)
	}
	fate := rng.IntN(40)
	if err != nil || fate == 0 {
		return errors.Join(err, errors.New("abandoned"))
	}
	commit := fate > 5
	if commit {
		r.relay.committing.Store(id.String(), nil)
	}
	err = r.onBroker(api.NoBroker, rng, func(b api.Broker) error { return pulsar.End(ctx, b, id, commit) })
	if err == nil && !commit {
		r.checked("aborted Pulsar transactions", 1)
	}
	return err
}

func relaySend(ctx context.Context, b api.Broker, partition int32, id pulsar.TransactionID, entry record.Offset) error {
	tp := api.TopicPartition{Topic: relayOutput, Partition: partition}
	leader, err := pulsar.Lead(ctx, b, tp)
	if err != nil {
		return err
	}
	write := func(ctx context.Context, txn api.TransactionRef, sequence int32) (int, error) {
		p := txn.Producer
		batch := relayBatch(record.BuilderOptions{ProducerID: p.ID, ProducerEpoch: p.Epoch, BaseSequence: sequence,
			Attributes: record.Transactional}, id.String(), strconv.FormatInt(int64(entry), 10))
		req := api.AppendRequest{TopicPartition: tp, Batch: batch, DerivedTransactionalID: txn.TransactionalID}
		_, err := b.Append(ctx, req)
		return 1, err
	}
	return pulsar.AppendIn(ctx, b, leader, id, write)
}

func relayAck(ctx context.Context, c pulsar.Consumer, id pulsar.TransactionID, entry record.Offset) error {
	stored := make(chan error, 1)
	err := pulsar.AckIn(ctx, c, id, []pulsar.Ack{{Entry: entry}}, false, func(err error) { stored <- err })
	if err != nil {
		return err
	}
	select {
	case err := <-stored:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// relayed returns the committed records of a partition of the output.
func relayed(ctx context.Context, b api.Broker, partition int32) (all []record.Record, _ error) {
	req := api.FetchAnywhereRequest{TopicPartition: api.TopicPartition{Topic: relayOutput, Partition: partition},
		MaxBytes: 1 << 20, Isolation: record.ReadCommitted}
	for {
		res, err := b.FetchAnywhere(ctx, req)
		if err != nil || len(res.Batches) == 0 {
			return all, err
		}
		batches, err := record.Visible(res.Batches, res.Aborted)
		if err != nil {
			return nil, err
		}
		for _, batch := range batches {
			records, err := record.Decode(batch, len(batch))
			if err != nil {
				return nil, err
			}
			all = append(all, records...)
		}
		req.Offset = res.Next
	}
}

// checkRelay compares the output with the acknowledged messages of the input, and returns their number and the backlog.
func (r *run) checkRelay(ctx context.Context, b api.Broker) (acked, backlog int64, _ error) {
	stats, err := pulsar.Describe(ctx, b, relayInput.TopicPartition)
	if err != nil {
		return 0, 0, err
	}
	if len(stats.Subscriptions) != 1 {
		return 0, 0, fmt.Errorf("the input has %d subscriptions", len(stats.Subscriptions))
	}
	backlog = stats.Subscriptions[0].Backlog
	acked = int64(stats.End) - backlog
	for p := range int32(relayPartitions) {
		records, err := relayed(ctx, b, p)
		if err != nil {
			return 0, 0, err
		}
		seen := map[string]bool{}
		for _, rec := range records {
			if _, committing := r.relay.committing.Load(string(rec.Key)); !committing || seen[string(rec.Value)] {
				return 0, 0, fmt.Errorf("%s/%d has message %s twice, or from the uncommitted transaction %s", relayOutput, p,
					rec.Value, rec.Key)
			}
			seen[string(rec.Value)] = true
		}
		if int64(len(records)) != acked {
			return 0, 0, fmt.Errorf("%s/%d has %d records for %d acknowledgements", relayOutput, p, len(records), acked)
		}
	}
	return acked, backlog, nil
}

func (r *run) endRelay() error {
	if !r.plan.Relay {
		return nil
	}
	r.relay.stop.Store(true)
	return r.eventually(groupWithin, func(ctx context.Context) error {
		b := r.running()
		if b == nil || !r.relay.stopped.Load() {
			return errors.New("an append has not returned")
		}
		acked, backlog, err := r.checkRelay(ctx, b)
		if err == nil && backlog > 0 {
			return fmt.Errorf("the input has a backlog of %d", backlog)
		}
		if err == nil {
			r.checked("relayed messages", int(acked))
		}
		return err
	})
}

func (r *run) checkRestoredRelay(b api.Broker) error {
	if !r.plan.Relay {
		return nil
	}
	_, _, err := r.checkRelay(context.Background(), b)
	r.checked("restored Pulsar transactions", 1)
	return err
}
