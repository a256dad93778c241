package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

var (
	pulsarTable    = api.TopicPartition{Topic: "pulsar-table"}
	pulsarExpiring = pulsar.Ref{TopicPartition: pulsarTable, Subscription: "expiring"}
)

// pulsarPoliciesWork updates keys in a topic with a TTL and a compaction threshold. Retention
// would remove every record at once. It checks these rules:
//
//   - A reader with readCompacted finds the last stored value of each key, or a later one.
//   - The TTL empties a subscription that has no consumer, unless a clock has jumped.
type pulsarPoliciesWork struct {
	stopped atomic.Bool
	latest  [8]int // by key, the offset after its last update; the producer owns it until it has stopped
}

func (r *run) startPulsarPolicies() error {
	_, err := r.work.client.Admin().CreateTopic(r.work.ctx, client.TopicSpec{Name: pulsarTable.Topic, Partitions: 1,
		ReplicationFactor: 3, Settings: map[string]string{"segment.bytes": "65536", "retention.bytes": "1"}})
	if err != nil {
		return err
	}
	err = r.eventually(groupWithin, func(ctx context.Context) error {
		b := r.running()
		_, err := b.AlterTopic(ctx, api.AlterTopicRequest{Name: pulsarTable.Topic, Objects: []api.ObjectWrite{
			{Kind: "pulsar.topic", Value: []byte(`{"message_ttl_in_seconds":1,"compaction_threshold":2000}`)}}})
		for _, req := range []pulsar.AlterRequest{{Ref: pulsarExpiring, Action: pulsar.Create},
			{Ref: pulsar.Ref{TopicPartition: pulsarTable}, Action: pulsar.Compact}} {
			if failed := pulsar.Alter(ctx, b, req); failed != nil && api.CodeOf(failed) != pulsar.CodeExists {
				return failed
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	r.work.wg.Go(func() {
		defer r.pulsar.policies.stopped.Store(true)
		for n := 1; !r.pulsar.stop.Load() && r.work.taper(60*milli, n) == nil; n++ {
			if b := r.running(); b != nil {
				r.updatePulsarTable(b, n)
			}
		}
	})
	return nil
}

func (r *run) updatePulsarTable(b api.Broker, n int) {
	w := &r.pulsar.policies
	key := n % 3 * n % len(w.latest)
	builder := record.NewBuilder(record.BuilderOptions{})
	_ = builder.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte{byte(key)},
		Value: []byte(strconv.Itoa(n)), Headers: []record.HeaderField{{Key: "padding", Value: r.work.pad[:]}}})
	batch, _ := builder.Build()
	ctx, cancel := context.WithTimeout(r.work.ctx, impatience)
	defer cancel()
	res, err := b.AppendAnywhere(ctx, api.AppendRequest{TopicPartition: pulsarTable, Batch: batch})
	if err == nil {
		w.latest[key] = int(res.BaseOffset) + 1
	}
}

func (r *run) endPulsarPolicies() error {
	return r.eventually(groupWithin, func(ctx context.Context) error {
		b := r.running()
		if b == nil || !r.pulsar.policies.stopped.Load() {
			return errors.New("an append has not returned")
		}
		stats, err := pulsar.Describe(ctx, b, pulsarTable)
		if err != nil || len(stats.Subscriptions) != 2 || stats.Subscriptions[1].Backlog > 0 && !r.plan.clockJumps() {
			return errors.Join(err, fmt.Errorf("the TTL has left %+v", stats.Subscriptions))
		}
		for _, m := range r.c.Members() {
			if b := m.serving(); b != nil && b.Metadata([]string{pulsarTable.Topic}).Topics[0].Partitions[0].Leader == m.ID {
				return r.checkPulsarTable(ctx, b)
			}
		}
		return errors.New("the table has no leader")
	})
}

func (r *run) checkPulsarTable(ctx context.Context, b api.Broker) error {
	c, err := pulsar.Subscribe(ctx, b, pulsar.SubscribeRequest{ReadCompacted: true,
		Ref: pulsar.Ref{TopicPartition: pulsarTable, Subscription: "reader"}, Start: pulsar.Position{Entry: pulsar.Earliest}})
	if err != nil {
		return err
	}
	defer c.Close()
	c.Flow(1 << 30)
	missing := r.pulsar.policies.latest
	for missing != [len(missing)]int{} {
		d, err := c.Next(ctx)
		if err != nil {
			return fmt.Errorf("compaction has lost the values before the offsets %v: %w", missing, err)
		}
		for _, e := range d.Entries {
			if key := e.Records[0].Key[0]; int(e.End()) >= missing[key] {
				missing[key] = 0
			}
		}
	}
	r.checked("compacted tables", 1)
	return nil
}
