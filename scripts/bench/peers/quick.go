package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// The quick form compares Flotilla with a warm Kafka and with the floors. Each part has its own clusters and table.

const (
	ourName   = "Flotilla"
	kafkaName = "Kafka"
	// quickParts are the parts that run by default, in order.
	quickParts = "queues,trickle,compaction,growth,kafka"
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
	return map[string]part{
		"kafka":      {"Flotilla (synced) and Kafka (not synced)", all, c.besideKafka},
		"tls":        {"With TLS for clients and replication", all, c.encrypted},
		"queues":     {"Queues", []string{ourName, plainTopicName, floorName}, alone(c.reps, queueTrials()...)},
		"trickle":    {"300 partitions", own, alone(1, trickleTrial())},
		"compaction": {"Compaction (its floor is cleanup.policy=delete)", own[:1], alone(1, c.compactionTrial())},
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
	progress("done")
	return errors.Join(errs...)
}

func (c *config) ourCandidate(name, binary string, certs *certificates) candidate {
	return candidate{name: name, kafka: true, make: func(string, io.Writer) (system, error) {
		return newFlotillaByKafka(binary, strings.Fields(c.brokerFlags), certs, c.pgo != "")
	}}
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

// besideKafka measures with and without TLS. There is no time to warm up two Kafka clusters, so one has both listeners.
func (c *config) besideKafka(ctx context.Context, results *report) error {
	certs, err := newCertificates(ctx, c.binary, filepath.Join(c.dir, "certs-kafka"))
	if err != nil {
		return err
	}
	trials := []trial{singleTrial()}
	for _, bytes := range []int{kib, 100} {
		for _, shards := range []int{1, many} {
			trials = append(trials, toolTrial(bytes, shards), produceTrial(bytes, shards))
		}
	}
	trials = append(trials, consumeTrial(1, nil), consumeTrial(many, nil))
	for _, t := range tlsTrials(certs) {
		t.name, t.tls = tlsPrefix+t.name, true
		trials = append(trials, t)
	}
	results.notes = "\nIn the TLS rows Flotilla also encrypts replication, and Kafka does not.\n"
	return c.withBoth(ctx, results, nil, apacheOptions{certs: certs}, func(ours, kafka *run) error {
		view, err := kafka.sys.(*apache).overTLS(certs)
		if err != nil {
			return err
		}
		defer view.disconnect()
		kafka.secure = c.newRun(kafkaName, view, results)
		kafka.secure.log, kafka.secure.stored = view, kafka.stored
		return c.withBooted(ctx, c.ourCandidate(ourName, c.binary, certs), results, func(secure *run) error {
			ours.secure = secure
			return c.warmAndMeasure(ctx, ours, kafka, trials)
		})
	})
}

// encrypted measures clusters that both use TLS for replication too.
func (c *config) encrypted(ctx context.Context, results *report) error {
	certs, err := newCertificates(ctx, c.binary, filepath.Join(c.dir, "certs-tls"))
	if err != nil {
		return err
	}
	return c.withBoth(ctx, results, certs, apacheOptions{certs: certs, tlsOnly: true}, func(ours, kafka *run) error {
		return c.warmAndMeasure(ctx, ours, kafka, tlsTrials(certs))
	})
}

func tlsTrials(certs *certificates) []trial {
	return []trial{toolTrial(kib, many), produceTrial(kib, many), consumeTrial(many, certs)}
}

// withBoth gives f a running cluster of each system.
func (c *config) withBoth(
	ctx context.Context, results *report, ourCerts *certificates, o apacheOptions, f func(ours, kafka *run) error,
) error {
	if err := c.fetchKafka(ctx); err != nil {
		return err
	}
	apache := candidate{name: kafkaName, kafka: true, make: func(dir string, log io.Writer) (system, error) {
		return newApache(c.kafka, dir, o, log)
	}}
	return c.withBooted(ctx, c.ourCandidate(ourName, c.binary, ourCerts), results, func(ours *run) error {
		return c.withBooted(ctx, apache, results, func(kafka *run) error { return f(ours, kafka) })
	})
}

func (c *config) warmAndMeasure(ctx context.Context, ours, kafka *run, trials []trial) error {
	warm := c.warmBoth(ctx, ours, kafka, trials)
	err := c.rounds(ctx, c.reps, trials, ours, kafka)
	ours.report.notes += warm.evidence(ours.report)
	return err
}
