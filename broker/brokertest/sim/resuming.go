package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/producermodel"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

const (
	resumedTopic = "resumed"
	// A producer sends resumedRecords records, and has at most resumedPending without a result.
	resumedRecords, resumedPending = 8, 5
	resumedBatchMax                = 1024
)

// resumingWork has short-lived producers write through the Kafka listener, each with the retry logic of a real client.
// Most have a history that the partition does not know. Some begin at a broker that does not lead, or with a record
// that is too large. The rules are those of producermodel.Producer.Check.
type resumingWork struct {
	stop    atomic.Bool
	running atomic.Int32

	mu       sync.Mutex
	finished []*resumingProducer
}

func withResuming(p Plan) Plan {
	p.Resuming, p.Pace, p.Absent = true, 100*milli, allWork
	p.MustCheck = []string{"resumed producers", "producers with a refused first record"}
	return p
}

func (r *run) startResuming() error {
	if !r.plan.Resuming {
		return nil
	}
	spec := client.TopicSpec{Name: resumedTopic, Partitions: 1, ReplicationFactor: 3, Settings: map[string]string{
		"segment.bytes": "65536", "retention.ms": "-1", "max.message.bytes": fmt.Sprint(resumedBatchMax)}}
	if _, err := r.work.client.Admin().CreateTopic(r.work.ctx, spec); err != nil {
		return err
	}
	// The other clients give up during an outage, or reorder their own retries.
	for i, c := range []producermodel.Client{producermodel.Java, producermodel.Java, producermodel.Librdkafka,
		producermodel.Franz, producermodel.Aiokafka} {
		rng := rand.New(rand.NewPCG(r.plan.Seed, uint64(880+i)))
		r.resuming.running.Add(1)
		r.work.wg.Go(func() {
			defer r.resuming.running.Add(-1)
			for !r.resuming.stop.Load() && sleep(r.work.ctx, 100*milli) == nil {
				r.resume(c, rng)
			}
		})
	}
	return nil
}

// resume runs one producer until all its sends have ended.
func (r *run) resume(c producermodel.Client, rng *rand.Rand) {
	p := &resumingProducer{Producer: producermodel.New(c), r: r, client: c, id: 1<<40 + rng.Int64N(1<<40),
		forgotten: rng.IntN(4), tooLarge: rng.IntN(3) == 0, conns: map[api.BrokerID]*resumingConn{}}
	defer p.close()
	for range p.forgotten {
		p.Send()
		a, _ := p.Next(0)
		p.Handle(a, nil)
	}
	leader := oneOf(rng, r.c.Members()...).ID
	for sent := 0; (sent < resumedRecords || p.Pending() > 0) && sleep(r.work.ctx, 2*milli) == nil; {
		if sent < resumedRecords && p.Pending() < resumedPending {
			p.Send()
			sent++
		}
		if a, ok := p.Next(int(leader)); ok {
			p.write(leader, a)
		}
		leader = r.resumedLeader(rng, leader)
		p.readFrom(oneOf(rng, r.c.Nodes...).ID)
	}
	r.resuming.mu.Lock()
	defer r.resuming.mu.Unlock()
	r.resuming.finished = append(r.resuming.finished, p)
}

// resumedLeader returns the leader that any broker names.
func (r *run) resumedLeader(rng *rand.Rand, otherwise api.BrokerID) api.BrokerID {
	b, err := r.streamBroker(rng.IntN(len(r.c.Nodes)))
	if err != nil {
		return otherwise
	}
	for _, t := range b.Metadata([]string{resumedTopic}).Topics {
		if len(t.Partitions) > 0 && t.Partitions[0].Leader != api.NoBroker {
			return t.Partitions[0].Leader
		}
	}
	return otherwise
}

func (r *run) endResuming() error {
	if !r.plan.Resuming {
		return nil
	}
	r.resuming.stop.Store(true)
	var logs map[int64][]int
	err := r.eventually(groupWithin, func(ctx context.Context) (err error) {
		if n := r.resuming.running.Load(); n > 0 {
			return fmt.Errorf("the sends of %d producers do not end", n)
		}
		for _, n := range r.c.Members() {
			if logs, err = readResumed(ctx, n); err == nil {
				break
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, p := range r.resuming.finished {
		if err := p.Check(logs[p.id], p.forgotten); err != nil {
			r.problem("%s, resuming at %d, has stored %v: %v", p.client, p.forgotten, logs[p.id], err)
		}
		r.checked("resumed producers", min(p.forgotten, 1))
		if p.tooLarge {
			r.checked("producers with a refused first record", 1)
		}
	}
	return nil
}

// readResumed returns the stored values of each producer ID. It fails unless the broker leads.
func readResumed(ctx context.Context, n *Node) (map[int64][]int, error) {
	b := n.serving()
	if b == nil {
		return nil, errors.New("the broker does not serve")
	}
	logs := map[int64][]int{}
	for at := (api.FetchPartition{TopicPartition: api.TopicPartition{Topic: resumedTopic}, MaxBytes: 1 << 20}); ; {
		results, err := b.Fetch(ctx, api.FetchRequest{MaxBytes: at.MaxBytes, Partitions: []api.FetchPartition{at}})
		if err != nil {
			return nil, err
		}
		if len(results[0].Batches) == 0 {
			return logs, results[0].Err
		}
		for _, batch := range results[0].Batches {
			h, err := record.ParseHeader(batch)
			if err != nil {
				return nil, err
			}
			value, err := strconv.Atoi(recordtest.ValuesOf(batch)[0])
			if err != nil {
				return nil, err
			}
			logs[h.ProducerID] = append(logs[h.ProducerID], value)
			at.Offset = h.Next()
		}
	}
}
