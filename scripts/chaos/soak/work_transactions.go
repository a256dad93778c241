package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/scripts/chaos/checker"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

func init() { register("transactions", transactions) }

const transfersTopic, transfersPartitions = "transfers", 2

// transactions writes to two partitions in Kafka transactions and aborts every fourth. A read_committed consumer must
// see each committed transaction whole and once, and nothing of the others. The same holds for the topic's table.
func transactions(ctx context.Context, w *workload) error {
	settings := map[string]string{"iceberg.mode": "raw", "iceberg.commit.ms": "2000"}
	if err := w.createTopic(ctx, transfersTopic, transfersPartitions, settings); err != nil {
		return err
	}
	// franz-go takes its leader epoch from the last record that it returns. If it skipped a marker that a later leader
	// wrote, it would take that marker for a truncation. So the consumer keeps markers.
	consumer, err := w.kafka(kgo.ConsumeTopics(transfersTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	r, read, seen := w.recorded(), w.counter("read"), map[string]bool{}
	r.followTable(transfersTopic, transfersPartitions)
	w.send(retryPause, func(session int) error { return transactionalSession(ctx, r, session) })
	w.loop(100*time.Millisecond, func(int) error {
		start := r.rec.Now()
		for _, rec := range w.poll(ctx, consumer) {
			if rec.Attrs.IsControl() {
				continue
			}
			if seen[string(rec.Value)] {
				w.violation("%q was read again at %s", rec.Value, recordID(rec))
			}
			seen[string(rec.Value)] = true
			r.rec.View(history.View{Span: r.rec.Since(start),
				Partition: history.Partition{Topic: rec.Topic, ID: rec.Partition},
				Records:   []history.Read{{Offset: rec.Offset, Value: string(rec.Value)}}})
			read.Add(1)
		}
		return nil
	})
	w.verify = func(ctx context.Context) error {
		for id := range int32(transfersPartitions) {
			start := r.rec.Now()
			final, err := r.readFinal(ctx, history.Partition{Topic: transfersTopic, ID: id})
			if err != nil {
				return err
			}
			r.rec.View(history.View{Span: r.rec.Since(start), Partition: final.Partition,
				Records: final.Records, Final: true})
		}
		return r.check(checker.Options{MinCommitted: 1})
	}
	return nil
}

// transactionalSession runs transactions until one fails. The producer of the next session fences this one.
func transactionalSession(ctx context.Context, r recorded, session int) error {
	k, err := r.dialKafka(appUser, kgo.TransactionalID("teller"), kgo.TransactionTimeout(10*time.Second),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer k.Close()
	for n := 0; measure.Pause(ctx, 250*time.Millisecond) == nil && !r.draining.Load(); n++ {
		if err := transact(ctx, r, k, fmt.Sprintf("%d.%d", session, n), n%4 != 3); err != nil {
			return err
		}
	}
	return nil
}

func transact(ctx context.Context, r recorded, k *kgo.Client, name string, commit bool) error {
	if err := k.BeginTransaction(); err != nil {
		return err
	}
	op := history.Transaction{Name: name}
	var records []*kgo.Record
	for id := range int32(transfersPartitions) {
		write := history.Write{Partition: history.Partition{Topic: transfersTopic, ID: id},
			Value: fmt.Sprint(name, "/", id)}
		op.Writes = append(op.Writes, write)
		records = append(records, &kgo.Record{Topic: transfersTopic, Partition: id, Value: []byte(write.Value)})
	}
	err := k.ProduceSync(ctx, records...).FirstErr()
	start := r.rec.Now()
	if err == nil {
		op.Commit = commit
		err = k.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	}
	if op.Span = r.rec.Since(start); err != nil {
		op.Outcome = history.Unknown
	} else if commit {
		r.sent.Add(1)
	}
	r.rec.Transaction(op)
	return err
}
