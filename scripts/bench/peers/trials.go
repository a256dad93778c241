package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

func produceTrial(bytes, shards int) trial {
	label := produceLabel(bytes, shards)
	return trial{name: label, earlier: true,
		measure: func(r *run, ctx context.Context) error { return r.produce(ctx, bytes, shards) },
		floor:   func(r *run, _ context.Context) error { return r.produceFloor(bytes, label, label+byProducerTool) }}
}

// toolTrial gets its floor from the produceTrial with the same arguments.
func toolTrial(bytes, shards int) trial {
	return trial{name: produceLabel(bytes, shards) + byProducerTool, calibrated: true,
		measure: func(r *run, ctx context.Context) error { return r.produceByTool(ctx, bytes, shards) }}
}

func consumeTrial(shards int, certs *certificates) trial {
	label := consumeLabel(shards)
	return trial{name: "consume, " + shardsText(shards), extra: time.Minute, earlier: true,
		measure: func(r *run, ctx context.Context) error { return r.consumeByTool(ctx, shards) },
		floor:   func(r *run, ctx context.Context) error { return r.fetchFloor(ctx, label, shards, certs) }}
}

func singleTrial() trial {
	return trial{name: singleLabel, measure: longer(2, (*run).oneAtATime), floor: (*run).singleFloor, earlier: true}
}

func trickleTrial() trial {
	return trial{name: "trickle", measure: longer(4, (*run).trickle),
		floor: longer(2, func(r *run, _ context.Context) error { return r.scheduledFloor(trickleLabel(), trickleRate) })}
}

func (c *config) compactionTrial() trial {
	return trial{name: "compaction", measure: (*run).compaction, extra: 2 * c.table}
}

func queueTrials() []trial {
	return []trial{
		{name: "queue in batches", measure: byGoClient((*run).queueBesideTopic), earlier: true},
		{name: "send to receive", measure: byGoClient((*run).queueLatency), earlier: true,
			floor: func(r *run, _ context.Context) error { return r.scheduledFloor(jobLabel(100), e2eRate) }},
	}
}

// longer multiplies the load time of a step.
func longer(times int, s step) step {
	return func(r *run, ctx context.Context) error {
		defer func(load time.Duration) { r.cfg.load = load }(r.cfg.load)
		r.cfg.load *= time.Duration(times)
		return s(r, ctx)
	}
}

// byGoClient runs a step with Flotilla's own client in place of Kafka's.
func byGoClient(s step) step {
	return func(r *run, ctx context.Context) error {
		f := &flotilla{brokers: r.sys.(*flotillaByKafka).brokers}
		err := f.connect()
		if err == nil {
			own := r.cfg.newRun(r.name, f, r.report)
			own.log, own.queues = f, flotillaQueues{f}
			err = s(own, ctx)
		}
		return errors.Join(err, f.disconnect())
	}
}

func (r *run) queueLatency(ctx context.Context) error {
	r.sys = r.queues
	return r.jobLatency(ctx, 100)
}

const (
	queueLabel      = "one queue, 100 B sent, received and acknowledged in batches"
	plainTopicLabel = "one partition, 100 B produced and consumed"
	// batchWorkers is how many workers receive from the queue, each up to jobsUnderWay messages at a time.
	batchWorkers = 4
	// batchBacklog is how far the sender may be ahead of the receivers, in messages.
	batchBacklog = 100_000
)

// queueBesideTopic measures a queue, then a plain topic under the same load, and reports their ratio.
func (r *run) queueBesideTopic(ctx context.Context) error {
	if err := r.queueInBatches(ctx); err != nil {
		return err
	}
	flushDisk()
	if err := r.topicInBatches(ctx); err != nil {
		return err
	}
	r.report.add(r.name, "one queue in batches, as a share of produce plus consume", "ratio", more,
		r.report.latest(r.name, queueLabel)/r.report.latest(r.name, plainTopicLabel))
	return nil
}

func (r *run) queueInBatches(ctx context.Context) error {
	queue := r.newName()
	if err := r.queues.create(ctx, queue, 1); err != nil {
		return err
	}
	return r.inBatches(ctx, queueLabel, shardName(queue, 0), func(ctx context.Context, received *atomic.Int64) error {
		return r.queues.work(ctx, queue, 1, batchWorkers, jobsUnderWay, func([]byte) { received.Add(1) })
	})
}

func (r *run) topicInBatches(ctx context.Context) error {
	topic, err := r.readyTopic(ctx, 1)
	if err != nil {
		return err
	}
	return r.inBatches(ctx, plainTopicLabel, topic, func(ctx context.Context, received *atomic.Int64) error {
		err := r.log.consume(ctx, topic, 1, func() {}, func([]byte) bool { received.Add(1); return true })
		if ctx.Err() != nil {
			return nil
		}
		return err
	})
}

// inBatches sends messages of 100 bytes while receive counts them. The time ends when receive has returned, so it
// includes the last acknowledgement.
func (r *run) inBatches(
	ctx context.Context, label, topic string, receive func(context.Context, *atomic.Int64) error,
) error {
	before, err := usageOf(r.sys.pids())
	if err != nil {
		return err
	}
	p, err := r.log.producer(ctx, topic, 1)
	if err != nil {
		return err
	}
	var received atomic.Int64
	ctx, stop := context.WithCancel(ctx)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return receive(ctx, &received) })
	await := func(n int) (err error) {
		for err == nil && int(received.Load()) < n {
			err = sleep(ctx, time.Millisecond)
		}
		return err
	}
	start, sent := time.Now(), 0
	for vs := values(100); err == nil && time.Since(start) < r.cfg.load; sent++ {
		if err = p.send(ctx, vs[sent%len(vs)]); err == nil && sent%1000 == 0 {
			err = await(sent - batchBacklog)
		}
	}
	if err = errors.Join(err, p.finish(ctx)); err == nil {
		err = await(sent)
	}
	stop()
	err = errors.Join(err, group.Wait())
	took := time.Since(start)
	after, usageErr := usageOf(r.sys.pids())
	if err = errors.Join(err, usageErr); err != nil {
		return err
	}
	r.report.add(r.name, label, "messages/s", more, float64(sent)/took.Seconds())
	r.report.add(r.name, label+": CPU of servers", "µs/message", fewer, after.minus(before).cpu*1e6/float64(sent))
	return nil
}
