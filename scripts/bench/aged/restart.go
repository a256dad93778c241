package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

const (
	restartPartitions, partitionsPerTopic, topicCreators = 5000, 500, 2
	// calmAfter is how long no leadership may begin before the cluster counts as calm.
	calmAfter = 5 * time.Second
	// The aims, in seconds, are for the whole size on two cores.
	leadersAim, calmAim = 10, 15
)

// restart creates many partitions, and starts all brokers again after an orderly stop and after SIGKILL.
func (t *trial) restart(ctx context.Context) error {
	partitions := t.scaled(restartPartitions)
	t.note("Partitions", float64(partitions))
	topics := (partitions + partitionsPerTopic - 1) / partitionsPerTopic
	create := func(i int) error {
		_, err := t.admin.CreateTopic(ctx, client.TopicSpec{Name: topicName(i), ReplicationFactor: 3,
			Partitions: int32(min(partitionsPerTopic, partitions-i*partitionsPerTopic))})
		return err
	}
	err := t.noteStart(ctx, "Creation", topics, func() error { return each(topics, topicCreators, create) })
	if err != nil {
		return err
	}
	startAll := func() error { return t.cluster.StartAll(ctx) }
	if err := t.timed("Orderly stop", func() error { return t.cluster.StopAll(t.timeout) }); err != nil {
		return err
	}
	if err := t.noteStart(ctx, "After an orderly stop", topics, startAll); err != nil {
		return err
	}
	if err := t.killAll(); err != nil {
		return err
	}
	return t.noteStart(ctx, "After SIGKILL", topics, startAll)
}

// noteStart records how long after the beginning of start every partition has a leader, and when the cluster is calm.
// Those times depend on what else the machine does, so it also records the CPU time of the brokers since they started.
func (t *trial) noteStart(ctx context.Context, name string, topics int, start func() error) error {
	return t.profiled(ctx, name, leadersAim*time.Second, func() error {
		began := time.Now()
		if err := start(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		// The brokers answer on the same processors, so more frequent requests would slow them.
		err := poll(ctx, 250*time.Millisecond, func() (bool, error) { return t.allHaveLeaders(ctx, topics) })
		if err != nil {
			return fmt.Errorf("%s: waiting for leaders: %w", name, err)
		}
		t.noteAim(name+", until all have leaders, s", time.Since(began).Seconds(), leadersAim)
		atLeaders, usedErr := t.used()
		t.note(name+", CPU until then, s", atLeaders.cpu.Seconds())
		elections, err := t.awaitCalm(ctx)
		if err := errors.Join(usedErr, err); err != nil {
			return fmt.Errorf("%s: waiting until no leadership changes: %w", name, err)
		}
		t.noteAim(name+", until calm, s", time.Since(began).Seconds(), calmAim)
		t.note(name+", leaderships", elections)
		atCalm, err := t.used()
		t.note(name+", CPU until calm, s", atCalm.cpu.Seconds())
		t.note(name+", resident memory of all brokers, MB", atCalm.resident/1e6)
		return err
	})
}

func (t *trial) allHaveLeaders(ctx context.Context, topics int) (bool, error) {
	leaderless := func(p client.PartitionDescription) bool { return p.HighWatermark < 0 }
	for i := range topics {
		d, err := t.admin.DescribeTopic(ctx, topicName(i))
		if err != nil || slices.ContainsFunc(d.Partitions, leaderless) {
			return false, err
		}
	}
	return true, nil
}

// awaitCalm returns how many leaderships have begun since the brokers started.
func (t *trial) awaitCalm(ctx context.Context) (float64, error) {
	changed, elections := time.Now(), -1.0
	err := poll(ctx, time.Second, func() (bool, error) {
		sum, err := t.cluster.Sum(ctx, "flotilla_leader_elections_total")
		if sum != elections {
			changed, elections = time.Now(), sum
		}
		return time.Since(changed) >= calmAfter, err
	})
	return elections, err
}
