package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/checker"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

// effectWithin is how long the cluster may take for what an operator has asked for, if nothing else happens.
const effectWithin = 2 * time.Minute

// operate carries out the plan's steps one after the other. A judge begins when all steps before it are over, also
// those that run beside others.
func (r *run) operate(rng *rand.Rand) error {
	defer r.heal()
	var beside sync.WaitGroup
	defer beside.Wait()
	for _, s := range r.plan.Steps {
		mine := fork(rng)
		n := r.victim(s)
		if n == nil && s.Victim != "" {
			r.logf("nobody to strike: %s", s)
			continue
		}
		r.reap()
		do := func() { r.record(s, n, func() { faults[s.Fault](r, s, n, mine) }) }
		if s.Beside {
			beside.Go(do)
			r.pause(milli) // so that it has begun
			continue
		}
		if s.Fault == "judge" {
			beside.Wait()
		}
		do()
		if r.faulting.Err() != nil {
			return errors.New("that is the end of it")
		}
	}
	return nil
}

// demand asks the cluster for something as its operator and waits until it has taken effect. With Step.For the operator
// waits no longer than that, so that the next step comes in the middle of it.
func (r *run) demand(s Step, ask, done func(context.Context, *client.Admin) error) {
	within := s.For
	if within == 0 {
		within = effectWithin
	}
	ctx, cancel := context.WithTimeout(r.faulting, within)
	defer cancel()
	if err := ask(ctx, r.work.client.Admin()); err != nil {
		r.logf("%s: refused: %v", s.Fault, err)
		return
	}
	for {
		err := done(ctx, r.work.client.Admin())
		if err == nil {
			return
		}
		if sleep(ctx, 50*time.Millisecond) == nil {
			continue
		}
		if s.For == 0 && r.faulting.Err() == nil {
			r.problem("%s %s %s: no effect within %s: %v", s.Fault, s.Victim, s.What, within, err)
		}
		return
	}
}

// target reads what a reassignment asks for: "events/0=1,2".
func target(what string) (t client.PartitionTarget, err error) {
	name, brokers, _ := strings.Cut(what, "=")
	topic, partition, _ := strings.Cut(name, "/")
	p, err := strconv.ParseInt(partition, 10, 32)
	t.TopicPartition = client.TopicPartition{Topic: topic, Partition: int32(p)}
	for id := range strings.SplitSeq(brokers, ",") {
		n, e := strconv.ParseInt(id, 10, 32)
		t.Replicas, err = append(t.Replicas, int32(n)), errors.Join(err, e)
	}
	return t, err
}

// reassign moves a partition's replicas. It is over when these brokers, and no others, vote.
func reassign(r *run, s Step, _ *Node, _ *rand.Rand) {
	t, err := target(s.What)
	if err != nil {
		r.problem("reassign %q: %v", s.What, err)
		return
	}
	r.demand(s, func(ctx context.Context, a *client.Admin) error {
		errs, err := a.Reassign(ctx, []client.PartitionTarget{t})
		return errors.Join(append(errs, err)...)
	}, func(ctx context.Context, a *client.Admin) error {
		d, err := a.DescribeTopic(ctx, t.Topic)
		if err != nil || int(t.Partition) >= len(d.Partitions) {
			return errors.Join(err, errors.New("there is no such partition"))
		}
		p := d.Partitions[t.Partition]
		if !slices.Equal(p.Replicas, t.Replicas) || !sameBrokers(p.Voters, t.Replicas) {
			return fmt.Errorf("replicas on %v, voters %v", p.Replicas, p.Voters)
		}
		return nil
	})
}

func sameBrokers(a, b []int32) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// drain decommissions a broker.
func drain(r *run, s Step, n *Node, _ *rand.Rand) {
	r.demand(s, func(ctx context.Context, a *client.Admin) error {
		_, err := a.Decommission(ctx, int32(n.ID))
		return err
	}, func(ctx context.Context, a *client.Admin) error {
		st, err := a.Status(ctx)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(st.Brokers, func(b client.BrokerStatus) bool { return b.ID == int32(n.ID) })
		if at < 0 || st.Brokers[at].State != client.BrokerDrained {
			return fmt.Errorf("not drained: %+v, %v", st.Brokers, st.Problems)
		}
		return nil
	})
}

// takeBack recommissions a broker.
func takeBack(r *run, s Step, n *Node, _ *rand.Rand) {
	r.demand(s, func(ctx context.Context, a *client.Admin) error { return a.Recommission(ctx, int32(n.ID)) }, atOnce)
}

func atOnce(context.Context, *client.Admin) error { return nil }

// join starts the machine that is not yet part of the cluster.
func join(r *run, s Step, _ *Node, _ *rand.Rand) {
	if n := r.join(); n != nil && s.For == 0 {
		if err := n.Await(readyWithin); err != nil {
			r.problem("join: %v", err)
		}
	}
}

// rebalance has replicas and leaderships spread over the brokers that there are.
func rebalance(r *run, s Step, _ *Node, _ *rand.Rand) {
	r.demand(s, func(ctx context.Context, a *client.Admin) error {
		_, err := a.Rebalance(ctx, false)
		return err
	}, func(ctx context.Context, a *client.Admin) error {
		plan, err := a.Rebalance(ctx, true)
		if err == nil && len(plan.Moves) > 0 {
			err = fmt.Errorf("%d moves are left", len(plan.Moves))
		}
		return err
	})
}

// growRemade adds partitions to the operator's own topic.
func growRemade(r *run, s Step, _ *Node, _ *rand.Rand) {
	total := r.work.remadePartitions.Load() + int32(s.Amount)
	r.demand(s, func(ctx context.Context, a *client.Admin) error {
		_, err := a.CreatePartitions(ctx, remadeTopic, total)
		return err
	}, func(context.Context, *client.Admin) error {
		r.work.remadePartitions.Store(total)
		return nil
	})
}

// remake deletes the operator's own topic and makes it again at once under its name, while clients write to it. It does
// not stop halfway: it ends when the topic is there again.
func remake(r *run, s Step, _ *Node, _ *rand.Rand) {
	r.work.remadePartitions.Store(0) // the new topic may have fewer partitions, so nobody is to begin a write now
	r.work.lives.Remake(func() {
		err := r.eventually(effectWithin, func(ctx context.Context) error {
			err := r.work.client.Admin().DeleteTopic(ctx, remadeTopic)
			if errors.Is(err, client.CodeUnknownTopicOrPartition) {
				return nil
			}
			return err
		})
		if err == nil {
			err = r.eventually(effectWithin,
				func(ctx context.Context) error { return r.work.createRemade(ctx, int32(s.Amount)) })
		}
		if err != nil {
			r.problem("remake: %v", err)
		}
	})
	r.work.remadePartitions.Store(int32(s.Amount))
}

// alter changes a setting of a topic: "events segment.bytes=20000".
func alter(r *run, s Step, _ *Node, _ *rand.Rand) {
	topic, setting, _ := strings.Cut(s.What, " ")
	key, value, _ := strings.Cut(setting, "=")
	r.demand(s, func(ctx context.Context, a *client.Admin) error {
		_, err := a.AlterTopic(ctx, topic, map[string]string{key: value}, nil)
		return err
	}, atOnce)
}

// replace exchanges a machine for one with the same number and an empty disk. A sensible operator does so only while
// everything has enough replicas elsewhere.
func replace(r *run, s Step, n *Node, rng *rand.Rand) {
	if err := r.spare(n); err != nil {
		r.logf("broker %d is not replaced: %v", n.ID, err)
		return
	}
	wipe(r, s, n, rng)
}

// spare returns nil if a broker's disk can be lost without loss of records: each partition has a majority of its voters
// on other brokers.
func (r *run) spare(n *Node) error {
	ctx, cancel := context.WithTimeout(r.faulting, 5*time.Second)
	defer cancel()
	if err := r.sound(ctx); err != nil {
		return err
	}
	a := r.work.client.Admin()
	topics, err := a.ListTopics(ctx, true)
	for _, t := range topics {
		d, err := a.DescribeTopic(ctx, t.Topic)
		if err != nil {
			return err
		}
		for _, p := range d.Partitions {
			if len(p.Voters) < 3 && slices.Contains(p.Voters, int32(n.ID)) {
				return fmt.Errorf("%s/%d has voters %v", t.Topic, p.Partition, p.Voters)
			}
		}
	}
	return err
}

// check waits until the cluster's status has no problem, and no longer than that.
func check(r *run, _ Step, _ *Node, _ *rand.Rand) {
	if err := r.eventually(healthyWithin, r.sound); err != nil {
		r.problem("check: %v", err)
	}
}

// restartAll stops brokers in order and starts them again, all at the same time.
func restartAll(r *run, s Step, _ *Node, _ *rand.Rand) {
	done := make(chan struct{})
	nodes := r.c.Members()
	for _, n := range nodes {
		go func() {
			if err := n.Stop(10 * time.Second); err != nil {
				r.logf("stopping broker %d: %v", n.ID, err)
			}
			done <- struct{}{}
		}()
	}
	for range nodes {
		<-done
	}
	r.pause(s.For)
	r.startAll(nodes...)
}

// judge waits until the cluster is as it should be, and reads everything that was acknowledged. Clients go on working,
// but less.
func judge(r *run, _ Step, _ *Node, _ *rand.Rand) {
	r.work.calm.Store(true)
	defer r.work.calm.Store(false)
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"ready", func() error { return r.eventually(readyWithin, func(context.Context) error { return r.ready() }) }},
		{"served", r.served},
		{"sound", func() error { return r.eventually(healthyWithin, r.sound) }},
		{"readable", r.readable},
		{"unharmed", r.explained},
	} {
		if err := step.do(); err != nil {
			r.problem("judging, %s: %v", step.name, err)
			r.heal()
			return
		}
	}
}

// sound is nil when the cluster has no problem, and no broker is away.
func (r *run) sound(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	s, err := r.work.client.Admin().Status(ctx)
	if err != nil {
		return err
	}
	for _, p := range s.Problems {
		return fmt.Errorf("%s: %s", p.TopicPartition, p.Problem)
	}
	for _, b := range s.Brokers {
		if b.State == client.BrokerFailed || b.State == client.BrokerLeft {
			return fmt.Errorf("broker %d is %s", b.ID, b.State)
		}
	}
	return nil
}

// readable reads all partitions while clients go on working on them.
func (r *run) readable() error {
	c, err := r.work.newClient()
	if err != nil {
		return err
	}
	defer c.Close()
	session := fmt.Sprintf("judge at %s", r.rec.Now())
	for _, p := range r.work.known() {
		acked := r.rec.Acknowledged(p)
		var final history.Final
		err := r.eventually(readWithin, func(ctx context.Context) (err error) {
			start := r.rec.Now()
			if final, err = r.readNow(ctx, c, p); err == nil {
				r.rec.Poll(history.Poll{Span: r.rec.Since(start), Session: session, Partition: p, Records: final.Records})
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		if lost := checker.Lost(acked, final); len(lost) > 0 {
			return fmt.Errorf("%s, with %d to %d: %v", p, final.LogStart, final.LogStart+int64(len(final.Records)), lost)
		}
	}
	return nil
}
