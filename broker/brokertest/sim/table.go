package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/scripts/chaos/copying"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

const (
	tableTopic = "table"
	tableKeys  = 12
	// tableRare is how many transactions there are for each key that is written only once.
	tableRare = 10
	// tableSegment is the least that a topic allows.
	tableSegment = 64 << 10
	// tableEntryBytes is the most that a record which stays may take, with the gap behind it.
	tableEntryBytes = padBytes + 400
	abortedMark     = "aborted"
)

// table is the model of a compacted topic, to which one writer's transactions write. The writer's goroutine has it
// until the workload has stopped.
type table struct {
	// possible are the values that each key may have: that of the last commit, and those of later transactions whose
	// outcome is not known. "" is no value.
	possible map[string][]string
}

// compactOften has brokers compact many times in the seconds that a run lasts.
func compactOften(cfg *broker.Config) { cfg.Compaction.Every = 100 * time.Millisecond }

// startTable has transactions overwrite and delete the keys of a compacted topic.
func (w *workload) startTable(rng *rand.Rand) error {
	_, err := w.client.Admin().CreateTopic(w.ctx, client.TopicSpec{Name: tableTopic, Partitions: 1, ReplicationFactor: 3,
		Settings: map[string]string{"cleanup.policy": "compact", "segment.bytes": fmt.Sprint(tableSegment),
			"min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "0"}})
	if err != nil {
		return err
	}
	w.wg.Go(func() {
		for n := 0; w.ctx.Err() == nil; {
			p, err := w.client.NewProducer(client.WithTransactionalID(tableTopic), client.WithLinger(0),
				client.WithTransactionTimeout(copying.Timeout), client.WithDeliveryTimeout(copying.Timeout))
			for ; err == nil && w.rest(1) == nil; n++ {
				err = w.writeTable(p, n, rng)
			}
			if err != nil {
				w.note(tableTopic, err)
			}
			if p != nil {
				_ = p.Close(w.ctx)
			}
		}
	})
	return nil
}

// writeTable makes one transaction. Every fourth one is aborted.
func (w *workload) writeTable(p *client.Producer, n int, rng *rand.Rand) error {
	ctx, cancel := context.WithTimeout(context.Background(), deliveryTimeout) // what has begun has to end
	defer cancel()
	tx, err := p.BeginTransaction(ctx)
	if err != nil {
		return err
	}
	aborts, writes := n%4 == 3, map[string]string{}
	for i := range 6 {
		key, value := fmt.Sprint("key-", rng.IntN(tableKeys)), fmt.Sprint(n, "-", i)
		switch {
		case aborts:
			value += abortedMark
		case i == 0 && n%tableRare == 0:
			key = fmt.Sprint("once-", n)
		case i == 1 && rng.IntN(2) == 0:
			value = ""
		}
		r := &client.Record{Topic: tableTopic, Key: []byte(key), Headers: noise(rng)}
		if writes[key] = value; value != "" {
			r.Value = []byte(value)
		}
		p.ProduceAsync(ctx, r, nil)
	}
	if err := p.Flush(ctx); aborts || err != nil {
		return tx.Abort(ctx)
	}
	err = tx.Commit(ctx)
	w.table.wrote(writes, err == nil)
	return err
}

// noise is padding that compression cannot shrink.
func noise(rng *rand.Rand) []client.Header {
	b := make([]byte, rng.IntN(padBytes))
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	return []client.Header{{Key: "pad", Value: b}}
}

func (t *table) wrote(writes map[string]string, surely bool) {
	for key, value := range writes {
		switch was := t.possible[key]; {
		case surely:
			t.possible[key] = []string{value}
		case was == nil:
			t.possible[key] = []string{"", value}
		default:
			t.possible[key] = append(was, value)
		}
	}
}

// compacted waits until no replica of the table is larger than its keys and the newest segments need, and all have
// their gaps. None are made while a replica is missing, nor in one that has just given its files to another.
func (r *run) compacted() error {
	if !r.plan.Table {
		return nil
	}
	tp := api.TopicPartition{Topic: tableTopic}
	most := int64(2*tableSegment + len(r.work.table.possible)*tableEntryBytes)
	return r.eventually(healthyWithin, func(context.Context) error {
		for _, n := range r.c.Members() {
			if b := n.Up(); b != nil {
				if st, ok := b.LocalReplica(tp); ok && st.Bytes > most {
					return fmt.Errorf("%v on broker %d has %d bytes, and %d are enough", tp, n.ID, st.Bytes, most)
				}
				if err := r.tableFilesOf(n); err != nil {
					return err
				}
			}
		}
		return r.sameReplicas(tp)
	})
}

// readTable compares what a reader of committed records finds with the model. The workload has stopped.
func (r *run) readTable(ctx context.Context, c *client.Client) error {
	const end = "end"
	p, err := c.NewProducer()
	if err != nil {
		return err
	}
	defer p.Close(ctx)
	if err := p.Produce(ctx, &client.Record{Topic: tableTopic, Key: []byte(end), Value: []byte(end)}); err != nil {
		return err
	}
	k, err := c.NewConsumer(client.WithReadCommitted())
	if err != nil {
		return err
	}
	defer k.Close()
	if err := k.AssignTopic(ctx, tableTopic, client.Earliest()); err != nil {
		return err
	}
	got := map[string]string{}
	for got[end] == "" {
		records, err := k.Poll(ctx)
		if err != nil {
			return err
		}
		for _, rec := range records {
			if got[string(rec.Key)] = string(rec.Value); strings.HasSuffix(string(rec.Value), abortedMark) {
				return fmt.Errorf("record %d was aborted: %s", rec.Offset, rec.Value)
			}
		}
	}
	for key, possible := range r.work.table.possible {
		if !slices.Contains(possible, got[key]) {
			return fmt.Errorf("%s is %q, and has to be one of %q", key, got[key], possible)
		}
	}
	return nil
}

// tableFilesOf is tableFiles for all that a machine has.
func (r *run) tableFilesOf(n *Node) error {
	return r.eachLog(n, func(p history.Partition, dir string) error {
		if p.Topic != tableTopic {
			return nil
		}
		return tableFiles(n, dir)
	})
}

// tableFiles verifies the files of a replica of the table. One that has been compacted over several segments has gaps.
func tableFiles(n *Node, dir string) error {
	disk := n.Disk().mem
	if !raftlog.Exists(disk, dir) {
		return nil
	}
	gaps := false
	report, err := raftlog.Inspect(disk, dir, raftlog.InspectOptions{Verify: true}, func(e raftlog.EntryInfo) error {
		gaps = gaps || e.Kind == raftlog.KindGap
		return nil
	})
	if err == nil && (!report.Healthy() || !gaps && report.CompactedBelow > 4*tableSegment/(padBytes/2)) {
		err = fmt.Errorf("%s: compacted up to %d, gaps: %v, damage: %v", dir, report.CompactedBelow, gaps, report.Damage)
	}
	return err
}
