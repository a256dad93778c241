package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// byKafka is what the rows about Kafka's own features need of a system.
type byKafka interface {
	client(opts ...kgo.Opt) (*kgo.Client, error)
	createWith(ctx context.Context, topic string, shards, replicas int) error
	set(ctx context.Context, topic string, settings map[string]string) error
}

// set alters settings of a topic.
func (k *kafkaClient) set(ctx context.Context, topic string, settings map[string]string) error {
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, topic
	for key, value := range settings {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value = key, kmsg.StringPtr(value)
		r.Configs = append(r.Configs, c)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, r)
	resp, err := req.RequestWith(ctx, k.one)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

// transactions commits transactions of 100 and of 10,000 records of 1 KiB, one after the other.
func (r *run) transactions(ctx context.Context) error {
	for _, records := range []int{100, 10_000} {
		if err := r.transactionsOf(ctx, records); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) transactionsOf(ctx context.Context, records int) error {
	sys := r.sys.(byKafka)
	topic := fmt.Sprint("transactions-", records)
	if err := sys.createWith(ctx, topic, many, servers); err != nil {
		return err
	}
	// Kafka refuses records for a moment after a commit. By its defaults franz-go would then pause for seconds.
	const retryAfter = 10 * time.Millisecond
	c, err := sys.client(kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic), kgo.MetadataMinAge(retryAfter),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryAfter }))
	if err != nil {
		return err
	}
	defer c.Close()
	vs := values(kib)
	// commit makes one transaction, and returns how long its end took after all records were stored.
	commit := func() (time.Duration, error) {
		if err := c.BeginTransaction(); err != nil {
			return 0, err
		}
		var failed error
		for i := range records {
			c.Produce(
				ctx,
				&kgo.Record{Value: vs[i%len(vs)]},
				func(_ *kgo.Record, err error) { failed = errors.Join(failed, err) },
			)
		}
		if err := errors.Join(c.Flush(ctx), failed); err != nil {
			return 0, err
		}
		start := time.Now()
		err := c.EndTransaction(ctx, kgo.TryCommit)
		return time.Since(start), err
	}
	for began := time.Now(); time.Since(began) < r.cfg.load; { // a JVM compiles what it runs
		if _, err := commit(); err != nil {
			return err
		}
	}
	var commits []time.Duration
	start := time.Now()
	for time.Since(start) < r.cfg.load {
		took, err := commit()
		if err != nil {
			return err
		}
		commits = append(commits, took)
	}
	label := fmt.Sprintf("transactions of %d records, 1 KiB, %s", records, shardsText(many))
	r.throughput(label, len(commits)*records, kib, time.Since(start))
	r.percentiles(label+": commit", commits)
	return nil
}

// The table of the row about compaction: each key is overwritten every 20 seconds on average.
const (
	tableKeys  = 1_000_000
	tableBytes = kib
	tableLooks = 6      // at the topic's size
	tableRate  = 50_000 // records per second
	// tableSegment is the default of Flotilla. With that of Kafka, 1 GiB, nothing would be compacted for minutes.
	tableSegment = 128 << 20
)

// compaction overwrites a million keys at 50 MB/s, first in a topic that keeps everything, then in one that is
// compacted meanwhile. Compaction keeps up if the size of that one levels off, which takes some minutes (-table).
func (r *run) compaction(ctx context.Context) error {
	sys := r.sys.(byKafka)
	for _, policy := range []string{"delete", "compact"} {
		topic := "table-" + policy
		if err := sys.createWith(ctx, topic, many, r.cfg.tableReplicas); err != nil {
			return err
		}
		settings := map[string]string{"cleanup.policy": policy, "segment.bytes": fmt.Sprint(r.cfg.tableSegment)}
		if err := sys.set(ctx, topic, settings); err != nil {
			return err
		}
		if err := errors.Join(r.overwrite(ctx, sys, topic, policy), r.deleteTopics(ctx)); err != nil {
			return err
		}
		flushDisk()
	}
	return nil
}

func (r *run) overwrite(ctx context.Context, sys byKafka, topic, policy string) error {
	c, err := sys.client(kgo.DefaultProduceTopic(topic), kgo.MaxBufferedRecords(4*tableRate))
	if err != nil {
		return err
	}
	defer c.Close()
	stored := make([]float64, tableLooks) // bytes
	if policy == "delete" {
		stored = stored[:tableLooks/3] // it only grows
	}
	every := r.cfg.table.Seconds() / tableLooks
	between := int(every * tableRate) // records
	total := between * len(stored)
	took, errs := make([]time.Duration, total), make([]error, total)
	rng, value := rand.New(rand.NewPCG(1, 2)), values(tableBytes)[0]
	var sizes errgroup.Group
	start := time.Now()
	err = schedule(tableRate, total, func(i int, due time.Time) error {
		c.Produce(ctx, &kgo.Record{Key: fmt.Append(nil, rng.IntN(tableKeys)), Value: value}, func(_ *kgo.Record, err error) {
			took[i], errs[i] = time.Since(due), err
		})
		if (i+1)%between == 0 {
			sizes.Go(func() (err error) {
				stored[i/between], err = storedBytes(ctx, c, topic)
				return err
			})
		}
		return ctx.Err()
	})
	if err = errors.Join(err, c.Flush(ctx), sizes.Wait()); err == nil {
		err = cmp.Or(errs...)
	}
	if err != nil {
		return err
	}
	label := "overwriting 1 million keys at 50 MB/s, cleanup.policy=" + policy
	r.throughput(label, total, tableBytes, time.Since(start))
	r.percentiles(label, took[total/10:])
	// One pause of the disk can decide p99, with compaction or without. The median over steps of time is not moved by it.
	var steps []time.Duration
	for step := range slices.Chunk(took[total/3:], 5*tableRate) {
		steps = append(steps, quantile(step, 0.99))
	}
	r.report.add(r.name, label+", p99 of the median 5 s", "ms", fewer, quantile(steps, 0.5).Seconds()*1000)
	for i, bytes := range stored {
		after := every * float64(i+1)
		r.report.add(r.name, fmt.Sprintf("%s: on each server after %.0f s", label, after), "MB", fewer, bytes/1e6)
	}
	return nil
}

// storedBytes is what a topic takes on a server, on average.
func storedBytes(ctx context.Context, c *kgo.Client, topic string) (float64, error) {
	resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, c)
	if err != nil {
		return 0, fmt.Errorf("the size of %s: %w", topic, err)
	}
	var sum int64
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if t.Topic == topic {
					sum += p.Size
				}
			}
		}
	}
	return float64(sum) / servers, nil
}
