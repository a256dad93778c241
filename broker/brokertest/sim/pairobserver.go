package sim

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

const (
	// observedTopic has the same replicas in all runs, and a writer for each partition.
	observedTopic = "observed"
	// needAfter is the wait from which a broker may have a reason to disconnect a client.
	needAfter = 2 * second
)

// observer gathers the Outcome of one run of a pair. stop ends its goroutines and connections.
type observer struct {
	r      *run
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	queues []idleQueue
	causes map[*Node]string // why each broker is set aside, without durations

	mu     sync.Mutex
	began  time.Time // zero before the fault
	out    Outcome
	stored map[int32][]history.Read // the acknowledged records, by partition
	// expired has the losses that follow from the expiry of each broker's leases.
	expired map[*Node][]string
}

func (r *run) newObserver() *observer {
	o := &observer{r: r, causes: map[*Node]string{}, stored: map[int32][]history.Read{},
		expired: map[*Node][]string{},
		out:     Outcome{Losses: map[string]time.Duration{}, Writes: map[string][]time.Duration{}}}
	o.ctx, o.cancel = context.WithCancel(context.Background())
	return o
}

func (o *observer) start() error {
	setting := map[string]string{metadata.AutoSetAside: fmt.Sprint(!o.r.plan.Pair.Control)}
	if err := o.r.running().AlterBroker(o.ctx, api.AlterBrokerRequest{Broker: api.NoBroker, Set: setting}); err != nil {
		return err
	}
	placement := observedPlacement(o.r.plan.Founders)
	// The idle clients create the topics that hold the leases. The seed decides where, through the brokers' load.
	if extra := placement[:(o.r.plan.Seed-1)%3]; len(extra) > 0 {
		if err := o.r.createPlaced("unused", extra, nil); err != nil {
			return err
		}
	}
	for _, n := range o.r.c.Members() {
		if err := o.connectIdleClients(n); err != nil {
			return fmt.Errorf("idle clients of broker %d: %w", n.ID, err)
		}
	}
	if err := o.r.createPlaced(observedTopic, placement, nil); err != nil {
		return err
	}
	for p, replicas := range placement {
		if err := o.startWriter(int32(p), replicas); err != nil {
			return err
		}
	}
	return nil
}

func (o *observer) stop() {
	o.cancel()
	o.wg.Wait()
}

// observedPlacement lets each broker lead one partition, or two with different followers if there is a choice.
func observedPlacement(brokers int) (all [][]api.BrokerID) {
	id := func(i int) api.BrokerID { return api.BrokerID(1 + i%brokers) }
	for i := range brokers {
		all = append(all, []api.BrokerID{id(i), id(i + 1), id(i + 2)})
		if brokers > 3 {
			all = append(all, []api.BrokerID{id(i), id(i + 2), id(i + 3)})
		}
	}
	return all
}

func observedName(partition int32, replicas []api.BrokerID) string {
	return fmt.Sprintf("%s/%d on the brokers %v", observedTopic, partition, replicas)
}

func (r *run) createPlaced(topic string, replicas [][]api.BrokerID, settings map[string]string) error {
	req := api.CreateTopicRequest{Name: topic, Assignment: replicas, Settings: settings}
	_, err := r.running().CreateTopic(r.work.ctx, req)
	return err
}

// startWriter gives each partition a client of its own, so that no partition waits for another.
func (o *observer) startWriter(partition int32, replicas []api.BrokerID) error {
	c, err := client.New(o.r.newSite(int(replicas[0])-1, "").addrs(7070), o.r.c.dialFrom(proberHost))
	if err != nil {
		return err
	}
	context.AfterFunc(o.ctx, func() { _ = c.Close() })
	producer, err := c.NewProducer(client.WithPartitioner(client.Manual()), client.WithLinger(0))
	if err != nil {
		return err
	}
	name := observedName(partition, replicas)
	o.mu.Lock()
	o.out.Writes[name] = nil
	o.mu.Unlock()
	o.wg.Go(func() {
		for n := 0; o.ctx.Err() == nil; n++ {
			rec := &client.Record{Topic: observedTopic, Partition: partition, Value: fmt.Append(nil, n)}
			if err := producer.Produce(o.ctx, rec); err == nil {
				o.acknowledged(name, rec)
			}
			_ = sleep(o.ctx, writeEvery)
		}
	})
	return nil
}

func (o *observer) acknowledged(name string, rec *client.Record) {
	o.mu.Lock()
	defer o.mu.Unlock()
	read := history.Read{Offset: rec.Offset, Value: string(rec.Value)}
	o.stored[rec.Partition] = append(o.stored[rec.Partition], read)
	if !o.began.IsZero() {
		o.out.Writes[name] = append(o.out.Writes[name], time.Since(o.began))
	}
}

// lose notes a loss, unless the observation is over.
func (o *observer) lose(what string, at time.Time, cause any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.ctx.Err() != nil:
	case o.began.IsZero():
		o.r.problem("before the fault, %s: %v", what, cause)
	default:
		o.r.logf("%s: %v", what, cause)
		o.out.Losses[what] = at.Sub(o.began)
	}
}

func (o *observer) hasLost(what string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, lost := o.out.Losses[what]
	return lost
}

// align waits for the time at which the fault of the repeated run began, and requires the layout of that run.
func (o *observer) align() error {
	first := o.r.plan.Pair.Repeats
	if first != nil {
		time.Sleep(first.Began - o.r.rec.Now())
	}
	o.out.Began = o.r.rec.Now()
	o.out.Layout = o.r.layout()
	if first == nil {
		return nil
	}
	return o.out.Layout.matches(first.Layout)
}

func (o *observer) begin() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.began = time.Now()
}

// noteLeaders records who leads the observed partitions when the second fault begins.
func (o *observer) noteLeaders() {
	o.out.Second, o.out.Leaders = time.Since(o.began), map[string]api.BrokerID{}
	for p, replicas := range observedPlacement(o.r.plan.Founders) {
		tp := api.TopicPartition{Topic: observedTopic, Partition: int32(p)}
		for _, n := range o.r.c.Members() {
			b := n.Up()
			if b == nil {
				continue
			}
			if status, _ := b.LocalReplica(tp); status.Ready {
				o.out.Leaders[observedName(tp.Partition, replicas)] = n.ID
			}
		}
	}
}

var durations = regexp.MustCompile(`[\d.]+ ?(s|ms|min)\b`)

// noteAside records which brokers are set aside, and why. Later changes of the cause are only in the timeline.
func (o *observer) noteAside() {
	for _, n := range o.r.c.Members() {
		b := n.Up()
		if b == nil || o.began.IsZero() {
			continue
		}
		_, cause, aside := strings.Cut(fmt.Sprint(b.CaughtUp()), "set aside")
		kind := durations.ReplaceAllString(cause, "")
		if kind == o.causes[n] {
			continue
		}
		wasAside := o.causes[n] != ""
		o.causes[n] = kind
		text := fmt.Sprintf("broker %d is in service again", n.ID)
		if aside {
			text = fmt.Sprintf("broker %d is set aside%s", n.ID, cause)
		}
		o.r.logf("%s", text)
		if aside != wasAside {
			o.out.Aside = append(o.out.Aside, fmt.Sprintf("%6.1f s: %s", time.Since(o.began).Seconds(), text))
		}
	}
}

// finish completes the Outcome once the cluster has recovered. A sick broker may send its Kafka clients and its active
// clients elsewhere, so those count only on the other brokers.
func (o *observer) finish(ps *probers, sick []*Node) error {
	o.out.Observed = time.Since(o.began)
	for _, p := range ps.all {
		f := p.firstFailure()
		needless := p.leased && f.err != nil && f.round > 0 && f.waited < needAfter
		if needless && !slices.Contains(sick, p.home) {
			o.lose(fmt.Sprintf("the %s failed without a wait", p), f.at, f.err)
		}
	}
	o.checkQueues()
	if err := o.checkWills(); err != nil {
		return fmt.Errorf("reading the wills: %w", err)
	}
	o.stop()
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, n := range sick {
		delete(o.out.Losses, disconnected(idleKafka, n))
		o.out.Expired = append(o.out.Expired, o.expired[n]...)
	}
	o.r.outcome = &o.out
	return nil
}

// checkStored requires each acknowledged record, whatever the other run has lost. The observer must have stopped.
func (o *observer) checkStored() error {
	ctx, cancel := context.WithTimeout(context.Background(), readWithin)
	defer cancel()
	for id, acknowledged := range o.stored {
		p := history.Partition{Topic: observedTopic, ID: id}
		final, err := o.r.readNow(ctx, o.r.work.client, p)
		if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		for _, rec := range acknowledged {
			if !slices.Contains(final.Records, rec) {
				return fmt.Errorf("%s has lost the record at offset %d", p, rec.Offset)
			}
		}
	}
	return nil
}
