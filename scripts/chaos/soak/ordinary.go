package main

// The ordinary run has only well-behaved applications with default settings, and only everyday events. It records each
// harm to an application as an incident, and fails on any incident that no rule covers. Three tables define the run:
// applications in this file, schedule in ordinary_events.go, and the rules in ordinary_rules.go. The run also
// fails if the status reports one of these applications.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

const ordinaryMemoryLimit = 1 << 30

// application is a workload of the ordinary run. Its incidents come from the errors that it notes, from its ledgers and
// from its counters. A rolling deployment replaces what it has started with deploy or roam.
type application struct {
	start probe
	// long leaves the application out of the short form.
	long bool
	// during names the only event in which the application runs. The event lasts until the application has finished.
	during string
}

var applications = map[string]application{
	"go":                            {start: probes["go"]},
	"kafka-franz-go":                {start: probes["franz-go"]},
	"kafka-franz-go-batches":        {start: largeBatches, during: "crash"},
	"kafka-franz-go-groups":         {start: abandonGroups, during: "broker-down", long: true},
	"kafka-franz-go-segments":       {start: oldSegmentReaders, during: "backlog"},
	"kafka-franz-go-slow":           {start: slowConsumer},
	"kafka-java":                    {start: probes["java"], long: true},
	"kafka-java-replay":             {start: javaReplay, during: "backlog"},
	"kafka-java-transactions":       {start: transactionsOf(javaProbeCommand), long: true},
	"kafka-librdkafka":              {start: probes["librdkafka"]},
	"kafka-librdkafka-transactions": {start: transactionsOf(librdkafkaCommand)},
	"amqp":                          {start: probes["amqp"]},
	"amqp-delayed":                  {start: delayedMessages},
	"amqp-exclusive":                {start: exclusiveQueues},
	"amqp-pika-worker":              {start: blockingWorker, during: "backlog"},
	"amqp-worker":                   {start: queueWorker},
	"mqtt":                          {start: probes["mqtt"]},
	"mqtt-wills":                    {start: devicesWithWills},
	"job-amqp":                      {start: jobs(visit.viaAMQP)},
	"job-kafka":                     {start: jobs(visit.viaKafkaAdmin)},
	"job-kafka-auto-create":         {start: jobs(visit.viaAutoCreation)},
	"job-kinesis":                   {start: jobs(visit.viaKinesis), long: true},
	"job-pubsub":                    {start: pubSubJobs, long: true},
	"job-sqs":                       {start: jobs(visit.viaSQS)},
}

func runOrdinary(ctx context.Context, o options) error {
	if o.noisy || o.endurance || o.sick {
		return errors.New("-ordinary excludes -noisy, -endurance and -sick")
	}
	if o.trial {
		return runTrial(ctx, o)
	}
	if o.sweep > 0 || o.values != "" {
		return runSweep(ctx, o)
	}
	o.events = possibleEvents(o)
	if o.from == "" {
		return newSoak(o.seed).run(ctx, o)
	}
	old := o
	old.binary, old.logs = o.from, filepath.Join(o.logs, "release")
	release := newSoak(o.seed)
	err := release.run(ctx, old)
	if release.outcome == nil || ctx.Err() != nil {
		return errors.Join(errors.New("the release did not complete the schedule"), err)
	}
	if err != nil {
		fmt.Printf("The release has %v\n\n", err)
	}
	current := newSoak(o.seed)
	err = current.run(ctx, o)
	if current.outcome == nil {
		return err
	}
	fmt.Printf("\nEach cell compares %s | %s.\n", o.from, o.binary)
	return errors.Join(err, printTotals(os.Stdout, release.outcome, current.outcome),
		current.outcome.compare(release.outcome))
}

// period is the time of an event, until all brokers and applications have recovered from it.
type period struct {
	event
	span
}

func (s *soak) playOrdinary(ctx context.Context, o options) error {
	s.logf("seed %d, %s", o.seed, o.binary)
	if s.trial != nil {
		return s.playTrial(ctx)
	}
	if err := s.startApplications(ctx, o, ""); err != nil {
		return err
	}
	if err := s.settle(ctx); err != nil {
		return fmt.Errorf("before the first event: %w", err)
	}
	falseAlarms := s.watchFindings(ctx)
	defer falseAlarms()
	periods := []period{{event{name: "start"}, span{s.began, time.Now()}}}
	endPeriod := func(e event) { periods = append(periods, period{e, span{periods[len(periods)-1].to, time.Now()}}) }
	for _, e := range schedule {
		if !slices.Contains(o.events, e.name) || e.name == crash.name {
			continue
		}
		if err := s.playEvent(ctx, o, e); err != nil {
			return fmt.Errorf("%s: %w", e.name, err)
		}
		if err := s.settle(ctx); err != nil {
			return fmt.Errorf("%s: %w", e.name, err)
		}
		endPeriod(e)
	}
	s.logf("final checks")
	alarms := falseAlarms()
	err := s.finishApplications(ctx, "")
	endPeriod(event{name: "end"})
	if err == nil && slices.Contains(o.events, crash.name) {
		err = s.playEvent(ctx, o, crash)
		endPeriod(crash)
	}
	if err == nil {
		err = s.stop(s.members...)
	}
	s.outcome = outcome{}
	for _, w := range s.workloads {
		s.outcome[w.name] = w.assess(periods)
	}
	s.outcome.printFindings(os.Stdout)
	return errors.Join(err, alarms, printTotals(os.Stdout, s.outcome), s.outcome.check())
}

// startApplications starts those of one event, or with an empty name those that run all the time.
func (s *soak) startApplications(ctx context.Context, o options, during string) error {
	for _, name := range o.applications {
		a := applications[name]
		if a.during == during && !(a.long && o.short) {
			s.workloads = append(s.workloads, newWorkload(ctx, name, s.cluster, o.seed))
		}
	}
	return s.eachDuring(during, func(w *workload) error { return applications[w.name].start(w.ctx, w) })
}

func (s *soak) eachDuring(event string, f func(*workload) error) error {
	return s.each(func(w *workload) error {
		if applications[w.name].during != event {
			return nil
		}
		return f(w)
	})
}

func (s *soak) playEvent(ctx context.Context, o options, e event) error {
	s.logf("%s", e.name)
	if err := s.startApplications(ctx, o, e.name); err != nil {
		return err
	}
	if err := e.play(s, ctx); err != nil {
		return err
	}
	return s.finishApplications(ctx, e.name)
}

func (s *soak) finishApplications(ctx context.Context, during string) error {
	return s.eachDuring(during, func(w *workload) error { return w.finish(ctx) })
}

// settle waits until all applications make progress. The short form has no time to wait for the preferred leaders too.
func (s *soak) settle(ctx context.Context) error {
	if s.short {
		return s.recovered(ctx)
	}
	return s.awaitReturn(ctx)
}
