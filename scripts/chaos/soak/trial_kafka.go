package main

// Each reader of a partitioned log has a group ID of its own, and commits automatically.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

var (
	goDriver         = logDriver("go", nil, (*flow).writeGo, (*flow).readGo)
	franzDriver      = logDriver("franz-go", nil, (*flow).writeFranz, (*flow).readFranz)
	javaDriver       = programDriver("java", javaCommand("Readers.java"), "java", installedClient("java-driver/lib"))
	librdkafkaDriver = programDriver("librdkafka", pythonCommand("readers.py"), installedClient("python/bin/python"))
)

func logDriver(name string, needs func() error, write func(*flow, int, func(sender) error) error,
	read func(*flow) error,
) driver {
	create := func(ctx context.Context, f *flow) error { return f.createTopic(ctx, f.name, logPartitions, nil) }
	return driver{name: name, needs: needs, kafkaLog: true, backlogMax: deliveriesMax, create: create, write: write,
		read: read}
}

func programDriver(name string, command kafkaCommand, files ...string) driver {
	return logDriver(name, needFiles(files...), (*flow).writeFranz, func(f *flow) error {
		argv, err := command(f.workload)
		if err != nil {
			return err
		}
		if f.smallPrefetch {
			argv = append(argv, fmt.Sprint("max.partition.fetch.bytes=", smallFetchBytes))
		}
		if f.shape == &logWithAborts {
			argv = append(argv, "isolation.level=read_committed")
		}
		return f.deployProgram(argv)
	})
}

// lostConnections counts what franz-go handles without telling the application.
type lostConnections struct{ w *workload }

func (l lostConnections) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
		l.w.note(fmt.Errorf("%w: %w", errDisconnected, err))
	}
}

func (f *flow) writeFranz(_ int, use func(sender) error) error {
	codec := kgo.NoCompression()
	if f.compressed {
		codec = kgo.ZstdCompression()
	}
	opts := []kgo.Opt{kgo.WithHooks(lostConnections{f.workload}), kgo.ProducerBatchCompression(codec)}
	if f.size > 1e6 {
		opts = append(opts, kgo.ProducerBatchMaxBytes(largeBatchBytes))
	}
	k, err := f.dialKafkaWithDefaults(appUser, opts...)
	if err != nil {
		return err
	}
	defer k.Close()
	defer context.AfterFunc(f.ctx, k.Close)() // a record in flight outlasts its context
	return use(func(messages []outgoing) error {
		var records []*kgo.Record
		acknowledge := map[*kgo.Record]func(){}
		for _, m := range messages {
			r := &kgo.Record{Topic: f.name, Key: []byte(m.key), Value: m.body}
			records, acknowledge[r] = append(records, r), m.acknowledged
		}
		results := k.ProduceSync(f.ctx, records...)
		for _, result := range results {
			if result.Err == nil {
				acknowledge[result.Record]()
			}
		}
		return results.FirstErr()
	})
}

func (f *flow) readFranz() error {
	opts := []kgo.Opt{kgo.WithHooks(lostConnections{f.workload}), kgo.ConsumeTopics(f.name)}
	if f.smallPrefetch {
		opts = append(opts, kgo.FetchMaxPartitionBytes(smallFetchBytes))
	}
	if f.shape == &logWithAborts {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	return f.deployReaders(func(reader int) (func(), error) {
		k, err := f.dialKafkaWithDefaults(appUser, append(opts, kgo.ConsumerGroup(f.readerName(reader)))...)
		if err != nil {
			return nil, err
		}
		step := func(running context.Context) error {
			records := f.poll(running, k)
			for _, r := range records {
				f.deliver(reader, r.Value, recordID(r))
			}
			if len(records) > 0 {
				f.work(reader)
			}
			return nil
		}
		return f.instance(0, step, func() {
			f.note(k.CommitUncommittedOffsets(f.ctx))
			k.Close()
		}), nil
	})
}

func (f *flow) writeGo(_ int, use func(sender) error) error {
	c, err := f.dialGo(appUser, f.procs.Addrs()[:replicas]...)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	codec := record.None
	if f.compressed {
		codec = record.Zstd
	}
	opts := []client.ProducerOption{client.WithCompression(codec)}
	if f.size > 1e6 {
		opts = append(opts, client.WithMaxRecordBytes(largeBatchBytes))
	}
	producer, err := c.NewProducer(opts...)
	if err != nil {
		return err
	}
	defer func() { _ = producer.Close(f.ctx) }()
	return use(func(messages []outgoing) error {
		results := make(chan error, len(messages))
		for _, m := range messages {
			r := &client.Record{Topic: f.name, Key: []byte(m.key), Value: m.body}
			producer.ProduceAsync(f.ctx, r, func(_ *client.Record, err error) {
				if err == nil {
					m.acknowledged()
				}
				results <- err
			})
		}
		return firstErrorOf(results, len(messages))
	})
}

// firstErrorOf receives so many results.
func firstErrorOf(results <-chan error, count int) (first error) {
	for range count {
		if err := <-results; first == nil {
			first = err
		}
	}
	return first
}

func (f *flow) readGo() error {
	var opts []client.GroupOption
	if f.smallPrefetch {
		opts = append(opts, client.WithPrefetchBytes(logPartitions*smallFetchBytes),
			client.WithPartitionBytes(smallFetchBytes))
	}
	if f.shape == &logWithAborts {
		opts = append(opts, client.WithReadCommitted())
	}
	return f.deployReaders(func(reader int) (func(), error) {
		c, err := f.dialGo(appUser, f.procs.Addrs()[:replicas]...)
		if err != nil {
			return nil, err
		}
		f.cleanup(func() { _ = c.Close() })
		member, err := c.NewGroupConsumer(f.readerName(reader), []string{f.name}, opts...)
		if err != nil {
			return nil, err
		}
		step := func(running context.Context) error {
			records, err := member.Poll(running)
			for _, r := range records {
				f.deliver(reader, r.Value, fmt.Sprint(r.Partition, "@", r.Offset))
			}
			if len(records) > 0 {
				f.work(reader)
			}
			if running.Err() != nil {
				return nil
			}
			return err
		}
		return f.instance(0, step, func() { f.note(errors.Join(member.Commit(f.ctx), member.Close(f.ctx))) }), nil
	})
}
