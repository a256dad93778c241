package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
	"github.com/flotilla-log/flotilla/scripts/chaos/working"
)

const (
	keptAge     = 1500 * time.Millisecond
	keptRecords = 20      // retention.bytes, in records
	keptPadding = 8 << 10 // of each record, so that a segment has about eight
	// keptSlack is by how many records a log may be shorter than keptRecords. Frames, raft's own entries and batches
	// that were refused count as bytes, too.
	keptSlack    = 3
	keptPause    = 50 * time.Millisecond // between two records, also when the faults are over
	removeWithin = 30 * time.Second
)

// kept is a topic of one partition with retention, and the model of it.
type kept struct {
	topic             string
	bySize, compacted bool        // without bySize, by age
	start             int64       // of the log that was read back
	ended             atomic.Bool // nothing more is written

	mu    sync.Mutex
	acked []keptRecord // by offset, without those that compaction may remove
}

type keptRecord struct {
	history.Read
	at time.Time // the record's timestamp
}

// retainOften has brokers apply retention, and compact, many times in the seconds that a run lasts.
func retainOften(cfg *broker.Config) {
	compactOften(cfg)
	cfg.Seams.RetentionEvery = 200 * time.Millisecond
}

// startRetention makes the topics with retention, writes to them and watches them. The queue keeps nothing that is
// settled, so the checker finds a lost message if retention removes another.
func (r *run) startRetention() error {
	if !r.plan.Retention {
		return nil
	}
	w, rng := r.work, rand.New(rand.NewPCG(r.plan.Seed, 2))
	p, err := w.producer(w.client, client.WithLinger(0))
	if err != nil {
		return err
	}
	r.kept = []*kept{{topic: "aged"}, {topic: "sized", bySize: true}, {topic: "aged-table", compacted: true}}
	for _, k := range r.kept {
		spec := client.TopicSpec{Name: k.topic, Partitions: 1, ReplicationFactor: 3, Settings: k.settings()}
		if _, err := w.client.Admin().CreateTopic(w.ctx, spec); err != nil {
			return fmt.Errorf("topic %s: %w", k.topic, err)
		}
		rng := fork(rng)
		w.wg.Go(func() { w.writeKept(p, k, rng) })
		w.wg.Go(func() { r.watchKept(k) })
	}
	if r.plan.Jobs {
		_, err = w.client.Admin().AlterTopic(w.ctx, working.Jobs,
			map[string]string{"retention.ms": "0", "segment.ms": "300"}, nil)
	}
	return err
}

func (k *kept) settings() map[string]string {
	s := map[string]string{"segment.bytes": "65536"}
	if k.bySize {
		s["retention.bytes"] = fmt.Sprint(keptRecords * keptPadding)
	} else {
		s["retention.ms"] = fmt.Sprint(keptAge.Milliseconds())
	}
	if k.compacted {
		s["cleanup.policy"], s["min.cleanable.dirty.ratio"], s["delete.retention.ms"] = "compact,delete", "0.01", "0"
	}
	return s
}

// writeKept writes one record after the other. Every second one has the same key. During the faults it sometimes
// pauses until all records have expired.
func (w *workload) writeKept(p *client.Producer, k *kept, rng *rand.Rand) {
	pad := []client.Header{{Key: "pad", Value: make([]byte, keptPadding)}}
	for i := range pad[0].Value { // compression is not to shrink it
		pad[0].Value[i] = byte(rng.Uint32())
	}
	for n := 0; sleep(w.ctx, keptPause) == nil && !k.ended.Load(); n++ {
		value, overwritten := fmt.Sprint(k.topic, "-", n), n%2 == 1
		rec := &client.Record{Topic: k.topic, Key: []byte(value), Value: []byte(value), Headers: pad, Timestamp: time.Now()}
		if overwritten {
			rec.Key = []byte("often")
		}
		if err := p.Produce(context.Background(), rec); err != nil { // the delivery timeout bounds it
			w.note(k.topic, err)
		} else if !k.compacted || !overwritten {
			k.mu.Lock()
			k.acked = append(k.acked, keptRecord{history.Read{Offset: rec.Offset, Value: value}, rec.Timestamp})
			k.mu.Unlock()
		}
		if rng.IntN(60) == 0 && !w.calm.Load() {
			_ = sleep(w.ctx, keptAge+500*time.Millisecond)
		}
	}
}

// watchKept looks all along whether a leader has dropped more than the settings allow.
func (r *run) watchKept(k *kept) {
	for sleep(r.work.ctx, keptPause) == nil && !k.ended.Load() {
		for _, n := range r.c.Members() {
			b := n.Up()
			if b == nil {
				continue
			}
			st, ok := b.LocalReplica(api.TopicPartition{Topic: k.topic})
			if !ok || !st.Ready {
				continue
			}
			if err := k.allows(int64(st.LogStart), int64(st.HighWatermark)); err != nil {
				r.problem("%s on broker %d has %d to %d: %v", k.topic, n.ID, st.LogStart, st.HighWatermark, err)
				return
			}
		}
	}
}

// allows returns an error if a log with these bounds lacks something that retention has to keep.
func (k *kept) allows(start, end int64) error {
	if k.bySize {
		if start > 0 && end-start < keptRecords-keptSlack {
			return fmt.Errorf("retention.bytes is enough for %d records", keptRecords)
		}
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, a := range k.acked {
		if age := time.Since(a.at); a.Offset < start && age < keptAge {
			return fmt.Errorf("record %d is gone at an age of %s, and retention.ms is %s", a.Offset, age, keptAge)
		}
	}
	return nil
}

// retained waits until the topics have lost all records that they have now. Then it turns retention off, so that there
// is something to read back, and ends the writers.
func (r *run) retained() error {
	if !r.plan.Retention {
		return nil
	}
	if err := r.removed(func(p history.Partition) bool { return r.keptOf(p) != nil }); err != nil {
		return err
	}
	for _, k := range r.kept {
		err := r.eventually(servedWithin, func(ctx context.Context) error {
			_, err := r.work.client.Admin().AlterTopic(ctx, k.topic,
				map[string]string{"retention.ms": "-1", "retention.bytes": "-1"}, nil)
			return err
		})
		if err != nil {
			return err
		}
		k.ended.Store(true)
	}
	return sleep(context.Background(), time.Second) // for a trim that was proposed before
}

// emptied waits until the queue, which is idle and has no messages left, has no records either.
func (r *run) emptied() error {
	if !r.plan.Retention {
		return nil
	}
	return r.removed(func(p history.Partition) bool { return p.Topic == working.Jobs })
}

// removed waits until no machine has a file with a record that some partitions have now.
func (r *run) removed(of func(history.Partition) bool) error {
	ends := map[history.Partition]record.Offset{}
	return r.eventually(removeWithin, func(context.Context) (err error) {
		for _, n := range r.c.Members() {
			err = errors.Join(err, r.eachLog(n, func(p history.Partition, dir string) error {
				if !of(p) {
					return nil
				}
				report, err := raftlog.Inspect(n.Disk().mem, dir, raftlog.InspectOptions{}, nil)
				if err != nil {
					return err
				}
				if ends[p] == 0 {
					ends[p] = report.NextOffset
				}
				if report.FirstOffset < ends[p] || len(report.Leftovers) > 0 {
					return fmt.Errorf("the files of broker %d begin at %d, and all before %d has to go; left over: %v", n.ID,
						report.FirstOffset, ends[p], report.Leftovers)
				}
				return nil
			}))
		}
		return err
	})
}

// keptOf returns nil for a partition of another topic.
func (r *run) keptOf(p history.Partition) *kept {
	if i := slices.IndexFunc(r.kept, func(k *kept) bool { return k.topic == p.Topic }); i >= 0 {
		return r.kept[i]
	}
	return nil
}

// readKept reads what retention has left.
func (r *run) readKept(ctx context.Context, c *client.Client, k *kept) error {
	final, err := r.readNow(ctx, c, history.Partition{Topic: k.topic})
	if err != nil {
		return err
	}
	k.start = final.LogStart
	return k.whole(final.Records)
}

// keptFilesOf looks for what was left in the files of a broker that has stopped.
func (r *run) keptFilesOf(n *Node) error {
	return r.eachLog(n, func(p history.Partition, dir string) error {
		k := r.keptOf(p)
		if k == nil {
			return nil
		}
		records, err := stored(n, dir, k.start, math.MaxInt64)
		return errors.Join(err, k.whole(records))
	})
}

// whole returns an error if an acknowledged record from the log start on is missing. The workload has stopped.
func (k *kept) whole(records []history.Read) error {
	for _, a := range k.acked {
		if a.Offset >= k.start && !slices.Contains(records, a.Read) {
			return fmt.Errorf("%s is not at offset %d, and the log begins at %d", a.Value, a.Offset, k.start)
		}
	}
	return nil
}
