package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/client"
)

const (
	skewedTopic   = "skewed"
	balanceWindow = 1500 * milli
)

// skew writes only to the partitions that broker 1 led at first. They have one replica, so balancing must copy them.
type skew struct {
	hot   []int32
	stop  atomic.Bool
	acked atomic.Int64 // records in each of hot
}

func balanceFaults() Plan {
	p := scenario("balance", fast,
		Step{At: 1740 * milli, Fault: "power", Victim: "1", For: 200 * milli},
		Step{At: 3500 * milli, Fault: "kill", Victim: "controller", For: 200 * milli},
		Step{At: 6500 * milli, Fault: "power-all", For: 100 * milli})
	p.Balance, p.Pace, p.Absent, p.MustCheck = true, 40*milli, allWork, []string{"records moved for load"}
	return p
}

func skewedValue(offset int64) string { return fmt.Sprint(offset, strings.Repeat(".", 3500)) }

func (r *run) startBalance() error {
	if !r.plan.Balance {
		return nil
	}
	w, admin := r.work, r.work.client.Admin()
	topic, err := admin.CreateTopic(w.ctx, client.TopicSpec{Name: skewedTopic, Partitions: 9, ReplicationFactor: 1})
	if err != nil {
		return err
	}
	for _, p := range topic.Partitions {
		if p.Replicas[0] == 1 {
			r.skew.hot = append(r.skew.hot, p.Partition)
		}
	}
	producer, err := w.client.NewProducer(client.WithPartitioner(client.Manual()))
	if err != nil {
		return err
	}
	w.wg.Go(func() {
		defer func() { _ = producer.Close(w.ctx) }()
		for ; sleep(w.ctx, 25*milli) == nil && !r.skew.stop.Load(); r.skew.acked.Add(1) {
			var records []*client.Record
			for _, p := range r.skew.hot {
				records = append(records,
					&client.Record{Topic: skewedTopic, Partition: p, Value: []byte(skewedValue(r.skew.acked.Load()))})
			}
			if err := producer.Produce(w.ctx, records...); err != nil {
				w.note("skewed producer", err)
				return
			}
		}
	})
	return admin.AlterBrokerSettings(w.ctx, -1, map[string]string{metadata.LoadBalanceMinRate: "20000",
		metadata.LoadBalanceWindow: strconv.FormatInt(balanceWindow.Milliseconds(), 10)}, nil)
}

// endBalance checks that each busy partition gets a broker of its own, stays there, and keeps its records.
func (r *run) endBalance() error {
	if !r.plan.Balance {
		return nil
	}
	defer r.skew.stop.Store(true)
	var brokers []int32
	spread := func(ctx context.Context) error {
		topic, err := r.work.client.Admin().DescribeTopic(ctx, skewedTopic)
		if err != nil {
			return err
		}
		brokers = nil
		for _, p := range r.skew.hot {
			brokers = append(brokers, topic.Partitions[p].Voters...)
		}
		if !sameBrokers(brokers, []int32{1, 2, 3}) {
			return fmt.Errorf("the busy partitions are on brokers %v", brokers)
		}
		return nil
	}
	if err := r.eventually(servedWithin, spread); err != nil {
		status, _ := r.work.client.Admin().Status(r.work.ctx)
		for _, b := range status.Brokers {
			r.logf("load of broker %d: %+v", b.ID, b.Load)
		}
		return err
	}
	settled := brokers
	if err := errors.Join(sleep(r.work.ctx, 3*balanceWindow), spread(r.work.ctx)); err != nil {
		return err
	}
	if !slices.Equal(brokers, settled) {
		return fmt.Errorf("the busy partitions moved from brokers %v to %v", settled, brokers)
	}
	for _, p := range r.skew.hot {
		if err := r.readSkewed(p); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) readSkewed(partition int32) error {
	ctx, cancel := context.WithTimeout(r.work.ctx, readWithin)
	defer cancel()
	consumer, err := r.work.client.NewConsumer()
	if err != nil {
		return err
	}
	defer func() { _ = consumer.Close() }()
	err = consumer.Assign(client.Assignment{Topic: skewedTopic, Partition: partition})
	for next, end := int64(0), r.skew.acked.Load(); err == nil && next < end; {
		var records []*client.Record
		records, err = consumer.Poll(ctx)
		for _, record := range records {
			if string(record.Value) != skewedValue(next) {
				return fmt.Errorf("%s/%d: record %d is %.10q", skewedTopic, partition, next, record.Value)
			}
			next++
		}
		r.checked("records moved for load", len(records))
	}
	return err
}
