// Command aged measures what an old and large broker costs, at a tenth of the size and at the whole. It fails if a
// client is refused, or a broker exceeds its memory limit. It needs Linux, 8 GB of disk and 12,000 open files.
// The rows with JMS clients and KCL also need Java, Maven and Python.
// docs/internals/large-clusters.md describes the rows. The optional rows in docs/internals/benchmarks.md measure single
// features, and run only if -rows names them.
//
//	make bench-aged ARGS='-rows stored,crash -sizes 1'
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

type options struct {
	binary, before, rows, sizes, profiles string
	real                                  realServer
	replicas, limitMiB                    int
	timeout                               time.Duration
	brokerFlags                           string

	// These are for optional rows. If period or rounds is 0, each row has its own default.
	period            time.Duration
	rounds, mebibytes int
	loads, benchFlags string
	secured           bool
}

type row struct {
	name string
	run  func(*trial, context.Context) error
}

// scenario is rows that run on one cluster, in this order.
type scenario struct {
	brokers   int                                 // 0: the only row starts its clusters itself, with onNewCluster
	configure func(*trial, *procs.Config) error   // may be nil
	prepare   func(*trial, context.Context) error // may be nil
	rows      []row
	flags     []string
	listeners []string // beside Kafka's
}

var scenarios = []scenario{
	{brokers: 1, prepare: (*trial).age, flags: []string{"--scrub-bytes-per-second", "64KiB"}, // see copySparse
		rows: []row{{"stored", (*trial).stored}, {"replay", (*trial).replay}, {"clients", (*trial).clients},
			{"crash", (*trial).crash}}},
	{brokers: 3, rows: []row{{"rebuild", (*trial).rebuild}}, flags: []string{"--catch-up-bytes-per-second", "0"}},
	{brokers: 1, rows: []row{{"compacted", (*trial).compacted}}},
	{brokers: 1, rows: []row{{"aborted", (*trial).aborted}}},
	{brokers: 1, rows: []row{{"churn", (*trial).churn}}},
	{brokers: 1, rows: []row{{"large", (*trial).large}}},
	{brokers: 3, rows: []row{{"devices", (*trial).devices}}, listeners: []string{"mqtt"}},
	{brokers: 3, rows: []row{{"subscribers", (*trial).slowSubscriber}}, listeners: []string{"mqtt"}},
	{brokers: 1, rows: []row{{"selector", (*trial).selector}}, listeners: []string{"stomp"}},
	{brokers: 1, rows: []row{{"filter", (*trial).filter}}},
	{brokers: 1, rows: []row{{"jms", (*trial).unsettledJMS}}, listeners: []string{"stomp"}},
	{brokers: 1, rows: []row{{"unsettled", (*trial).unsettled}}, listeners: []string{"amqp"}},
	{brokers: 3, rows: []row{{"workers", (*trial).workers}}, listeners: []string{"amqp"}},
	{brokers: 1, rows: []row{{"delays", (*trial).delays}}, listeners: []string{"amqp"}},
	{brokers: 3, rows: []row{{"queues", (*trial).manyQueues}}, listeners: []string{"amqp"}},
	{brokers: 3, rows: []row{{"selectors", (*trial).selectors}}, listeners: []string{"stomp"}},
	{brokers: 3, rows: []row{{"durables", (*trial).durables}}, listeners: []string{"stomp"}},
	{brokers: 3, rows: []row{{"selectors-openwire", activeMQClient.selectors}}, listeners: []string{"openwire"}},
	{brokers: 3, rows: []row{{"durables-openwire", activeMQClient.durables}}, listeners: []string{"openwire"}},
	{brokers: 3, rows: []row{{"selectors-amqp", qpidJMS.selectors}}, listeners: []string{"amqp"}},
	{brokers: 3, rows: []row{{"durables-amqp", qpidJMS.durables}}, listeners: []string{"amqp"}},
	{brokers: 3, rows: []row{{"pulsar-topics", (*trial).manyPulsarTopics}}, listeners: []string{"pulsar"}},
	{brokers: 3, rows: []row{{"pulsar-shared", (*trial).sharedPulsar}}, listeners: []string{"pulsar"}},
	{brokers: 3, rows: []row{{"pulsar-delays", (*trial).delayedPulsar}}, listeners: []string{"pulsar"}},
	{brokers: 3, rows: []row{{"sqs-queues", (*trial).polledQueues}}, listeners: []string{"sqs"}},
	{brokers: 3, rows: []row{{"sqs-in-flight", (*trial).inFlight}}, listeners: []string{"sqs"}},
	{brokers: 3, rows: []row{{"shards", (*trial).resharded}}, listeners: []string{"kinesis"}},
	{brokers: 3, rows: []row{{"logins", (*trial).logins}}, configure: (*trial).secure},
	{brokers: 3, configure: (*trial).withStore, prepare: (*trial).fillArchive,
		rows: []row{{"tiered", (*trial).tiered}, {"backup", (*trial).backup}, {"mirror", (*trial).mirror}}},
	{brokers: 3, configure: (*trial).withStore, prepare: (*trial).fillArchive,
		rows: []row{{"recovery", (*trial).recovery}}},
}

// optionalScenarios are not in the default run, and their brokers have no memory limit.
var optionalScenarios = []scenario{
	{brokers: 3, rows: []row{{"cli", (*trial).benchCommands}}, configure: (*trial).secureIfAsked},
	{brokers: 3, rows: []row{{"flush", (*trial).compareFlush}}, configure: (*trial).secureIfAsked},
	{rows: []row{{"counts", (*trial).counts}}},
	{brokers: 3, rows: []row{{"declare", (*trial).declare}}, listeners: []string{"amqp"}},
	{brokers: 3, rows: []row{{"schedule", (*trial).schedule}}},
	{brokers: 3, rows: []row{{"fanout", (*trial).fanOut}}, listeners: []string{"pubsub"}},
	{brokers: 3, rows: []row{{"restart", (*trial).restart}}},
	{brokers: 1, rows: []row{{"console", (*trial).console}}, listeners: []string{"amqp", "mqtt"}},
	{rows: []row{{"tiering", (*trial).tiering}}},
	{brokers: 1, rows: []row{{"table-backlog", (*trial).tableBacklog}}, configure: (*trial).withStore,
		flags: []string{"--iceberg-cores", "1"}},
	{rows: []row{{"table-latency", (*trial).tableLatency}}},
}

func rowNames(lists ...[]scenario) (names []string) {
	for _, s := range slices.Concat(lists...) {
		for _, r := range s.rows {
			names = append(names, r.name)
		}
	}
	return names
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.StringVar(&o.before, "before", "", "an earlier binary, which gets a column of its own at each size")
	flag.StringVar(&o.rows, "rows", strings.Join(rowNames(scenarios), ","),
		"the rows to measure; the optional ones are "+strings.Join(rowNames(optionalScenarios), ","))
	flag.StringVar(&o.sizes, "sizes", "0.1,1", "fractions of the whole size, one for each column")
	flag.StringVar(&o.profiles, "profiles", "", "directory for CPU and memory profiles; empty: none")
	flag.IntVar(&o.replicas, "replicas", 2000, "replicas of the old broker at every size; at least 100")
	flag.IntVar(&o.limitMiB, "limit-mib", 2048, "memory limit of each broker, except in the optional rows")
	flag.DurationVar(&o.timeout, "timeout", 30*time.Minute, "time limit for the rows of one cluster")
	flag.Func("real", "`ADDRESS,PID,DIRECTORY` of a running RabbitMQ or Mosquitto, to measure it instead of Flotilla",
		o.real.parse)
	flag.StringVar(&o.brokerFlags, "broker-flags", "", "more flags for the brokers, separated by spaces")
	flag.DurationVar(&o.period, "time", 0,
		"length of a measurement in cli, flush, counts, schedule, fanout and table-latency; 0: the row's default")
	flag.IntVar(&o.rounds, "rounds", 0, "rounds of flush, console, tiering and table-latency; 0: the row's default")
	flag.IntVar(&o.mebibytes, "mib", 512, "whole size of the topic in tiering and table-backlog, in MiB")
	flag.StringVar(&o.loads, "loads", "single,request,keyed,full", "the loads of counts")
	flag.StringVar(&o.benchFlags, "flags", "", "more flags for 'flotilla bench produce' and 'latency' in cli and flush")
	flag.BoolVar(&o.secured, "tls", false, "use TLS for clients and between brokers in cli, flush and counts")
	flag.Parse()
	procs.Main("aged", func(ctx context.Context) error { return procs.GuardDisk(ctx, procs.DiskReserve, o.run) })
}

// validate returns the sizes.
func (o options) validate() (sizes []float64, _ error) {
	if o.replicas < groupOffsets {
		return nil, fmt.Errorf("-replicas must be at least %d", groupOffsets)
	}
	if o.rounds < 0 || o.mebibytes < 1 || o.period != 0 && o.period < time.Second {
		return nil, errors.New("-rounds must be at least 0, -mib at least 1, and -time 0 or at least 1s")
	}
	known := rowNames(scenarios, optionalScenarios)
	for name := range strings.SplitSeq(o.rows, ",") {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("-rows: %q is not one of %v", name, known)
		}
	}
	if o.real.pid != 0 && (!slices.Contains(realRows, o.rows) || strings.Contains(o.sizes, ",")) {
		return nil, fmt.Errorf("-real needs an empty server, one size, and one row of %v", realRows)
	}
	for text := range strings.SplitSeq(o.sizes, ",") {
		size, err := strconv.ParseFloat(text, 64)
		if err != nil || size <= 0 {
			return nil, fmt.Errorf("-sizes: %q is not a positive number", text)
		}
		sizes = append(sizes, size)
	}
	return sizes, nil
}

func (o options) run(ctx context.Context) error {
	sizes, err := o.validate()
	if err != nil {
		return err
	}
	if o.profiles != "" {
		if err := os.MkdirAll(o.profiles, 0o755); err != nil {
			return err
		}
	}
	results := &report{}
	var columns []trial
	for _, size := range sizes {
		t := trial{options: o, size: size, column: fmt.Sprint(size), report: results}
		columns = append(columns, t)
		if o.before != "" {
			t.binary, t.column = o.before, t.column+" before"
			columns = append(columns, t)
		}
	}
	unwanted := func(r row) bool { return !slices.Contains(strings.Split(o.rows, ","), r.name) }
	for i, s := range slices.Concat(scenarios, optionalScenarios) {
		s.rows = slices.DeleteFunc(slices.Clone(s.rows), unwanted)
		for _, t := range columns {
			if len(s.rows) == 0 || ctx.Err() != nil {
				break
			}
			t.row, t.unlimited = s.rows[0].name, i >= len(scenarios)
			if err := t.play(ctx, s); err != nil {
				t.fail(err)
			}
		}
	}
	results.print(os.Stdout, columns)
	return errors.Join(append(results.failures, ctx.Err())...)
}
