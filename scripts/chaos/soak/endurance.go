package main

// The endurance run shows that nothing in a broker grows with time. It injects no faults, and has these phases:
//
//  1. A few visits of each kind make the brokers create their internal topics. The idle brokers are the baseline.
//  2. The steady workloads and the visits run. The samples after the warm-up must be flat.
//  3. The clients leave, and the topics of the steady workloads are deleted. What visits have abandoned must expire,
//     and the brokers must return to the baseline.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	enduranceTime = time.Hour
	// enduranceTimeMin has a warm-up in which the first groups and segments expire.
	enduranceTimeMin = 5 * time.Minute
	// enduranceSlowdown stretches the pauses of the steady workloads, so that the machine is mostly idle.
	enduranceSlowdown = 4
	// fixedExpiry exceeds the five minutes for which brokers keep SQS deduplication IDs and list disconnected clients.
	fixedExpiry = 6 * time.Minute
	// idleSampleEvery and baselineSamples apply while there are no clients.
	idleSampleEvery, baselineSamples = 10 * time.Second, 3
)

// steadyWorkloads neither add partitions nor need records that retention has deleted.
var steadyWorkloads = []string{"amqp", "amqp10", "groups", "http", "kinesis", "mqtt", "openwire", "pubsub", "pulsar",
	"retention", "share-group", "sqs-fifo", "sqs-standard", "stomp"}

// enduranceCommand shortens a broker's expiry times, and shrinks its cache so that the warm-up fills it. It also makes
// heap profiles fine enough to locate one megabyte, and collections so rare that writing a profile starts none. Such a
// collection would count the profile as live heap.
func enduranceCommand(argv []string) []string {
	env := []string{"env", "GODEBUG=" + cmp.Or(os.Getenv("GODEBUG"), "memprofilerate=131072"), "GOGC=500"}
	return slices.Concat(env, argv, []string{"--offsets-retention=1m",
		"--transactional-id-expiration=30s", "--tail-cache-bytes=512KiB", "--compare-every=1m", "--scrub-every=1m"})
}

// shortenRetention alters each topic, because SQS queues and Kinesis streams do not follow the cluster's default.
func (c *cluster) shortenRetention(ctx context.Context) error {
	return c.eachTopic(ctx, func(ctx context.Context, name string) error {
		_, err := c.admin.AlterTopic(ctx, name, map[string]string{"retention.ms": "60000", "segment.ms": "20000"}, nil)
		return err
	})
}

func warmUp(total time.Duration) time.Duration { return max(total/4, min(total/2, fixedExpiry)) }

// endurance is the state of the run, for the operator's goroutine.
type endurance struct {
	*soak
	sampler *sampler
	results results
	lasting map[string]bool // the topics of the baseline
}

func (s *soak) endure(ctx context.Context, o options) error {
	sampler, err := newSampler(s.cluster, o.logDir())
	if err != nil {
		return err
	}
	s.logf("samples and profiles: %s", o.logDir())
	e := &endurance{soak: s, sampler: sampler, lasting: map[string]bool{}}
	err = e.runPhases(ctx, o)
	return errors.Join(err, e.results.check(os.Stdout), sampler.close())
}

func (e *endurance) runPhases(ctx context.Context, o options) error {
	visitors := newWorkload(ctx, "visits", e.cluster, o.seed)
	if err := e.takeBaseline(ctx, visitors); err != nil {
		return fmt.Errorf("baseline: %w", err)
	}
	if err := e.startWorkloads(ctx, o); err != nil {
		return err
	}
	if err := e.shortenRetention(ctx); err != nil {
		return err
	}
	e.workloads = append(e.workloads, visitors)
	startVisits(visitors, &e.sampler.timings)
	visitors.send(controlEvery, func(int) error { return e.sampler.timeControl(ctx) })
	if err := e.sampleTraffic(ctx, o.time); err != nil {
		return err
	}
	stalled := e.recovered(ctx)
	e.logf("the clients leave")
	unfinished := e.each(func(w *workload) error {
		defer w.cancel()
		return w.finish(ctx)
	})
	return errors.Join(stalled, unfinished, e.awaitReturn(ctx))
}

func (e *endurance) takeBaseline(ctx context.Context, visitors *workload) error {
	settings := map[string]string{"mqtt.session.expiry.ms": "60000"}
	if err := e.admin.AlterBrokerSettings(ctx, -1, settings, []string{"log.segment.bytes"}); err != nil {
		return err
	}
	if err := prepareVisits(ctx, visitors); err != nil {
		return err
	}
	if err := fillRoutingHistory(ctx, visitors); err != nil {
		return err
	}
	for range baselineSamples {
		got, err := e.sampler.takeAfter(ctx, idleSampleEvery, "baseline")
		if err != nil {
			return err
		}
		for s, before := range e.results.baseline {
			if s.quantity == liveHeap { // one sample may include the buffers of a profile
				got[s] = min(got[s], before)
			}
		}
		e.results.baseline = got
	}
	return e.eachTopic(ctx, func(_ context.Context, name string) error {
		e.lasting[name] = true
		return nil
	})
}

func (e *endurance) sampleTraffic(ctx context.Context, total time.Duration) error {
	began, every := time.Now(), min(total/30, 25*time.Second)
	e.logf("warm-up of %s", warmUp(total))
	for at := every; at <= total; at += every {
		if time.Since(began) > at { // the last sample has taken too long
			continue
		}
		label := fmt.Sprintf("minute-%02d", int(at.Minutes()))
		got, err := e.sampler.takeAfter(ctx, time.Until(began.Add(at)), label)
		if err != nil {
			return err
		}
		if at > warmUp(total) {
			e.results.steady = append(e.results.steady, got)
			e.results.span = at - warmUp(total)
		}
		if at%(5*time.Minute) < every {
			e.logf("broker 1 has %.1f MiB of live heap and %.0f goroutines", got[series{liveHeap, brokerName(0)}],
				got[series{goroutines, brokerName(0)}])
		}
	}
	return nil
}

// awaitReturn samples until the brokers are back at the baseline, or until everything should have expired.
func (e *endurance) awaitReturn(ctx context.Context) (err error) {
	err = e.deleteTopics(ctx, func(name string) bool { return !strings.Contains(name, visitPrefix) && !e.lasting[name] })
	err = errors.Join(err, e.deleteGroup(ctx, sharersGroup)) // as in Kafka, a share group does not expire
	for deadline := time.Now().Add(fixedExpiry); err == nil && time.Now().Before(deadline); {
		e.results.end, err = e.sampler.takeAfter(ctx, idleSampleEvery, "end")
		if e.results.returned() {
			break
		}
	}
	return err
}

func (c *cluster) deleteTopics(ctx context.Context, selected func(name string) bool) error {
	return c.eachTopic(ctx, func(ctx context.Context, name string) error {
		if !selected(name) {
			return nil
		}
		return c.admin.DeleteTopic(ctx, name)
	})
}

func (c *cluster) deleteGroup(ctx context.Context, name string) error {
	return eventually(ctx, func(ctx context.Context) error {
		groups, err := c.admin.ListGroups(ctx)
		for _, g := range groups {
			if g.Group == name {
				return c.admin.DeleteGroup(ctx, name)
			}
		}
		return err
	})
}

func (c *cluster) eachTopic(ctx context.Context, f func(ctx context.Context, name string) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return eventually(ctx, func(context.Context) error {
		topics, err := c.admin.ListTopics(ctx, false)
		for _, t := range topics {
			err = errors.Join(err, f(ctx, t.Topic))
		}
		return err
	})
}
