package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/checker"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	remadeTopic = "remade" // which the operator deletes and makes again, and grows
	remadePause = 20 * time.Millisecond
	fourth      = 3
)

// operated is the operator's own topic.
type operated struct {
	lives      history.Lives
	partitions atomic.Int32 // how many to write to
}

func (o *operated) partition(i int32) history.Partition {
	return history.Partition{Topic: remadeTopic, ID: i, Life: o.lives.Since(o.lives.Mark())[0]}
}

// operator does what operators do, at random, while brokers end and restart, and judges after each round.
func operator(ctx context.Context, e *env) error {
	o := &operated{}
	if err := o.create(ctx, e, 1); err != nil {
		return err
	}
	if err := o.write(e.work); err != nil {
		return err
	}
	err := rounds(func(ctx context.Context, e *env) error {
		if err := e.fault(ctx, "operator", nobody, func() error { return o.round(ctx, e) }); err != nil {
			return err
		}
		return o.judge(ctx, e)
	})(ctx, e)
	for i := range o.partitions.Load() {
		e.more = append(e.more, o.partition(i))
	}
	return errors.Join(err, e.takeBack(ctx))
}

func (o *operated) create(ctx context.Context, e *env, partitions int32) error {
	_, err := e.client.Admin().CreateTopic(ctx,
		client.TopicSpec{Name: remadeTopic, Partitions: partitions, ReplicationFactor: 3})
	if err == nil {
		o.partitions.Store(partitions)
	}
	return err
}

// write sends records to all partitions, whatever becomes of them, until the workload stops.
func (o *operated) write(w *workload) error {
	p, err := w.producer(client.WithPartitioner(client.Manual()))
	if err != nil {
		return err
	}
	w.wg.Go(func() {
		for seq := int64(1); w.ctx.Err() == nil; seq++ {
			for i := range o.partitions.Load() {
				op := history.Produce{
					Producer: "remade", Seq: seq, Partition: history.Partition{Topic: remadeTopic, ID: i},
					Value: fmt.Sprintf("remade-%d-%d", i, seq), Expected: history.Unassigned,
				}
				mark, start := o.lives.Mark(), w.rec.Now()
				p.ProduceAsync(context.Background(), &client.Record{Topic: remadeTopic, Partition: i, Value: []byte(op.Value)},
					func(r *client.Record, err error) {
						w.produceDoneIn(o.lives.Since(mark), op, start, r.Offset, err)
					})
			}
			_ = measure.Pause(w.ctx, remadePause)
		}
	})
	return nil
}

// round does one thing. Soon after, it ends or restarts brokers, whether the cluster is through with it or not. A
// refusal is no failure.
func (o *operated) round(ctx context.Context, e *env) error {
	did, err := o.ask(ctx, e)
	if err != nil {
		did += " (refused: " + client.CodeOf(err).String() + ")"
	}
	if err := measure.Pause(ctx, time.Duration(e.rnd.IntN(3000))*time.Millisecond); err != nil {
		return err
	}
	what, err := e.strikeSome(ctx)
	e.notes = append(e.notes, did+", "+what)
	return err
}

func (o *operated) ask(ctx context.Context, e *env) (what string, err error) {
	ctx, cancel := context.WithTimeout(ctx, healthWithin)
	defer cancel()
	a := e.client.Admin()
	switch at := e.rnd.IntN(14); {
	case at < 5:
		t := client.PartitionTarget{TopicPartition: client.TopicPartition{Topic: eventsTopic,
			Partition: int32(e.rnd.IntN(eventsPartitions))}}
		for _, i := range e.rnd.Perm(e.n)[:1+e.rnd.IntN(3)] {
			t.Replicas = append(t.Replicas, int32(i+1))
		}
		errs, err := a.Reassign(ctx, []client.PartitionTarget{t})
		return fmt.Sprintf("reassign %s to %v", t.TopicPartition, t.Replicas), errors.Join(append(errs, err)...)
	case at < 7:
		return "delete and make again", o.remake(ctx, e, int32(1+e.rnd.IntN(3)))
	case at == 7:
		total := o.partitions.Load() + 1
		if _, err = a.CreatePartitions(ctx, remadeTopic, total); err == nil {
			o.partitions.Store(total)
		}
		return "grow", err
	case at == 8:
		_, err = a.AlterTopic(ctx, eventsTopic,
			map[string]string{"segment.bytes": fmt.Sprint(65536 + e.rnd.IntN(65536))}, nil)
		return "alter", err
	case at == 9 && e.n == startingBrokers:
		e.n++
		return "the fourth joins", e.start(ctx, fourth)
	case at == 10 && e.n > startingBrokers:
		id := int32(1 + e.rnd.IntN(e.n))
		_, err = a.Decommission(ctx, id)
		return fmt.Sprint("decommission ", id), err
	case at == 11:
		return "recommission", e.takeBack(ctx)
	case at >= 12:
		if i := e.rnd.IntN(e.n); e.dispensable(ctx, int32(i+1)) {
			return fmt.Sprint("replace ", i+1), e.replace(ctx, i)
		}
	}
	_, err = a.Rebalance(ctx, false)
	return "rebalance", err
}

// dispensable says that everything has a quorum without a broker's disk. Only the topic of events is ever reassigned to
// fewer than three brokers.
func (e *env) dispensable(ctx context.Context, id int32) bool {
	s, err := e.client.Admin().Status(ctx)
	if err != nil || len(slices.DeleteFunc(s.Brokers, func(b client.BrokerStatus) bool { return !b.MetadataVoter })) < 3 {
		return false
	}
	t, err := e.client.Admin().DescribeTopic(ctx, eventsTopic)
	return err == nil && !slices.ContainsFunc(t.Partitions, func(p client.PartitionDescription) bool {
		moving := !slices.Equal(slices.Sorted(slices.Values(p.Voters)), slices.Sorted(slices.Values(p.Replicas)))
		return moving || len(p.Voters) < 3 && slices.Contains(p.Voters, id)
	})
}

// replace puts a machine with an empty disk in the place of a broker.
func (e *env) replace(ctx context.Context, i int) error {
	e.cluster.Kill(i)
	if err := os.RemoveAll(e.cluster.Dir(i)); err != nil {
		return err
	}
	return e.start(ctx, i)
}

// remake deletes the topic and makes it again at once. It tries until the topic is there again.
func (o *operated) remake(ctx context.Context, e *env, partitions int32) (err error) {
	o.partitions.Store(0)
	o.lives.Remake(func() {
		for {
			err = e.client.Admin().DeleteTopic(ctx, remadeTopic)
			if err == nil || errors.Is(err, client.CodeUnknownTopicOrPartition) {
				err = o.create(ctx, e, partitions)
			}
			if err == nil || measure.Pause(ctx, 100*time.Millisecond) != nil {
				return
			}
		}
	})
	return err
}

// takeBack recommissions all brokers that were decommissioned.
func (e *env) takeBack(ctx context.Context) error {
	s, err := e.client.Admin().Status(ctx)
	for _, b := range s.Brokers {
		if b.State == client.BrokerDraining || b.State == client.BrokerDrained {
			err = errors.Join(err, e.client.Admin().Recommission(ctx, b.ID))
		}
	}
	return err
}

// strikeSome ends one, two or all brokers, by SIGKILL or in order, and starts them again.
func (e *env) strikeSome(ctx context.Context) (what string, err error) {
	victims := e.rnd.Perm(e.n)[:[]int{1, 2, e.n, e.n}[e.rnd.IntN(4)]]
	what = "kill"
	if e.rnd.IntN(3) == 0 {
		what = "restart"
	}
	if what == "restart" {
		err = e.cluster.StopSome(victims, stopWithin)
	} else {
		for _, i := range victims {
			e.cluster.Kill(i)
		}
	}
	starting, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	return fmt.Sprintf("%s %d of %d", what, len(victims), e.n), errors.Join(err, e.cluster.StartSome(starting, victims))
}

// judge waits until the cluster is healthy, reads everything that was acknowledged, and looks for replicas that were
// given up.
func (o *operated) judge(ctx context.Context, e *env) error {
	if err := errors.Join(e.settle(ctx, e.work), e.quarantined()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readBackWithin)
	defer cancel()
	var all []history.Partition
	for _, tp := range allPartitions() {
		all = append(all, partitionOf(tp))
	}
	for i := range o.partitions.Load() {
		all = append(all, o.partition(i))
	}
	for _, p := range all {
		acked := e.rec.Acknowledged(p)
		final, err := e.readNow(ctx, p)
		if err != nil {
			return fmt.Errorf("reading %s between two rounds: %w", p, err)
		}
		if lost := checker.Lost(acked, final); len(lost) > 0 {
			return fmt.Errorf("%s between two rounds: %v", p, lost)
		}
	}
	return nil
}

// quarantined finds replicas that a broker took for damaged. Nothing here damages any.
func (e *env) quarantined() error {
	for i := range e.n {
		data, err := os.ReadFile(e.cluster.LogFile(i))
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(data)) {
			// Brokers of earlier releases log "damaged".
			if strings.Contains(line, "the replica is corrupt") || strings.Contains(line, "the replica is damaged") {
				return fmt.Errorf("broker %d said: %s", i+1, strings.TrimSpace(line))
			}
		}
	}
	return nil
}
