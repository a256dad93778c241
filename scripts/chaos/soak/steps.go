package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

// steps are what the operator does. Each starts on a healthy cluster and leaves all members running.
var steps = map[string]func(*soak, context.Context) error{
	"add":             (*soak).add,
	"cold-start":      (*soak).coldStart,
	"drain":           (*soak).drain,
	"idle":            (*soak).idle,
	"kill-all":        (*soak).killAll,
	"kill-one":        (*soak).killOne,
	"move":            (*soak).move,
	"replace-disk":    (*soak).replaceDisk,
	"rolling-restart": (*soak).rollingRestart,
	"settings":        (*soak).changeSettings,
}

// shuffled returns the members in random order.
func (s *soak) shuffled() (brokers []int) {
	for _, at := range s.rng.Perm(len(s.members)) {
		brokers = append(brokers, s.members[at])
	}
	return brokers
}

func (s *soak) victim() int {
	i := s.shuffled()[0]
	s.logf("  broker %d", i+1)
	return i
}

// idle lets brokers run long enough for their periodic work: retention, compaction and scrubbing.
func (s *soak) idle(ctx context.Context) error { return measure.Pause(ctx, 30*time.Second) }

func (s *soak) killOne(ctx context.Context) error { return s.crash(ctx, s.victim()) }

func (s *soak) killAll(ctx context.Context) error { return s.crash(ctx, s.shuffled()...) }

func (s *soak) crash(ctx context.Context, brokers ...int) error {
	s.kill(brokers...)
	if err := measure.Pause(ctx, time.Duration(s.rng.IntN(3000))*time.Millisecond); err != nil {
		return err
	}
	return s.start(ctx, brokers...)
}

func (s *soak) rollingRestart(ctx context.Context) error {
	for _, i := range s.shuffled() {
		if err := s.restart(ctx, i); err != nil {
			return err
		}
		if err := eventually(ctx, func(ctx context.Context) error { return s.ready(ctx, i) }); err != nil {
			return err
		}
	}
	return nil
}

// coldStart gives a broker the chance to serve stale metadata. A clean restart writes a metadata snapshot. Workloads
// then change the metadata, all brokers are killed, and the broker with the snapshot runs without a quorum for a while.
func (s *soak) coldStart(ctx context.Context) error {
	const aloneFor = 3 * time.Second
	lone := s.victim()
	if err := s.each(func(w *workload) error { return eventually(ctx, w.coldStart.beforeSnapshot) }); err != nil {
		return err
	}
	if err := s.restart(ctx, s.members...); err != nil {
		return err
	}
	if err := s.each(func(w *workload) error { return eventually(ctx, w.coldStart.afterSnapshot) }); err != nil {
		return err
	}
	s.kill(s.members...)
	started := make(chan error, 1)
	go func() { started <- s.start(ctx, lone) }()
	err := eventually(ctx, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.procs.Addrs()[lone])
		if err != nil {
			return err
		}
		return conn.Close()
	})
	for _, w := range s.workloads {
		w.coldStart.whileAlone(lone)
	}
	if err = errors.Join(err, measure.Pause(ctx, aloneFor)); err == nil {
		err = s.start(ctx, without(s.members, lone)...)
	}
	return errors.Join(err, <-started)
}

func without(brokers []int, i int) []int {
	return slices.DeleteFunc(slices.Clone(brokers), func(b int) bool { return b == i })
}

func (s *soak) replaceDisk(ctx context.Context) error {
	i := s.victim()
	s.kill(i)
	if err := os.RemoveAll(s.procs.Dir(i)); err != nil {
		return err
	}
	return s.start(ctx, i)
}

// join starts the spare broker, if there is one, with an empty disk.
func (s *soak) join(ctx context.Context) error {
	for i := range brokersMax {
		if !slices.Contains(s.members, i) {
			s.logf("  broker %d joins", i+1)
			s.members = append(s.members, i)
			if err := s.start(ctx, i); err != nil {
				return err
			}
		}
	}
	return eventually(ctx, s.healthy)
}

// add grows the cluster to four brokers and rebalances it. The moves may go on during the next step.
func (s *soak) add(ctx context.Context) error {
	if err := s.join(ctx); err != nil {
		return err
	}
	return eventually(ctx, func(ctx context.Context) error {
		_, err := s.admin.Rebalance(ctx, false)
		return err
	})
}

// drain decommissions one of four brokers, which becomes the spare.
func (s *soak) drain(ctx context.Context) error {
	if err := s.join(ctx); err != nil {
		return err
	}
	i := s.victim()
	err := eventually(ctx, func(ctx context.Context) error {
		_, err := s.admin.Decommission(ctx, int32(i+1))
		return err
	})
	if err != nil {
		return err
	}
	drained := func(b client.BrokerStatus) bool { return int(b.ID) == i+1 && b.State == client.BrokerDrained }
	err = eventually(ctx, func(ctx context.Context) error {
		status, err := s.admin.Status(ctx)
		if err == nil && !slices.ContainsFunc(status.Brokers, drained) {
			err = fmt.Errorf("broker %d is not drained: %+v", i+1, status)
		}
		return err
	})
	if err != nil {
		return err
	}
	s.members = without(s.members, i)
	return errors.Join(s.stop(i), os.RemoveAll(s.procs.Dir(i)))
}

// move reassigns partitions and kills a broker while they move.
func (s *soak) move(ctx context.Context) error {
	if err := s.join(ctx); err != nil {
		return err
	}
	topics, err := s.someTopics(ctx, true)
	if err != nil {
		return err
	}
	var targets []client.PartitionTarget
	for _, topic := range topics {
		target := client.PartitionTarget{TopicPartition: client.TopicPartition{Topic: topic}}
		for _, i := range s.shuffled()[:replicas] {
			target.Replicas = append(target.Replicas, int32(i+1))
		}
		targets = append(targets, target)
	}
	err = eventually(ctx, func(ctx context.Context) error {
		errs, err := s.admin.Reassign(ctx, targets)
		return errors.Join(append(errs, err)...)
	})
	if err != nil {
		return err
	}
	if err := s.killOne(ctx); err != nil {
		return err
	}
	return eventually(ctx, func(ctx context.Context) error {
		moving, err := s.admin.Reassignments(ctx)
		if len(moving) > 0 {
			return fmt.Errorf("unfinished reassignments: %+v", moving)
		}
		return err
	})
}

// changeSettings changes settings of topics and brokers, and a quota. None of them affects what workloads may expect.
func (s *soak) changeSettings(ctx context.Context) error {
	topics, err := s.someTopics(ctx, false)
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(topics, func(t string) bool { return t == importedTopic }) // it has its source's settings
	oneOf := func(values ...string) string { return values[s.rng.IntN(len(values))] }
	ofTopics := map[string]string{
		"segment.bytes":    oneOf("65536", "131072", "1048576"),
		"compression.type": oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"),
	}
	ofBrokers := map[string]string{
		"log.roll.ms":                     oneOf("10000", "60000", "3600000"),
		"log.cleaner.min.cleanable.ratio": oneOf("0.01", "0.1", "0.5"),
		"auto.leader.rebalance.enable":    oneOf("true", "false"),
	}
	rate := float64(int(1<<20) << s.rng.IntN(4))
	quota := client.Quota{User: appUser, Limits: map[string]float64{client.ProduceRate: rate, client.FetchRate: rate}}
	return eventually(ctx, func(ctx context.Context) error {
		for _, topic := range topics {
			if _, err := s.admin.AlterTopic(ctx, topic, ofTopics, nil); err != nil {
				return err
			}
		}
		return errors.Join(s.admin.AlterBrokerSettings(ctx, -1, ofBrokers, nil), s.admin.AlterQuota(ctx, quota))
	})
}

// someTopics picks half of the topics.
func (s *soak) someTopics(ctx context.Context, internal bool) (names []string, err error) {
	var topics []client.TopicSummary
	err = eventually(ctx, func(ctx context.Context) (err error) {
		topics, err = s.admin.ListTopics(ctx, internal)
		return err
	})
	for _, at := range s.rng.Perm(len(topics))[:(len(topics)+1)/2] {
		names = append(names, topics[at].Topic)
	}
	return names, err
}
