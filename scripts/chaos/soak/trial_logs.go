package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

// Fillers are messages that the log may lose, so readers ignore them. They fill about one fetch of each partition.
const (
	fillerLabel                                  = "-"
	fillersPerPartition, fillerBytes, fillerKeys = 100, 10_000, 100
)

const historyParts, segmentBytesMin = 4, 256 << 10

// logShape is what has happened to a log before its readers start. Each function may be nil.
type logShape struct {
	settings map[string]string
	// shortSegments seals most of the log.
	shortSegments bool
	// before runs before the history is written, between before each part of it, and after when it is complete.
	before, between, after func(*flow) error
}

var (
	trimmedLog    = logShape{before: (*flow).trim}
	logWithAborts = logShape{between: (*flow).abortTransaction}
	compactedLog  = logShape{
		settings:      map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"},
		shortSegments: true, before: (*flow).writeFillers, between: (*flow).writeFewFillers,
		after: (*flow).awaitCompaction,
	}
	tieredLog = logShape{
		settings:      map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "0"},
		shortSegments: true, before: (*flow).writeFillers, after: (*flow).awaitTiering,
	}
)

// prepare creates the topic or queue, and writes its history.
func (f *flow) prepare() error {
	var shape logShape
	if f.shape != nil {
		shape = *f.shape
	}
	if err := f.create(shape); err != nil {
		return err
	}
	writePart := func(part int) func(*flow) error {
		return func(*flow) error { return f.store((f.history()+part)/historyParts, f.size, f.nextMessage) }
	}
	steps := []func(*flow) error{shape.before}
	for part := range historyParts {
		steps = append(steps, shape.between, writePart(part))
	}
	for _, step := range append(steps, shape.after) {
		if step == nil {
			continue
		}
		if err := step(f); err != nil {
			return err
		}
	}
	return nil
}

func (f *flow) create(shape logShape) error {
	settings := map[string]string{}
	maps.Copy(settings, shape.settings)
	segmentBytes := max(f.history()*f.size/100, segmentBytesMin)
	if f.size > 1e6 {
		settings["max.message.bytes"] = fmt.Sprint(largeBatchBytes)
		segmentBytes = segmentBytesMin // a partition may get none of the few messages, so its fillers must seal a segment
	}
	if shape.shortSegments {
		settings["segment.bytes"] = fmt.Sprint(segmentBytes)
	}
	err := eventually(f.ctx, func(ctx context.Context) error { return f.driver.create(ctx, f) })
	if err == nil && len(settings) > 0 {
		err = eventually(f.ctx, func(ctx context.Context) error {
			_, err := f.admin.AlterTopic(ctx, f.name, settings, nil)
			return err
		})
	}
	if err != nil {
		return err
	}
	return f.placeLeaders(f.ctx, f.name, f.driver.partitions())
}

// store is write at full speed. It fails if so many sends fail that the log is not what the trial describes.
func (f *flow) store(count, size int, next func(int) outgoing) error {
	stored := make(chan struct{}, count)
	f.write(count, size, 0, func(n int) outgoing {
		m := next(n)
		return outgoing{m.key, m.body, func() {
			m.acknowledged()
			stored <- struct{}{}
		}}
	})
	if 2*len(stored) < count {
		return fmt.Errorf("%d of %d messages were stored", len(stored), count)
	}
	return nil
}

func filler(n int) outgoing {
	return outgoing{fmt.Sprint("filler-", n%fillerKeys), padded(fillerLabel, n, fillerBytes), func() {}}
}

func (f *flow) writeFillers() error {
	return f.store(fillersPerPartition*int(f.driver.partitions()), fillerBytes, filler)
}

func (f *flow) writeFewFillers() error { return f.store(fillerKeys, fillerBytes, filler) }

// trim moves the start of each partition to any offset in the first half of its fillers, and so usually into a batch.
func (f *flow) trim() error {
	if err := f.writeFillers(); err != nil {
		return err
	}
	rng := rand.New(rand.NewPCG(f.seed, 2))
	for p := range f.driver.partitions() {
		part := rng.Float64() / 2
		err := eventually(f.ctx, func(ctx context.Context) error {
			end, err := f.offset(ctx, f.name, p, client.Latest())
			if err != nil {
				return err
			}
			start := 1 + int64(part*float64(end))
			_, err = f.admin.DeleteRecords(ctx, client.TopicPartition{Topic: f.name, Partition: p}, start)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// abortTransaction writes records that the ledger does not have, so that their delivery is a violation.
func (f *flow) abortTransaction() error {
	k, err := f.dialKafkaWithDefaults(appUser, kgo.TransactionalID(f.name), kgo.DefaultProduceTopic(f.name))
	if err != nil {
		return err
	}
	defer k.Close()
	if err := k.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for n := range fillerKeys {
		records = append(records, kgo.KeySliceRecord(fmt.Append(nil, n), padded("aborted", n, fillerBytes)))
	}
	ctx, cancel := context.WithTimeout(f.ctx, patience)
	defer cancel()
	return errors.Join(k.ProduceSync(ctx, records...).FirstErr(), k.EndTransaction(ctx, kgo.TryAbort))
}

// awaitCompaction waits until each partition has lost its first record, which is a filler whose key came again.
func (f *flow) awaitCompaction() error {
	return inParallel(logPartitions, logPartitions, func(partition int) error {
		return eventually(f.ctx, func(ctx context.Context) error {
			k, err := f.workload.client.NewConsumer(client.WithPartitionBytes(1))
			if err != nil {
				return err
			}
			defer func() { _ = k.Close() }()
			err = k.Assign(client.Assignment{Topic: f.name, Partition: int32(partition)})
			if err != nil {
				return err
			}
			records, err := k.Poll(ctx)
			if err == nil && (len(records) == 0 || records[0].Offset == 0) {
				return fmt.Errorf("partition %d is not compacted", partition)
			}
			return err
		})
	})
}

// awaitTiering waits until the sealed segments are uploaded, and the disks have lost some of them.
func (f *flow) awaitTiering() error {
	return eventually(f.ctx, func(ctx context.Context) error {
		storage, err := f.admin.DescribeTopicStorage(ctx, f.name)
		var total client.TierSizes
		for _, p := range storage.Partitions {
			total.LocalBytes += p.LocalBytes
			total.RemoteBytes += p.RemoteBytes
			total.BacklogBytes += p.BacklogBytes
		}
		if err == nil && total.RemoteBytes <= total.LocalBytes && (total.RemoteBytes == 0 || total.BacklogBytes > 0) {
			return fmt.Errorf("the log is not tiered: %+v", total)
		}
		return err
	})
}
