package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/scripts/chaos/aggregates"
	"github.com/flotilla-log/flotilla/scripts/chaos/copying"
)

const indexedTopic, indexedPartitions = "aggregates", 2

// keyWork has conditional, plain and transactional writers compete for the same keys. Package aggregates has the rules.
type keyWork struct {
	aggregates.Work
	stop    atomic.Bool
	running atomic.Int32
}

// keyFaults leaves deposed leaders reachable by clients, and cuts connections while appends wait for slow disks.
func keyFaults(name, policy string, tiered bool) Plan {
	const leader = "queue:" + indexedTopic
	p := scenario(name, slow,
		Step{At: 300 * milli, Fault: "isolate-peers", Victim: leader, For: 1500 * milli},
		Step{At: 2400 * milli, Fault: "reset", Victim: leader},
		Step{At: 2900 * milli, Fault: "slow-power", Victim: leader, For: 600 * milli, Amount: 60},
		Step{At: 4400 * milli, Fault: "deafen", Victim: leader, For: 900 * milli},
		Step{At: 6000 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 7500 * milli, Fault: "wipe", Victim: leader, For: 100 * milli})
	p.Keys, p.Tiering, p.Pace, p.Absent = policy, tiered, 40*milli, allWork
	p.MustCheck = []string{"conditional key appends", "conflicting conditional key appends", "transactional key appends"}
	if policy == "compact" {
		p.MustCheck = append(p.MustCheck, "compacted records of keys")
	}
	return p
}

func (r *run) startKeys() error {
	if r.plan.Keys == "" {
		return nil
	}
	w, c := &r.keys, r.work.client
	w.Topic, w.Compacted = indexedTopic, r.plan.Keys == "compact"
	_, err := c.Admin().CreateTopic(r.work.ctx, client.TopicSpec{Name: indexedTopic, Partitions: indexedPartitions,
		ReplicationFactor: 3, Settings: map[string]string{"key.index": "true", "cleanup.policy": r.plan.Keys,
			"segment.bytes": "65536", "retention.ms": "-1", "min.cleanable.dirty.ratio": "0.01"}})
	if err != nil {
		return err
	}
	think := func() { _ = sleep(r.work.ctx, 10*milli) }
	for i := range 3 {
		for _, s := range []aggregates.Store{c.Keys(indexedTopic), forwardedKeys{r, i}} {
			r.repeatOnKeys(30*milli, func(ctx context.Context, rng *rand.Rand) error { return w.Command(ctx, s, rng, think) })
			r.repeatOnKeys(150*milli, func(ctx context.Context, rng *rand.Rand) error { return w.Replay(ctx, s, rng) })
		}
	}
	plain, err := r.work.producer(c, client.WithLinger(0), client.WithCompression(record.Snappy))
	if err != nil {
		return err
	}
	r.repeatOnKeys(60*milli, func(_ context.Context, rng *rand.Rand) error { return w.Produce(plain, rng) })
	r.repeatOnKeys(100*milli, func(ctx context.Context, rng *rand.Rand) error {
		p, err := c.NewProducer(client.WithTransactionalID(indexedTopic), client.WithLinger(0),
			client.WithTransactionTimeout(copying.Timeout), client.WithDeliveryTimeout(copying.Timeout))
		if err != nil {
			return err
		}
		return errors.Join(w.Transact(ctx, p, rng, think), p.Close(ctx))
	})
	return nil
}

// repeatOnKeys gives some rounds the time to outlast a failover, and lets others end with an unknown outcome.
func (r *run) repeatOnKeys(pause time.Duration, round func(context.Context, *rand.Rand) error) {
	rng := rand.New(rand.NewPCG(r.plan.Seed, 600+uint64(r.keys.running.Add(1))))
	r.work.wg.Go(func() {
		defer r.keys.running.Add(-1)
		for n := 0; r.work.taper(pause, n/2) == nil && !r.keys.stop.Load(); n++ {
			ctx, cancel := context.WithTimeout(r.work.ctx, 100*milli<<rng.IntN(6))
			if err := round(ctx, rng); err != nil {
				r.work.note(indexedTopic, err)
			}
			cancel()
		}
	})
}

func (r *run) endKeys() error {
	if r.plan.Keys == "" {
		return nil
	}
	r.keys.stop.Store(true)
	var log []*client.Record
	err := r.eventually(healthyWithin, func(ctx context.Context) (err error) {
		if r.keys.running.Load() > 0 {
			return errors.New("clients are still running")
		}
		log, err = r.committedKeys(ctx)
		return err
	})
	if err != nil {
		return err
	}
	counts, err := r.keys.Check(r.work.ctx, r.work.client.Keys(indexedTopic), log)
	for what, n := range counts {
		r.checked(what, n)
	}
	return err
}

// committedKeys reads the topic without its index. It fails while a transaction is open.
func (r *run) committedKeys(ctx context.Context) (log []*client.Record, err error) {
	b, err := r.streamBroker(0)
	for p := int32(0); err == nil && p < indexedPartitions; p++ {
		read := api.FetchResult{Offsets: record.Offsets{HighWatermark: 1}}
		for err == nil && read.Next < read.HighWatermark {
			from := read.Next
			read, err = b.FetchAnywhere(ctx, api.FetchAnywhereRequest{Offset: from, MaxBytes: 1 << 20,
				TopicPartition: api.TopicPartition{Topic: indexedTopic, Partition: p}, Isolation: record.ReadCommitted})
			if err != nil || read.Stable < read.HighWatermark {
				return nil, errors.Join(err, fmt.Errorf("partition %d is not stable", p))
			}
			err = anywhere.Records(&read, from, func(x *record.Record) error {
				log = append(log, keyRecord(x))
				return nil
			})
		}
	}
	return log, err
}

func keyRecord(x *record.Record) *client.Record {
	return &client.Record{Offset: int64(x.Offset), Key: bytes.Clone(x.Key), Value: bytes.Clone(x.Value)}
}

// forwardedKeys stays with one broker, which forwards and retries as it does for the HTTP API.
type forwardedKeys struct {
	*run
	broker int
}

func (f forwardedKeys) read(ctx context.Context, key []byte, req keys.ReadRequest) (client.KeyPage, error) {
	b, err := f.streamBroker(f.broker)
	if err != nil {
		return client.KeyPage{}, err
	}
	req.Topic, req.Key = indexedTopic, key
	page, err := keys.Read(ctx, b, req)
	out := client.KeyPage{More: page.More, Next: int64(page.Next), Pending: page.Pending}
	for i := range page.Records {
		out.Records = append(out.Records, keyRecord(&page.Records[i]))
	}
	return out, asClientError(err)
}

func (f forwardedKeys) Latest(ctx context.Context, key []byte) (*client.Record, error) {
	page, err := f.read(ctx, key, keys.ReadRequest{})
	if len(page.Records) == 0 {
		return nil, cmp.Or(err, client.ErrKeyNotFound)
	}
	return page.Records[0], err
}

func (f forwardedKeys) Read(ctx context.Context, key []byte, from int64, limit int) (client.KeyPage, error) {
	return f.read(ctx, key, keys.ReadRequest{History: true, From: record.Offset(from), MaxRecords: limit})
}

func (f forwardedKeys) Append(ctx context.Context, key []byte, last int64, records ...*client.Record) (int64, error) {
	b, err := f.streamBroker(f.broker)
	if err != nil {
		return 0, err
	}
	req := keys.AppendRequest{Ref: keys.Ref{Topic: indexedTopic, Key: key}, Last: new(record.Offset(last))}
	for _, x := range records {
		req.Records = append(req.Records,
			record.Record{Timestamp: time.Now().UnixMilli(), Value: x.Value, Headers: x.Headers})
	}
	res, err := keys.Append(ctx, b, req)
	if anywhere.OutcomeUnknown(err) {
		return 0, client.ErrOutcomeUnknown
	}
	return int64(res.Last), asClientError(err)
}

func asClientError(err error) error {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return &client.Error{Code: client.Code(e.Code), Message: e.Message, LastOffset: int64(e.LastOffset)}
	}
	return err
}
