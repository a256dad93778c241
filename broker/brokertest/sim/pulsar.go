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

var (
	pulsarPartition = api.TopicPartition{Topic: "pulsar"}
	pulsarTypes     = []pulsar.Type{pulsar.Shared, pulsar.Failover, pulsar.KeyShared}
)

// pulsarWork has one subscription of each type, whose consumers come and go. Retention would remove every record at
// once. It checks these rules:
//
//   - Each subscription delivers every stored message, and ends without a backlog.
//   - A consumer that subscribes after an acknowledgement's receipt does not get that message.
//   - A Failover consumer has had all unacknowledged messages before the one that it gets. So has a Key_Shared
//     consumer, for that key.
//   - The shared types deliver nothing before it is due, and no consumer gets an entry without a permit.
//   - A restored cluster has the subscriptions, and no cursor is past the end of the log.
type pulsarWork struct {
	stop, stopped atomic.Bool
	policies      pulsarPoliciesWork

	mu     sync.Mutex
	stored map[record.Offset]string // keys; empty for delayed messages
	// acked has the messages whose acknowledgement was sent, with the time of the first receipt.
	acked map[pulsarMessage]time.Time
}

type pulsarMessage struct {
	kind   pulsar.Type
	offset record.Offset
}

func (w *pulsarWork) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func withPulsar(p Plan) Plan {
	p.Pulsar, p.Pace, p.Absent = true, 100*milli, allWork
	p.MustCheck = []string{"Pulsar deliveries", "Pulsar receipts", "partly acknowledged batches", "Pulsar messages",
		"compacted tables"}
	return p
}

func pulsarRef(kind pulsar.Type) pulsar.Ref {
	return pulsar.Ref{TopicPartition: pulsarPartition, Subscription: kind.String()}
}

func (r *run) startPulsar() error {
	if !r.plan.Pulsar {
		return nil
	}
	r.pulsar.stored, r.pulsar.acked = map[record.Offset]string{}, map[pulsarMessage]time.Time{}
	_, err := r.work.client.Admin().CreateTopic(r.work.ctx, client.TopicSpec{Name: pulsarPartition.Topic, Partitions: 1,
		ReplicationFactor: 3, Settings: map[string]string{"segment.bytes": "65536", "retention.bytes": "1"}})
	if err != nil {
		return err
	}
	for _, kind := range pulsarTypes {
		if err := r.eventually(groupWithin, func(ctx context.Context) error {
			err := pulsar.Alter(ctx, r.running(), pulsar.AlterRequest{Ref: pulsarRef(kind), Action: pulsar.Create})
			if api.CodeOf(err) == pulsar.CodeExists {
				return nil
			}
			return err
		}); err != nil {
			return err
		}
		for i := range uint64(3) {
			rng := rand.New(rand.NewPCG(r.plan.Seed, uint64(kind)<<8|i))
			r.work.wg.Go(func() {
				for sleep(r.work.ctx, 30*milli) == nil {
					members := r.c.Members()
					if b := members[rng.IntN(len(members))].serving(); b != nil {
						r.consumePulsar(b, kind, rng)
					}
				}
			})
		}
	}
	r.work.wg.Go(func() {
		defer r.pulsar.stopped.Store(true)
		for n := 0; !r.pulsar.stop.Load() && r.work.taper(15*milli, n) == nil; n++ {
			if b := r.running(); b != nil {
				r.producePulsar(b, n)
			}
		}
	})
	return r.startPulsarPolicies()
}

func (r *run) producePulsar(b api.Broker, n int) {
	size, key := 1+n%3, strconv.Itoa(n%7)
	headers := []record.HeaderField{{Key: pulsar.BatchHeader, Value: []byte(strconv.Itoa(size))}, pulsar.Writer(-1, -1)}
	if n%5 == 4 {
		key, headers = "", append(headers, record.Due(time.Now().Add(300*milli)))
	}
	builder := record.NewBuilder(record.BuilderOptions{})
	for range size {
		_ = builder.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(key), Value: r.work.pad[:],
			Headers: headers})
		headers = nil
	}
	batch, _ := builder.Build()
	ctx, cancel := context.WithTimeout(r.work.ctx, impatience)
	defer cancel()
	if res, err := b.AppendAnywhere(ctx, api.AppendRequest{TopicPartition: pulsarPartition, Batch: batch}); err == nil {
		r.pulsar.locked(func() {
			for i := range record.Offset(size) {
				r.pulsar.stored[res.BaseOffset+i] = key
			}
		})
	}
}

// consumePulsar is the life of one consumer.
func (r *run) consumePulsar(b api.Broker, kind pulsar.Type, rng *rand.Rand) {
	ctx, cancel := context.WithTimeout(r.work.ctx, time.Duration(100+rng.IntN(900))*milli)
	defer cancel()
	since, had := time.Now(), map[record.Offset]bool{}
	c, err := pulsar.Subscribe(ctx, b, pulsar.SubscribeRequest{Ref: pulsarRef(kind), Type: kind, Durable: true})
	if err != nil {
		return
	}
	defer c.Close()
	for permits := 0; ; {
		if permits <= 0 {
			permits += 8
			c.Flow(8)
		}
		d, err := c.Next(ctx)
		if err != nil {
			return
		}
		for _, e := range d.Entries {
			if due, _ := e.Records[0].DueAt(); permits <= 0 || kind != pulsar.Failover && time.Now().UnixMilli() < due {
				r.problem("%s delivered entry %d, due at %d, with %d permits", kind, e.ID, due, permits)
			}
			if e.AckSet != nil {
				r.checked("partly acknowledged batches", 1)
			}
			for _, m := range e.Records {
				if e.AckSet == nil || e.AckSet[0]>>(m.Offset-e.ID)&1 != 0 {
					permits, had[m.Offset] = permits-1, true
					r.checkPulsarDelivery(kind, m, since, had)
				}
			}
			switch choice := rng.IntN(10); {
			case choice > 2 || r.pulsar.stop.Load():
				r.ackPulsar(c, kind, e, 0)
			case choice > 0:
				r.ackPulsar(c, kind, e, rng.Int64N(1<<e.Size))
			case kind == pulsar.Shared:
				c.Redeliver([]record.Offset{e.ID}, 0)
			}
		}
	}
}

func (r *run) checkPulsarDelivery(kind pulsar.Type, m record.Record, since time.Time, had map[record.Offset]bool) {
	w := &r.pulsar
	w.mu.Lock()
	defer w.mu.Unlock()
	r.checked("Pulsar deliveries", 1)
	if at := w.acked[pulsarMessage{kind, m.Offset}]; !at.IsZero() && at.Before(since) {
		r.problem("%s delivered %d after the receipt of its acknowledgement", kind, m.Offset)
	}
	for o, key := range w.stored {
		if o < m.Offset && (kind == pulsar.Failover || kind == pulsar.KeyShared && key != "" && key == string(m.Key)) {
			if _, acked := w.acked[pulsarMessage{kind, o}]; !acked && !had[o] {
				r.problem("%s delivered %d before %d", kind, m.Offset, o)
				return
			}
		}
	}
}

// ackPulsar acknowledges the delivered messages of an entry, except those whose bits are in kept.
func (r *run) ackPulsar(c pulsar.Consumer, kind pulsar.Type, e pulsar.Entry, kept int64) {
	if e.AckSet != nil {
		kept |= ^e.AckSet[0]
	}
	note := func(receipt time.Time) {
		r.pulsar.locked(func() {
			for _, m := range e.Records {
				if id := (pulsarMessage{kind, m.Offset}); kept>>(m.Offset-e.ID)&1 == 0 && r.pulsar.acked[id].IsZero() {
					r.pulsar.acked[id] = receipt
				}
			}
		})
	}
	note(time.Time{})
	c.Ack([]pulsar.Ack{{Entry: e.ID, AckSet: []int64{kept}}}, false, func(err error) {
		if err == nil {
			r.checked("Pulsar receipts", 1)
			note(time.Now())
		}
	})
}

func (r *run) endPulsar() error {
	if !r.plan.Pulsar {
		return nil
	}
	w := &r.pulsar
	w.stop.Store(true)
	err := r.eventually(groupWithin, func(ctx context.Context) error {
		b := r.running()
		if b == nil || !w.stopped.Load() {
			return errors.New("an append has not returned")
		}
		stats, err := pulsar.Describe(ctx, b, pulsarPartition)
		for _, s := range stats.Subscriptions {
			if s.Backlog > 0 {
				return fmt.Errorf("%s has a backlog of %d after %d", s.Name, s.Backlog, s.MarkDelete)
			}
		}
		return err
	})
	err = errors.Join(err, r.endPulsarPolicies())
	w.mu.Lock()
	defer w.mu.Unlock()
	r.checked("Pulsar messages", len(w.stored))
	for o := range w.stored {
		for _, kind := range pulsarTypes {
			if _, acked := w.acked[pulsarMessage{kind, o}]; !acked && err == nil {
				err = fmt.Errorf("%s lost message %d", kind, o)
			}
		}
	}
	return err
}

func (r *run) checkRestoredPulsar(b api.Broker) error {
	if !r.plan.Pulsar {
		return nil
	}
	stats, err := pulsar.Describe(context.Background(), b, pulsarPartition)
	if err == nil && len(stats.Subscriptions) != len(pulsarTypes) {
		err = fmt.Errorf("%d Pulsar subscriptions were restored", len(stats.Subscriptions))
	}
	for _, s := range stats.Subscriptions {
		if r.checked("restored cursors", 1); s.ReadPosition > stats.End {
			return fmt.Errorf("%s was restored at %d, but the log ends at %d", s.Name, s.ReadPosition, stats.End)
		}
	}
	return err
}
