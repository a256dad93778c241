// Command aged measures what an old and large broker costs, at a tenth of the size and at the whole. It fails if a
// client is refused, or a broker exceeds its memory limit. It needs Linux, 8 GB of disk and 12,000 open files.
// The rows with JMS clients and KCL also need Java, Maven and Python.
// docs/internals/large-clusters.md describes the rows.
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
	binary, rows, sizes, profiles string
	real                          realServer
	replicas, limitMiB            int
	timeout                       time.Duration
}

type row struct {
	name string
	run  func(*trial, context.Context) error
}

// scenario is rows that run on one cluster, in this order.
type scenario struct {
	brokers   int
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

func rowNames() (names []string) {
	for _, s := range scenarios {
		for _, r := range s.rows {
			names = append(names, r.name)
		}
	}
	return names
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.StringVar(&o.rows, "rows", strings.Join(rowNames(), ","), "the rows to measure")
	flag.StringVar(&o.sizes, "sizes", "0.1,1", "fractions of the whole size, one for each column")
	flag.StringVar(&o.profiles, "profiles", "", "directory for heap profiles and idle CPU profiles; empty: none")
	flag.IntVar(&o.replicas, "replicas", 2000, "replicas of the old broker at every size; at least 100")
	flag.IntVar(&o.limitMiB, "limit-mib", 2048, "memory limit of each broker")
	flag.DurationVar(&o.timeout, "timeout", 30*time.Minute, "time limit for the rows of one cluster")
	flag.Func("real", "`ADDRESS,PID,DIRECTORY` of a running RabbitMQ or Mosquitto, to measure it instead of Flotilla",
		o.real.parse)
	flag.Parse()
	procs.Main("aged", func(ctx context.Context) error { return procs.GuardDisk(ctx, procs.DiskReserve, o.run) })
}

// validate returns the sizes.
func (o options) validate() (sizes []float64, _ error) {
	if o.replicas < groupOffsets {
		return nil, fmt.Errorf("-replicas must be at least %d", groupOffsets)
	}
	for name := range strings.SplitSeq(o.rows, ",") {
		if !slices.Contains(rowNames(), name) {
			return nil, fmt.Errorf("-rows: %q is not one of %v", name, rowNames())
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
	unwanted := func(r row) bool { return !slices.Contains(strings.Split(o.rows, ","), r.name) }
	results := &report{sizes: sizes}
	for _, s := range scenarios {
		s.rows = slices.DeleteFunc(slices.Clone(s.rows), unwanted)
		for _, size := range sizes {
			if len(s.rows) == 0 || ctx.Err() != nil {
				break
			}
			t := &trial{options: o, size: size, report: results, row: s.rows[0].name}
			if err := t.play(ctx, s); err != nil {
				t.fail(err)
			}
		}
	}
	results.print(os.Stdout)
	return errors.Join(append(results.failures, ctx.Err())...)
}
