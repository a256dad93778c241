package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The quick form compares Flotilla with a warm Kafka and with the floors. Each part has its own clusters and table.

const (
	ourName   = "Flotilla"
	kafkaName = "Kafka"
	// quickParts is what runs by default. A warm Kafka leaves no time for otherParts.
	quickParts = "kafka"
	otherParts = "shapes,queues,trickle,compaction,growth,tls,distance,tail,volumes,builds"
)

type part struct {
	title   string
	columns []string
	measure func(context.Context, *report) error
}

func (c *config) allParts() map[string]part {
	alone := func(rounds int, trials ...trial) func(context.Context, *report) error {
		return func(ctx context.Context, results *report) error {
			return c.withBooted(ctx, c.ourCandidate(ourName, c.binary, nil), results, func(r *run) error {
				return c.rounds(ctx, rounds, trials, r)
			})
		}
	}
	own, all := []string{ourName, floorName}, []string{ourName, kafkaName, floorName}
	builds := own
	if c.before != "" {
		all = []string{ourName, kafkaName, earlierName, floorName}
		builds = []string{ourName, earlierName, floorName}
	}
	if c.synced {
		all = slices.Insert(all, 2, syncedName)
	}
	return map[string]part{
		"kafka":      {"Flotilla (synced) and Kafka (by default not synced)", all, c.besideKafka},
		"shapes":     {"Batches of fixed shapes", all, c.fixedShapes},
		"tls":        {"With TLS for clients and replication", all, c.encrypted},
		"distance":   {"With proxies between the servers", all, c.atDistance},
		"tail":       {"From end to end, while the cluster is disturbed", all[:len(all)-1], c.tail},
		"volumes":    {"On emulated volumes", all, c.onVolumes},
		"queues":     {"Queues", builds, c.queuesInBatches},
		"trickle":    {"300 partitions", own, alone(1, trickleTrial())},
		"compaction": {"Compaction (its baseline is cleanup.policy=delete)", own[:1], alone(1, c.compactionTrial())},
		"growth":     {"Ten times the data", []string{c.storedName(growth), c.storedName(1)}, alone(1, growthTrial())},
		"builds":     {"Two builds", []string{ourName, earlierName}, c.builds},
	}
}

// runParts prints each table when its part ends, whether or not all of its rows were measured.
func (c *config) runParts(ctx context.Context) error {
	parts, names := c.allParts(), strings.Split(c.parts, ",")
	for _, name := range names {
		if _, ok := parts[name]; !ok {
			return fmt.Errorf("there is no part %q", name)
		}
	}
	var errs []error
	var tables strings.Builder
	for _, name := range names {
		p, results := parts[name], newLiveReport()
		err := context.Cause(ctx)
		if err == nil {
			progress("part %s", name)
			err = p.measure(ctx, results)
		}
		w := io.MultiWriter(os.Stdout, &tables)
		fmt.Fprintf(w, "\n### %s\n\n", p.title)
		results.write(w, p.columns)
		if err != nil {
			fmt.Fprintf(w, "\nFAILED: %v\n", err)
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
		if c.out != "" {
			errs = append(errs, os.WriteFile(c.out, []byte(tables.String()), 0o644))
		}
	}
	if c.chart != "" {
		errs = append(errs, writeChart(c.chart, tables.String()))
	}
	progress("done")
	return errors.Join(errs...)
}

func (c *config) ourCandidate(name, binary string, certs *certificates) candidate {
	return candidate{name: name, kafka: true, make: func(string, io.Writer) (system, error) {
		return newFlotillaByKafka(binary, strings.Fields(c.brokerFlags), c.setupWith(certs), c.pgo+c.profiles != "")
	}}
}

func (c *config) kafkaCandidate(certs *certificates) candidate {
	return candidate{name: kafkaName, kafka: true, make: func(dir string, log io.Writer) (system, error) {
		return newApache(c.kafka, dir, apacheOptions{setup: c.setupWith(certs)}, log)
	}}
}

func (c *config) setupWith(certs *certificates) setup {
	s := c.setup
	s.certs = certs
	return s
}

func (c *config) prepareTools(ctx context.Context) error {
	if err := c.fetchKafka(ctx); err != nil {
		return err
	}
	return c.tools.compile()
}

// withBooted gives f a running system.
func (c *config) withBooted(ctx context.Context, k candidate, results *report, f func(*run) error) error {
	return c.withSystem(k, c.dir, results, func(r *run) error {
		booting, cancel := context.WithTimeout(ctx, bootLimit)
		defer cancel()
		if err := r.sys.boot(booting); err != nil {
			return fmt.Errorf("start: %w", err)
		}
		return f(r)
	})
}

// withAll gives f a running system for each candidate, in their order.
func (c *config) withAll(ctx context.Context, all []candidate, results *report, f func([]*run) error) error {
	if len(all) == 0 {
		return f(nil)
	}
	var inner error // kept apart, because withBooted would put this system's name before it
	err := c.withBooted(ctx, all[0], results, func(first *run) error {
		inner = c.withAll(ctx, all[1:], results, func(rest []*run) error { return f(append([]*run{first}, rest...)) })
		return nil
	})
	return errors.Join(inner, err)
}

// ourBuilds are this build and, with -before, the earlier one.
func (c *config) ourBuilds(certs *certificates) []candidate {
	builds := []candidate{c.ourCandidate(ourName, c.binary, certs)}
	if c.before != "" {
		builds = append(builds, c.ourCandidate(earlierName, c.before, certs))
	}
	return builds
}

func (c *config) queuesInBatches(ctx context.Context, results *report) error {
	return c.withAll(ctx, c.ourBuilds(nil), results, func(runs []*run) error {
		return c.rounds(ctx, c.reps, queueTrials(), runs...)
	})
}

const kafkaFloors = `
Baselines ("machine") have no broker. For latency, one process copies and syncs to three files, without linger. For
producing and the keyed load at full speed, the disk takes three synced copies. For consuming and draining, one consumer
reads from a server that only calls sendfile. The baseline of the producers' latency during the backlog is the keyed
load at 5,000 records/s, and that of the load past the retention limit is the same load before the limit.
`

// besideKafka lists the keyed load first, because the last round may have no time for the later rows.
func (c *config) besideKafka(ctx context.Context, results *report) error {
	trials := []trial{keyedTrial()}
	for _, bytes := range []int{100, kib} {
		for _, shards := range []int{1, many} {
			trials = append(trials, produceTrial(bytes, shards), toolTrial(bytes, shards))
		}
	}
	trials = append(trials, consumeTrial(1, nil), consumeTrial(many, nil), singleTrial(),
		backlogTrial(), retentionTrial(), wideTrial())
	results.notes = kafkaFloors
	return c.warmAndMeasure(ctx, results, nil, trials)
}

// encrypted measures clusters that use TLS for clients and replication.
func (c *config) encrypted(ctx context.Context, results *report) error {
	certs, err := newCertificates(ctx, c.binary, filepath.Join(c.dir, "certs"))
	if err != nil {
		return err
	}
	trials := []trial{toolTrial(kib, many), produceTrial(kib, many), consumeTrial(many, certs)}
	return c.warmAndMeasure(ctx, results, certs, trials)
}

// warmAndMeasure runs trials on our builds and, unless -without names it, on Kafka. All clusters stay up meanwhile.
func (c *config) warmAndMeasure(ctx context.Context, results *report, certs *certificates, trials []trial) error {
	if err := c.prepareTools(ctx); err != nil {
		return err
	}
	all := c.ourBuilds(certs)
	kafka := c.kafkaCandidate(certs)
	if c.without != "" && kafka.named(c.without) {
		return c.withAll(ctx, all, results, func(runs []*run) error {
			c.warmClient(ctx, runs[0], trials)
			return c.rounds(ctx, c.reps, trials, runs...)
		})
	}
	return c.withAll(ctx, slices.Insert(all, 1, kafka), results, func(runs []*run) error {
		warm := c.warmBoth(ctx, runs[0], runs[1], trials)
		err := c.rounds(ctx, c.reps, trials, c.withSynced(runs...)...)
		results.notes += warm.evidence(results)
		return err
	})
}
