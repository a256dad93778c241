package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
)

// The keyed load is the usual one of the OpenMessaging Benchmark. java/KeyedLoad.java runs it.

const (
	keyedShards  = 100
	keyedClients = 4    // producers, and as many consumers
	keyedRate    = 5000 // records per second
	// keyedBatchBytes is the batch.size of the OpenMessaging Benchmark, and defaultBatchBytes that of the client.
	keyedBatchBytes, defaultBatchBytes = 128 * kib, 16 * kib
	// clientDefaults, in the place of a batch.size, leaves all settings of producers and consumers at their defaults.
	clientDefaults = 0
	// keyedTimes is how many times the load time a timed part lasts. An untimed load time precedes it.
	keyedTimes = 4
	// keyedSettle is how long servers get to remove the replicas of the keyed load before the next row starts.
	keyedSettle = time.Second

	keyedRateLabel    = "keyed load at 5,000 records/s"
	keyedFullLabel    = "keyed load at full speed"
	keyedDefaultLabel = keyedFullLabel + " with batches of 16 KiB"
	backlogLabel      = "backlog drained under the keyed load"
)

func keyedTrial() trial {
	return trial{name: "keyed", measure: (*run).keyed, floor: (*run).keyedFloor, extra: 2 * time.Minute, earlier: true}
}

func backlogTrial() trial {
	return trial{name: "backlog", measure: (*run).drainBacklog, floor: (*run).backlogFloor, extra: time.Minute,
		earlier: true, once: true}
}

// keyedResult is what happened in the timed part of a keyed load.
type keyedResult struct {
	Seconds                         float64
	Acknowledged, Consumed, Commits float64
	Sent                            float64 // also before and after the timed part
	RecordsPerBatch                 float64
	Publish, EndToEnd, Commit       latencies

	serverCPU, clientCPU float64 // seconds
	unwritten            float64 // bytes by which the dirty page cache has grown
}

// latencies are in milliseconds.
type latencies struct {
	P50, P99, P999, Max float64
	MaxBySecond         []int // by the second of the timed part in which a record was due
}

// keyedOutput collects a result from the lines that KeyedLoad prints.
type keyedOutput struct {
	cpu       func() (servers, client float64, err error)
	unwritten func() (bytes float64, err error) // may be nil
	began     func()                            // is called when the timed part begins; may be nil
	ended     func()                            // is called when every record has arrived; may be nil
	result    keyedResult
	verified  bool // every record has arrived
	err       error
}

func (o *keyedOutput) read(line string) {
	word, rest, _ := strings.Cut(line, " ")
	var err error
	switch word {
	case "BEGIN", "FINISH": // the second reading leaves the difference
		var servers, client float64
		servers, client, err = o.cpu()
		o.result.serverCPU = servers - o.result.serverCPU
		o.result.clientCPU = client - o.result.clientCPU
		err = errors.Join(err, o.readUnwritten())
	case "RESULT":
		err = json.Unmarshal([]byte(rest), &o.result)
		o.verified = true
	case "FAILED":
		err = errors.New(rest)
	}
	if word == "BEGIN" && o.began != nil {
		o.began()
	}
	if word == "RESULT" && o.ended != nil {
		o.ended()
	}
	o.err = errors.Join(o.err, err)
}

func (o *keyedOutput) readUnwritten() error {
	if o.unwritten == nil {
		return nil
	}
	bytes, err := o.unwritten()
	o.result.unwritten = bytes - o.result.unwritten
	return err
}

func (o *keyedOutput) outcome() (keyedResult, error) {
	switch {
	case o.err != nil:
		return keyedResult{}, o.err
	case !o.verified:
		return keyedResult{}, errors.New("the keyed load printed no result")
	case o.result.Acknowledged == 0 || o.result.Consumed == 0:
		return keyedResult{}, errors.New("no record was acknowledged and consumed in the timed part")
	}
	return o.result, nil
}

// runKeyed runs KeyedLoad, whose comment explains rate and timed.
func (r *run) runKeyed(ctx context.Context, topic string, rate, batchBytes int, timed string) (keyedResult, error) {
	return r.followKeyed(ctx, r.newKeyedOutput(), topic, rate, batchBytes, timed)
}

func (r *run) newKeyedOutput() *keyedOutput {
	return &keyedOutput{unwritten: unwrittenBytes, cpu: func() (float64, float64, error) {
		servers, serversErr := usageOf(r.sys.pids())
		client, clientErr := usageOf(r.cfg.tools.pids())
		return servers.cpu, client.cpu, errors.Join(serversErr, clientErr)
	}}
}

func (r *run) followKeyed(
	ctx context.Context, out *keyedOutput, topic string, rate, batchBytes int, timed string,
) (keyedResult, error) {
	return r.followLoad(ctx, out, keyedLoad{topic: topic, rate: rate, leadIn: r.cfg.load, timed: timed,
		batchBytes: batchBytes, clients: keyedClients})
}

// keyedLoad has the arguments of KeyedLoad, whose comment explains them.
type keyedLoad struct {
	topic, timed                          string
	leadIn                                time.Duration
	rate, batchBytes, clients, recordsMax int
}

func (r *run) followLoad(ctx context.Context, out *keyedOutput, l keyedLoad) (keyedResult, error) {
	flushDisk()
	_, err := r.cfg.tools.follow(ctx, out.read, "KeyedLoad", r.sys.(kafkaSystem).bootstrapServers(), l.topic,
		fmt.Sprint(l.rate), fmt.Sprint(l.leadIn.Milliseconds()), l.timed, fmt.Sprint(l.batchBytes),
		fmt.Sprint(l.clients), fmt.Sprint(l.recordsMax))
	if err != nil {
		return keyedResult{}, err
	}
	return out.outcome()
}

// withKeyedTopic gives f a new topic, and deletes it.
func (r *run) withKeyedTopic(ctx context.Context, f func(topic string) error) error {
	topic, err := r.readyTopic(ctx, keyedShards)
	if err != nil {
		return err
	}
	return errors.Join(f(topic), r.deleteTopics(ctx), sleep(ctx, keyedSettle))
}

// keyed measures at the fixed rate and then at full speed. The loads share a topic, which takes seconds to create.
func (r *run) keyed(ctx context.Context) error {
	timed := fmt.Sprint(keyedTimes * r.cfg.load.Milliseconds())
	return r.withKeyedTopic(ctx, func(topic string) error {
		return errors.Join(r.keyedAtRate(ctx, topic, timed),
			r.keyedAtFullSpeed(ctx, keyedFullLabel, topic, keyedBatchBytes, timed),
			r.keyedAtFullSpeed(ctx, keyedDefaultLabel, topic, defaultBatchBytes, timed))
	})
}

func (r *run) keyedAtRate(ctx context.Context, topic, timed string) error {
	const label = keyedRateLabel
	k, err := r.runKeyed(ctx, topic, keyedRate, keyedBatchBytes, timed)
	if err != nil {
		return fmt.Errorf("%s: %w", label, err)
	}
	r.report.add(r.name, label+", publish, p50", "ms", fewer, k.Publish.P50)
	r.report.add(r.name, label+", publish, p99", "ms", fewer, k.Publish.P99)
	r.report.add(r.name, label+", end to end, p50", "ms", fewer, k.EndToEnd.P50)
	r.report.add(r.name, label+", end to end, p99", "ms", fewer, k.EndToEnd.P99)
	r.report.add(r.name, label+": achieved", "records/s", more, k.records()/k.Seconds)
	r.report.add(r.name, label+": CPU of servers", "cores", fewer, k.serverCPU/k.Seconds)
	r.report.add(r.name, label+": CPU of the client", "cores", fewer, k.clientCPU/k.Seconds)
	r.reportBatches(label, k)
	return nil
}

func (r *run) keyedAtFullSpeed(ctx context.Context, label, topic string, batchBytes int, timed string) error {
	k, err := r.runKeyed(ctx, topic, 0, batchBytes, timed)
	if err != nil {
		return fmt.Errorf("%s: %w", label, err)
	}
	r.reportFullSpeed(label, k)
	return nil
}

func (r *run) reportFullSpeed(label string, k keyedResult) {
	r.report.add(r.name, label, "records/s", more, k.records()/k.Seconds)
	r.report.add(r.name, label+": CPU of servers", "µs/record", fewer, k.serverCPU*1e6/k.records())
	r.report.add(r.name, label+": CPU of the client", "µs/record", fewer, k.clientCPU*1e6/k.records())
	r.report.add(r.name, label+": left unwritten in the page cache", "% of the bytes", fewer,
		100*max(k.unwritten, 0)/(k.Acknowledged*kib*servers))
	r.reportBatches(label, k)
}

// records is how many records were both produced and consumed.
func (k keyedResult) records() float64 { return min(k.Acknowledged, k.Consumed) }

// reportBatches reports how the clients grouped their work. A slower server gets larger batches and fewer commits.
func (r *run) reportBatches(label string, k keyedResult) {
	r.report.add(r.name, label+": batch size", "records", neither, k.RecordsPerBatch)
	r.report.add(r.name, label+": offset commits", "commits/s", more, k.Commits/k.Seconds)
	r.report.add(r.name, label+": offset commit, p50", "ms", fewer, k.Commit.P50)
}

// drainBacklog has the consumers of the keyed load start cfg.stored bytes behind its producers.
func (r *run) drainBacklog(ctx context.Context) error {
	const label = backlogLabel
	return r.withKeyedTopic(ctx, func(topic string) error {
		if err := fillEvenly(ctx, r.sys.(byKafka), topic, keyedShards, r.cfg.stored/kib, storedBatch); err != nil {
			return err
		}
		k, err := r.runKeyed(ctx, topic, keyedRate, keyedBatchBytes, "backlog")
		if err != nil {
			return err
		}
		r.report.add(r.name, label, "records/s", more, k.Consumed/k.Seconds)
		r.report.add(r.name, label+", publish, p50", "ms", fewer, k.Publish.P50)
		r.report.add(r.name, label+", publish, p99", "ms", fewer, k.Publish.P99)
		r.report.add(r.name, label+": produced meanwhile", "records/s", more, k.Acknowledged/k.Seconds)
		r.report.add(r.name, label+": CPU of servers", "s/GB", fewer, k.serverCPU/(k.Consumed*kib/1e9))
		return nil
	})
}

// keyedFloor is a bareQuorum for the latencies, and the disk for full speed.
func (r *run) keyedFloor(context.Context) error {
	took, err := r.throughBareQuorum(keyedRate, kib)
	if err != nil {
		return err
	}
	r.percentiles(keyedRateLabel+", publish", took[len(took)/10:])
	r.percentiles(keyedRateLabel+", end to end", took[len(took)/10:])
	return r.produceFloor(kib, keyedFullLabel, keyedDefaultLabel)
}

// backlogFloor is the rate at which one consumer reads from a fileServer, with no producer beside it.
func (r *run) backlogFloor(ctx context.Context) error {
	return r.fetchFloor(ctx, backlogLabel, many, nil)
}

// wideTrial is the keyed load at full speed on 1,000 partitions.
func wideTrial() trial {
	const name, label = "fast-1000p", keyedDefaultLabel + ", 1,000 partitions"
	measure := func(r *run, ctx context.Context) error {
		topic, err := r.readyTopic(ctx, wideShards)
		if err != nil {
			return err
		}
		k, err := r.profiledLoad(ctx, name, r.newKeyedOutput(), keyedLoad{topic: topic, leadIn: keyedTimes * r.cfg.load,
			timed: millis(volumeTimes * r.cfg.load), batchBytes: defaultBatchBytes, clients: keyedClients})
		if err != nil {
			return err
		}
		r.reportFullSpeed(label, k)
		return errors.Join(r.deleteTopics(ctx), sleep(ctx, 5*keyedSettle))
	}
	return trial{name: name, measure: measure, extra: 2 * time.Minute, earlier: true, last: true,
		floor: func(r *run, _ context.Context) error { return r.produceFloor(kib, label) }}
}
