package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/precise"
)

const (
	kib = 1 << 10
	// many is how many partitions or streams the rows with several have.
	many = 8
	// e2eRate is how many records per second the end-to-end row sends.
	e2eRate = 1000
	// trickleRate is how many records per second the row with many partitions sends, and trickleShards how many these are.
	trickleRate, trickleShards = 3000, 300
	// gapWatch is how long writes go on after a leader was killed.
	gapWatch = 12 * time.Second
	// storedForRestart is what is stored before all servers are killed.
	storedForRestart = 1 << 30
)

// run is one candidate's turn.
type run struct {
	cfg      *config
	name     string
	sys      system
	log      logSystem   // the same; nil: it is measured as queues
	queues   queueSystem // the same; nil: it is measured as a log
	report   *report
	stored   map[int]string     // the topics that consumers read, by number of shards
	rates    map[string]float64 // the latest records/s of ProducerPerformance, by label
	failures map[string]int     // by trial
}

func (c *config) newRun(name string, sys system, results *report) *run {
	return &run{cfg: c, name: name, sys: sys, report: results,
		stored: map[int]string{}, rates: map[string]float64{}, failures: map[string]int{}}
}

// row is a measurement. The rows of a candidate share one cluster, except those that are alone.
type row struct {
	name       string
	throughput bool // also for a candidate's fast producer
	tool       bool // only for systems that Kafka's clients and tools can use
	measure    func(ctx context.Context, r *run) error
	// long rows are left out of a quick run with Kafka's clients.
	long bool
	// alone says that the row has a cluster of its own, in which nothing was stored before.
	alone bool
	jobs  bool // about queues
	amqp  bool // only for systems that an AMQP client drives
}

// rows lists the rows in the order in which they are measured. "first" is not among them: it is measured while the
// cluster starts.
func rows() []row {
	return []row{
		{name: "produce-1k", throughput: true,
			measure: func(ctx context.Context, r *run) error { return r.produce(ctx, kib, 1) }},
		{name: "produce-1k-many", throughput: true,
			measure: func(ctx context.Context, r *run) error { return r.produce(ctx, kib, many) }},
		{name: "consume-1k", measure: func(ctx context.Context, r *run) error { return r.consume(ctx, 1) }},
		{name: "consume-1k-many", measure: func(ctx context.Context, r *run) error { return r.consume(ctx, many) }},
		{name: "produce-100", throughput: true,
			measure: func(ctx context.Context, r *run) error { return r.produce(ctx, 100, 1) }},
		{name: "produce-100-many", throughput: true,
			measure: func(ctx context.Context, r *run) error { return r.produce(ctx, 100, many) }},
		{name: "tools", tool: true, measure: func(ctx context.Context, r *run) error { return r.byTools(ctx) }},
		{name: "transactions", tool: true, long: true,
			measure: func(ctx context.Context, r *run) error { return r.transactions(ctx) }},
		{name: "compaction", tool: true, long: true,
			measure: func(ctx context.Context, r *run) error { return r.compaction(ctx) }},
		{name: "one-at-a-time", measure: func(ctx context.Context, r *run) error { return r.oneAtATime(ctx) }},
		{name: "end-to-end", measure: func(ctx context.Context, r *run) error { return r.endToEnd(ctx) }},
		{name: "trickle", measure: func(ctx context.Context, r *run) error { return r.trickle(ctx) }},
		{name: "failover", measure: func(ctx context.Context, r *run) error { return r.failover(ctx) }, long: true},
		{name: "restart", measure: func(ctx context.Context, r *run) error { return r.restart(ctx) }, alone: true},
		{name: "jobs-100", jobs: true, measure: func(ctx context.Context, r *run) error { return r.jobs(ctx, 100, 1) }},
		{name: "jobs-1k", jobs: true, measure: func(ctx context.Context, r *run) error { return r.jobs(ctx, kib, 1) }},
		{name: "jobs-100-many", jobs: true,
			measure: func(ctx context.Context, r *run) error { return r.jobs(ctx, 100, manyQueues) }},
		{name: "jobs-1k-many", jobs: true,
			measure: func(ctx context.Context, r *run) error { return r.jobs(ctx, kib, manyQueues) }},
		{name: "jobs-latency", jobs: true,
			measure: func(ctx context.Context, r *run) error { return r.jobLatency(ctx, 100) }},
		{name: "jobs-latency-1k", jobs: true,
			measure: func(ctx context.Context, r *run) error { return r.jobLatency(ctx, kib) }},
		{name: "competing", jobs: true,
			measure: func(ctx context.Context, r *run) error { return r.competing(ctx, 100) }},
		{name: "competing-1k", jobs: true,
			measure: func(ctx context.Context, r *run) error { return r.competing(ctx, kib) }},
		{name: "waiting", jobs: true, alone: true,
			measure: func(ctx context.Context, r *run) error { return r.waiting(ctx) }},
		{name: "scheduled", jobs: true, alone: true,
			measure: func(ctx context.Context, r *run) error { return r.scheduled(ctx) }},
		{name: "confirms", jobs: true, measure: func(ctx context.Context, r *run) error { return r.confirms(ctx, 1) }},
		{name: "confirms-many", jobs: true,
			measure: func(ctx context.Context, r *run) error { return r.confirms(ctx, manyQueues) }},
		{name: "exclusive", jobs: true, amqp: true,
			measure: func(ctx context.Context, r *run) error { return r.exclusive(ctx) }},
		{name: "connections", jobs: true, amqp: true, alone: true,
			measure: func(ctx context.Context, r *run) error { return r.idleConnections(ctx) }},
		{name: "standstill", jobs: true, measure: func(ctx context.Context, r *run) error { return r.standstill(ctx) }},
	}
}

const singleLabel = "one at a time, 100 B"

func produceLabel(bytes, shards int) string {
	return fmt.Sprintf("produce %s, %s", size(bytes), shardsText(shards))
}

func trickleLabel() string {
	return fmt.Sprintf("%d records/s over %d partitions or streams, 100 B", trickleRate, trickleShards)
}

// values returns 64 different values of random letters, so that records close to one another have nothing in common.
func values(bytes int) [][]byte {
	rng := rand.New(rand.NewPCG(1, uint64(bytes)))
	list := make([][]byte, 64)
	for i := range list {
		v := make([]byte, bytes)
		for j := range v {
			v[j] = byte('a' + rng.IntN(26))
		}
		list[i] = v
	}
	return list
}

// produce stores records of so many bytes as fast as the system takes them, until all are acknowledged.
func (r *run) produce(ctx context.Context, bytes, shards int) error {
	topic, err := r.readyTopic(ctx, shards)
	if err != nil {
		return err
	}
	p, err := r.log.producer(ctx, topic, shards)
	if err != nil {
		return err
	}
	before, err := usageOf(r.sys.pids())
	if err != nil {
		return err
	}
	own, start, n := ownCPU(), time.Now(), 0
	for vs := values(bytes); time.Since(start) < r.cfg.load; n++ {
		if err := p.send(ctx, vs[n%len(vs)]); err != nil {
			return errors.Join(err, p.finish(ctx))
		}
	}
	if err := p.finish(ctx); err != nil {
		return err
	}
	took := time.Since(start)
	after, err := usageOf(r.sys.pids())
	if err != nil {
		return err
	}
	label := produceLabel(bytes, shards)
	r.throughput(label, n, bytes, took)
	used, gb := after.minus(before), float64(n*bytes)/1e9
	r.report.add(r.name, label+": CPU of servers and client", "s/GB", fewer, (used.cpu+ownCPU()-own)/gb)
	r.report.add(r.name, label+": CPU of servers", "s/GB", fewer, used.cpu/gb)
	r.report.add(r.name, label+": written to disk by all", "bytes/byte", fewer, used.written/float64(n*bytes))
	return nil
}

func (r *run) throughput(label string, n, bytes int, took time.Duration) {
	r.report.add(r.name, label, "records/s", more, float64(n)/took.Seconds())
	if bytes >= kib {
		r.report.add(r.name, label+": volume", "MB/s", more, float64(n*bytes)/1e6/took.Seconds())
	}
}

func size(bytes int) string {
	if bytes%kib == 0 {
		return fmt.Sprintf("%d KiB", bytes/kib)
	}
	return fmt.Sprintf("%d B", bytes)
}

func shardsText(n int) string {
	if n == 1 {
		return "one partition or stream"
	}
	return fmt.Sprintf("%d partitions or streams", n)
}

// warmUp lets a JVM compile what it runs. Full batches warm up the code for each record, and then many small requests
// that for each request. Meanwhile the disk gets over the batches.
func (r *run) warmUp(ctx context.Context) error {
	if err := r.sys.create(ctx, "warm", many); err != nil {
		return err
	}
	p, err := r.log.producer(ctx, "warm", many)
	if err != nil {
		return err
	}
	start, vs := time.Now(), values(kib)
	for n := 0; err == nil && time.Since(start) < 2*r.cfg.load; n++ {
		err = p.send(ctx, vs[n%len(vs)])
	}
	if err = errors.Join(err, p.finish(ctx)); err != nil {
		return err
	}
	return r.smallRequests(ctx, "warm")
}

// smallRequests stores one record after the other while a consumer reads them, for the time of -warm.
func (r *run) smallRequests(ctx context.Context, topic string) (err error) {
	reading, stop := context.WithCancel(ctx)
	var consumer sync.WaitGroup
	defer consumer.Wait()
	defer stop()
	consumer.Go(func() { _ = r.log.consume(reading, topic, many, func() {}, func([]byte) bool { return true }) })
	value := values(100)[0]
	for start := time.Now(); err == nil && time.Since(start) < r.cfg.warm; {
		err = r.sys.publish(ctx, topic, value)
	}
	return err
}

// consume reads stored records of 1 KiB, once, with one consumer.
func (r *run) consume(ctx context.Context, shards int) error {
	const bytes = kib
	topic, err := r.storedTopic(ctx, shards)
	if err != nil {
		return err
	}
	want := int64(r.cfg.stored / bytes)
	before, err := usageOf(r.sys.pids())
	if err != nil {
		return err
	}
	var n atomic.Int64
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	own, start := ownCPU(), time.Now()
	err = r.log.consume(ctx, topic, shards, func() {}, func(v []byte) bool {
		if len(v) != bytes {
			return true // fast ingest ends with an empty message
		}
		return n.Add(1) < want
	})
	if err != nil {
		return fmt.Errorf("after %d of %d records: %w", n.Load(), want, err)
	}
	took := time.Since(start)
	after, err := usageOf(r.sys.pids())
	if err != nil {
		return err
	}
	label := fmt.Sprintf("consume %s stored, one consumer, %s", size(bytes), shardsText(shards))
	r.throughput(label, int(want), bytes, took)
	used, gb := after.minus(before), float64(want*int64(bytes))/1e9
	r.report.add(r.name, label+": CPU of servers and client", "s/GB", fewer, (used.cpu+ownCPU()-own)/gb)
	r.report.add(r.name, label+": CPU of servers", "s/GB", fewer, used.cpu/gb)
	return nil
}

// oneAtATime stores one record of 100 bytes after another, each when the one before is acknowledged.
func (r *run) oneAtATime(ctx context.Context) error { return r.publishSingly(ctx, singleLabel) }

func (r *run) publishSingly(ctx context.Context, label string) error {
	topic, err := r.readyTopic(ctx, 1)
	if err != nil {
		return err
	}
	value := values(100)[0]
	return r.sequentially(label, func() error { return r.sys.publish(ctx, topic, value) })
}

// sequentially reports the latency of calls that follow one another. The first tenth of the time does not count.
func (r *run) sequentially(label string, call func() error) error {
	var took []time.Duration
	for start := time.Now(); time.Since(start) < r.cfg.load; {
		from := time.Now()
		if err := call(); err != nil {
			return err
		}
		if time.Since(start) > r.cfg.load/10 {
			took = append(took, time.Since(from))
		}
	}
	r.percentiles(label, took)
	return nil
}

func (r *run) percentiles(label string, took []time.Duration) {
	if len(took) == 0 {
		return
	}
	r.report.add(r.name, label+", p50", "ms", fewer, quantile(took, 0.5).Seconds()*1000)
	r.report.add(r.name, label+", p99", "ms", fewer, quantile(took, 0.99).Seconds()*1000)
}

// quantile leaves took in its order.
func quantile(took []time.Duration, q float64) time.Duration {
	return slices.Sorted(slices.Values(took))[int(q*float64(len(took)-1))]
}

// endToEnd sends records of 100 bytes by a schedule and takes the time from when each was due until a consumer has it.
func (r *run) endToEnd(ctx context.Context) error {
	if err := r.sys.create(ctx, "e2e", 1); err != nil {
		return err
	}
	p, err := r.log.producer(ctx, "e2e", 1)
	if err != nil {
		return err
	}
	total := int(r.cfg.load.Seconds() * e2eRate)
	took := make([]time.Duration, 0, total)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	ready, consumed := make(chan struct{}), make(chan error, 1)
	go func() {
		consumed <- r.log.consume(ctx, "e2e", 1, func() { close(ready) }, func(v []byte) bool {
			took = append(took, time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(v)))))
			return len(took) < total
		})
	}()
	select {
	case <-ready:
	case err := <-consumed:
		return errors.Join(err, p.finish(ctx))
	}
	err = schedule(e2eRate, total, func(_ int, due time.Time) error {
		value := make([]byte, 100)
		binary.BigEndian.PutUint64(value, uint64(due.UnixNano()))
		return p.send(ctx, value)
	})
	if err = errors.Join(err, <-consumed, p.finish(ctx)); err == nil {
		r.percentiles(fmt.Sprintf("end to end at %d records/s, 100 B", e2eRate), took[total/10:])
	}
	return err
}

// schedule calls send for each of total records when it is due, rate times a second.
func schedule(rate, total int, send func(i int, due time.Time) error) error {
	start, together := time.Now(), 1
	if rate > singlyUpTo {
		together = rate / 1000
	}
	for i := range total {
		due := start.Add(time.Duration(i-i%together) * time.Second / time.Duration(rate))
		for wait := time.Until(due); wait > 0; wait = time.Until(due) {
			precise.Sleep(wait)
		}
		if err := send(i, due); err != nil {
			return err
		}
	}
	return nil
}

// singlyUpTo is the rate per second above which the records of a millisecond are due together. To wake up for each of
// 50,000 would take more of the machine than to send them.
const singlyUpTo = 10_000

// trickle sends records of 100 bytes by a schedule, to one partition or stream after the other, and takes the time from
// when each was due to its acknowledgement.
func (r *run) trickle(ctx context.Context) error {
	if err := r.sys.create(ctx, "trickle", trickleShards); err != nil {
		return err
	}
	s, err := r.sys.scatterer(ctx, "trickle", trickleShards)
	if err != nil {
		return err
	}
	value := values(100)[0]
	// First one record to each, so that nobody has to look for leaders later.
	if _, err := scattered(ctx, s, trickleShards, trickleShards, value); err != nil {
		return errors.Join(err, s.finish(ctx))
	}
	before, err := usageOf(r.sys.pids())
	if err != nil {
		return err
	}
	start, total := time.Now(), int(r.cfg.load.Seconds()*trickleRate)
	took, err := scattered(ctx, s, trickleRate, total, value)
	if err = errors.Join(err, s.finish(ctx)); err != nil {
		return err
	}
	elapsed := time.Since(start).Seconds()
	after, err := usageOf(r.sys.pids())
	if err != nil {
		return err
	}
	label := trickleLabel()
	r.percentiles(label, took[total/10:])
	r.report.add(r.name, label+": CPU of servers", "% of one core", fewer, 100*after.minus(before).cpu/elapsed)
	return nil
}

// scattered sends total records, rate of them a second, and returns how long after it was due each was acknowledged.
func scattered(ctx context.Context, s scatterer, rate, total int, value []byte) ([]time.Duration, error) {
	took, errs := make([]time.Duration, total), make([]error, total)
	var wg sync.WaitGroup
	err := schedule(rate, total, func(i int, due time.Time) error {
		wg.Add(1)
		s.sendTo(ctx, i%trickleShards, value, func(err error) {
			took[i], errs[i] = time.Since(due), err
			wg.Done()
		})
		return nil
	})
	wg.Wait()
	return took, errors.Join(err, errors.Join(errs...))
}

// failover kills the leader of a topic with SIGKILL while one record after another is stored, each tried until it is
// acknowledged.
func (r *run) failover(ctx context.Context) error {
	if err := r.sys.create(ctx, "gap", 1); err != nil {
		return err
	}
	value := values(100)[0]
	write := func(ctx context.Context) error { return r.sys.publish(ctx, "gap", value) }
	for range 200 {
		if err := until(ctx, 10*time.Second, write); err != nil {
			return err
		}
	}
	leader, err := r.sys.leader(ctx, "gap")
	if err != nil {
		return err
	}
	var longest time.Duration
	last := time.Now()
	r.sys.kill(leader)
	for end := time.Now().Add(r.cfg.gapWatch); time.Now().Before(end); {
		if err := until(ctx, time.Minute, write); err != nil {
			return err
		}
		longest = max(longest, time.Since(last))
		last = time.Now()
		time.Sleep(time.Millisecond)
	}
	r.report.add(r.name, "after SIGKILL of a leader, longest gap without an acknowledgement", "s", fewer,
		longest.Seconds())
	if err := r.sys.start(ctx); err != nil {
		return err
	}
	return until(ctx, time.Minute, write)
}

// restart kills all servers with SIGKILL once enough is stored and takes the time from their start to the first
// acknowledgement.
func (r *run) restart(ctx context.Context) error {
	if err := r.sys.create(ctx, "again", 1); err != nil {
		return err
	}
	if err := r.fill(ctx, "again", 1); err != nil {
		return err
	}
	label := fmt.Sprintf("start of all after SIGKILL, %d MiB stored, to first acknowledgement", r.cfg.stored>>20)
	return r.restartAll(ctx, "again", label)
}

func (r *run) restartAll(ctx context.Context, topic, label string) error {
	for i := range servers {
		r.sys.kill(i)
	}
	value := values(100)[0]
	start := time.Now()
	started := make(chan error, 1)
	go func() { started <- r.sys.start(ctx) }()
	err := until(ctx, 2*time.Minute, func(ctx context.Context) error { return r.sys.publish(ctx, topic, value) })
	took := time.Since(start)
	if err = errors.Join(err, <-started); err == nil {
		r.report.add(r.name, label, "s", fewer, took.Seconds())
	}
	return err
}

// fill stores cfg.stored bytes in records of 1 KiB.
func (r *run) fill(ctx context.Context, topic string, shards int) error {
	p, err := r.log.producer(ctx, topic, shards)
	if err != nil {
		return err
	}
	vs := values(kib)
	for n := range r.cfg.stored / kib {
		if err := p.send(ctx, vs[n%len(vs)]); err != nil {
			return errors.Join(err, p.finish(ctx))
		}
	}
	return p.finish(ctx)
}

// first is how long it takes from nothing to the first record in a replicated topic.
func (r *run) first(ctx context.Context) error {
	start := time.Now()
	if err := r.sys.boot(ctx); err != nil {
		return err
	}
	if err := r.sys.create(ctx, "first", 1); err != nil {
		return err
	}
	value := values(100)[0]
	err := until(ctx, time.Minute, func(ctx context.Context) error { return r.sys.publish(ctx, "first", value) })
	if err == nil {
		r.report.add(r.name, "empty machine to first record in a replicated topic", "s", fewer, time.Since(start).Seconds())
	}
	return err
}

// idle measures servers with many partitions or streams in which nothing happens, some time after these were made.
func (r *run) idle(ctx context.Context, shards int) error {
	if err := r.sys.boot(ctx); err != nil {
		return err
	}
	if err := r.log.idleShards(ctx, shards); err != nil {
		return err
	}
	time.Sleep(r.cfg.settle)
	before, err := usageOf(r.sys.pids())
	if err != nil {
		return err
	}
	start := time.Now()
	time.Sleep(r.cfg.idleFor)
	took := time.Since(start)
	after, err := usageOf(r.sys.pids())
	if err != nil {
		return err
	}
	label := fmt.Sprintf("idle for %s, %d replicated partitions or streams", r.cfg.settle, shards)
	r.report.add(r.name, label+": three servers", "% of one core", fewer, 100*after.minus(before).cpu/took.Seconds())
	r.report.add(r.name, label+": largest server", "MB resident", fewer, after.rss/1e6)
	return nil
}

// selected keeps the rows that were asked for, all if none was.
func selected(all []row, names string) ([]row, error) {
	if names == "" {
		return all, nil
	}
	var kept []row
	known := map[string]bool{"first": true, "idle": true, "floor": true}
	wanted := strings.Split(names, ",")
	for _, r := range all {
		known[r.name] = true
		if slices.Contains(wanted, r.name) {
			kept = append(kept, r)
		}
	}
	for _, w := range wanted {
		if !known[w] {
			return nil, fmt.Errorf("there is no row %q", w)
		}
	}
	return kept, nil
}
