package main

// These rows convert Avro records to Iceberg tables, with the built-in catalog and a directory as the store.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	tablePartitions = 6
	// tableRate is the producer's rate in table-latency, in bytes per second.
	tableRate      = 12_500_000
	commitInterval = 5 * time.Second
)

// newEvents registers the schema of the events.
func (t *trial) newEvents(ctx context.Context, corpus []byte) (*events, error) {
	version, err := t.admin.RegisterSchema(ctx,
		client.SchemaSpec{Subject: "events", Schema: client.Schema{Text: schemaText()}})
	return &events{schemaID: version.ID, corpus: corpus, random: rand.New(rand.NewPCG(2, 0))}, err
}

// enableTable gives a topic a table, and polls that until done returns true or fails.
func (t *trial) enableTable(
	ctx context.Context, topic string, commits time.Duration, done func(client.Table) (bool, error),
) error {
	_, err := t.admin.AlterTopic(ctx, topic, map[string]string{"iceberg.mode": "schema",
		"iceberg.commit.ms": fmt.Sprint(commits.Milliseconds()), "iceberg.delete.with.topic": "true"}, nil)
	if err != nil {
		return err
	}
	return poll(ctx, 250*time.Millisecond, func() (bool, error) {
		table, err := t.describeTable(ctx, topic)
		if err != nil {
			return false, err
		}
		return done(table)
	})
}

// describeTable fails if the table has stopped or has error rows, which would make its figures meaningless.
func (t *trial) describeTable(ctx context.Context, topic string) (client.Table, error) {
	table, err := t.admin.DescribeTable(ctx, topic)
	if table.State == "stopped" || table.ErrorRows > 0 {
		return table, fmt.Errorf("the table has stopped or has error rows: %+v", table)
	}
	return table, err
}

// tableBacklog gives a table to a topic that already has its records. The broker restarts before that, so that the
// memory of producing does not count.
func (t *trial) tableBacklog(ctx context.Context) error {
	const topic = "backlog"
	e, err := t.newEvents(ctx, newCorpus())
	if err := errors.Join(err, t.create(ctx, topic, tablePartitions, nil)); err != nil {
		return err
	}
	count := t.scaled(t.mebibytes * mib / recordBytes)
	err = t.sendRecords(ctx, count, func(int) *client.Record { return &client.Record{Topic: topic, Value: e.next()} }, nil)
	if err != nil {
		return err
	}
	if err := t.cluster.Stop(0, time.Minute); err != nil {
		return err
	}
	if err := t.cluster.Start(ctx, 0); err != nil {
		return err
	}
	if _, err := t.admin.DescribeTopic(ctx, topic); err != nil { // the client connects again
		return err
	}
	return t.noteConversion(ctx, topic, int64(count))
}

// noteConversion counts all CPU time of the broker, which does nothing else meanwhile.
func (t *trial) noteConversion(ctx context.Context, topic string, count int64) error {
	var resident, heap []float64
	sample := func() error {
		m, metricsErr := t.cluster.Metrics(ctx, 0)
		used, err := t.used()
		resident, heap = append(resident, used.resident/1e6), append(heap, m["go_memstats_heap_inuse_bytes"]/1e6)
		return errors.Join(metricsErr, err)
	}
	if err := sample(); err != nil {
		return err
	}
	var last client.Table
	conversion, err := t.costOf(func() error {
		return t.enableTable(ctx, topic, time.Second, func(table client.Table) (bool, error) {
			last = table
			return table.Rows >= count, sample()
		})
	})
	if err != nil || last.Rows != count {
		return errors.Join(err, fmt.Errorf("the table has %d rows for %d records", last.Rows, count))
	}
	megabytes := float64(count) * recordBytes / 1e6
	t.note("Records, MB", megabytes)
	t.note("Their files, MB", float64(last.Bytes)/1e6)
	t.note("Conversion for each core of CPU time, MB/s", megabytes/conversion.cpu.Seconds())
	t.note("Conversion by the clock, MB/s", megabytes/conversion.took.Seconds())
	notePeaks := func(name string, samples []float64) {
		third := (len(samples) + 1) / 3
		t.note(name+" before the table, MB", samples[0])
		t.note(name+" at most in the first third, MB", slices.Max(samples[1:][:third]))
		t.note(name+" at most in the last third, MB", slices.Max(samples[len(samples)-third:]))
	}
	notePeaks("Resident memory", resident)
	notePeaks("Heap in use", heap)
	return nil
}

// tableLatency produces at a fixed rate to a topic with a table and to one without. Each round has a new cluster, and
// the rounds alternate which topic comes first.
func (t *trial) tableLatency(ctx context.Context) error {
	corpus := newCorpus()
	s := scenario{brokers: 3, configure: func(t *trial, config *procs.Config) error {
		config.Metrics = false // the published figures are from brokers without the console
		return t.withStore(config)
	}}
	for round := range cmp.Or(t.rounds, 3) {
		both := func(t *trial, ctx context.Context) error {
			e, err := t.newEvents(ctx, corpus)
			if err != nil {
				return err
			}
			p99 := map[bool]float64{}
			for _, withTable := range []bool{round%2 == 1, round%2 == 0} {
				p99[withTable], err = t.noteProduceLatency(ctx, e, withTable)
				if err != nil {
					return err
				}
			}
			t.note("Ratio of p99", p99[true]/p99[false])
			return nil
		}
		if err := t.onNewCluster(ctx, s, row{run: both}); err != nil {
			return err
		}
	}
	return nil
}

// noteProduceLatency returns the p99. It deletes its topic and table at the end, so that neither disturbs the next.
func (t *trial) noteProduceLatency(ctx context.Context, e *events, withTable bool) (float64, error) {
	topic, name := fmt.Sprint("table-", withTable), "Without a table"
	err := t.create(ctx, topic, tablePartitions, nil)
	if err == nil && withTable {
		name = "With a table"
		err = t.enableTable(ctx, topic, commitInterval, func(table client.Table) (bool, error) { return table.Exists, nil })
	}
	if err != nil {
		return 0, err
	}
	const warmUp = time.Second
	interval := time.Second * recordBytes / time.Duration(t.scaled(tableRate))
	latencies := make([]time.Duration, (warmUp+cmp.Or(t.period, 3*commitInterval))/interval+1)
	// A latency counts from the time at which its record was due, so a stall counts for all records that it delays.
	began := time.Now()
	lateness := func(i int) time.Duration { return time.Since(began) - time.Duration(i)*interval }
	err = t.sendRecords(ctx, len(latencies), func(i int) *client.Record {
		if early := -lateness(i); early > 0 {
			time.Sleep(max(early, time.Millisecond)) // shorter sleeps would cost the brokers CPU time
		}
		return &client.Record{Topic: topic, Value: e.next()}
	}, func(i int) { latencies[i] = lateness(i) })
	if err != nil {
		return 0, err
	}
	p99 := t.noteTimes(name, latencies[warmUp/interval:])
	if withTable {
		table, err := t.describeTable(ctx, topic)
		if err != nil {
			return 0, err
		}
		if table.Rows == 0 {
			return 0, fmt.Errorf("the table, which commits every %s, has no row yet: %+v", commitInterval, table)
		}
		t.note("Rows in the table when producing ends, %", 100*float64(table.Rows)/float64(len(latencies)))
	}
	return p99, errors.Join(t.admin.DeleteTopic(ctx, topic), measure.Pause(ctx, time.Second))
}
