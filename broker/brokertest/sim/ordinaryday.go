package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/client"
)

const (
	dayTopic      = "kept"
	dayPartitions = 3
	// dayShortTopics is how many topics are created and deleted.
	dayShortTopics = 100
	// dayRest exceeds the timeouts of the requests that a step may have left unanswered.
	dayRest = 15 * second
)

// dayRun is the state of a run with Plan.OrdinaryDay.
type dayRun struct {
	*run
	rng      *rand.Rand
	client   *client.Client
	producer *client.Producer
}

// runOrdinaryDay does what operators and clients do every day. Each warning of a broker is a problem, because an
// operator who looks for warnings must find only what needs attention.
func (r *run) runOrdinaryDay(rng *rand.Rand) Result {
	d := &dayRun{run: r, rng: rng}
	r.c.Log = hclog.New(&hclog.LoggerOptions{Level: min(r.c.Log.GetLevel(), hclog.Warn), Output: os.Stderr,
		TimeFormat: "04:05.000", Exclude: d.noteWarning})
	r.c.Tune = func(cfg *broker.Config) { cfg.Timing.FastGossip = false }
	r.inOrder([]namedStep{
		{"starting", d.start},
		{"creating topics", d.resting(d.createTopics)},
		{"deleting topics", d.resting(d.deleteTopics)},
		{"restarting each broker", d.resting(d.restartEach)},
		{"adding a broker", d.resting(func() error { return d.launch(r.c.Nodes[3]) })},
		{"decommissioning a broker", d.resting(func() error { return d.retire(r.node(3)) })},
		{"a new machine with the ID and the address of that broker", d.resting(d.reuseID)},
		{"a broker with another ID at the address of one that went", d.resting(d.reuseAddress)},
		{"stopping and starting all brokers", d.restartAll},
		{"stopping and starting them again", d.resting(d.restartAll)},
		{"stopping", func() error { return d.stop(r.c.Members()...) }},
	})
	if d.producer != nil {
		_ = d.producer.Close(context.Background())
	}
	if d.client != nil {
		_ = d.client.Close()
	}
	return r.killAndReport()
}

func (d *dayRun) noteWarning(level hclog.Level, msg string, args ...any) (exclude bool) {
	if level >= hclog.Warn {
		d.problem("a broker warns: %s %v", msg, args)
	}
	return false
}

// resting lets the seed decide whether the next step follows at once.
func (d *dayRun) resting(step func() error) func() error {
	return func() error {
		err := step()
		if d.rng.IntN(2) == 0 {
			time.Sleep(dayRest)
		}
		return err
	}
}

func (d *dayRun) start() (err error) {
	if err := d.boot(d.rng); err != nil {
		return err
	}
	d.client, err = d.c.Client("10.0.1.1")
	if err != nil {
		return err
	}
	d.producer, err = d.client.NewProducer()
	if err != nil {
		return err
	}
	_, err = d.client.Admin().CreateTopic(context.Background(),
		client.TopicSpec{Name: dayTopic, Partitions: dayPartitions, ReplicationFactor: 3})
	if err != nil {
		return err
	}
	return d.produce()
}

func (d *dayRun) produce() error {
	ctx, cancel := context.WithTimeout(context.Background(), servedWithin)
	defer cancel()
	_, err := d.producer.Append(ctx, dayTopic, 0, []*client.Record{{Value: []byte("v")}})
	return err
}

func (d *dayRun) createTopics() error {
	for i := range dayShortTopics {
		_, err := d.client.Admin().CreateTopic(context.Background(),
			client.TopicSpec{Name: fmt.Sprint("t", i), Partitions: 1, ReplicationFactor: 3})
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *dayRun) deleteTopics() error {
	for i := range dayShortTopics {
		if err := d.client.Admin().DeleteTopic(context.Background(), fmt.Sprint("t", i)); err != nil {
			return err
		}
	}
	return poll(effectWithin, func(context.Context) error {
		for _, n := range d.c.Members() {
			dirs, err := n.Disk().mem.ReadDir(filepath.Join(dataDir, "partitions"))
			if err != nil {
				return err
			}
			if len(dirs) > dayPartitions {
				return fmt.Errorf("broker %d has %d replicas", n.ID, len(dirs))
			}
		}
		return nil
	})
}

func (d *dayRun) restartEach() error {
	for _, n := range d.c.Members() {
		if err := d.stop(n); err != nil {
			return err
		}
		if err := d.produce(); err != nil {
			return err
		}
		if err := d.launch(n); err != nil {
			return err
		}
	}
	return nil
}

// retire decommissions a broker, stops it, and waits until the cluster has forgotten it.
func (d *dayRun) retire(n *Node) error {
	if _, err := d.client.Admin().Decommission(context.Background(), int32(n.ID)); err != nil {
		return err
	}
	err := d.awaitBroker(n, func(b *client.BrokerStatus) bool { return b != nil && b.State == client.BrokerDrained })
	if err != nil {
		return err
	}
	if err := d.stop(n); err != nil {
		return err
	}
	return d.awaitBroker(n, func(b *client.BrokerStatus) bool { return b == nil })
}

func (d *dayRun) reuseID() error {
	n := d.node(3)
	n.Wipe(d.rng)
	return d.launch(n)
}

func (d *dayRun) reuseAddress() error {
	n := d.node(2)
	if err := d.retire(n); err != nil {
		return err
	}
	n.Wipe(d.rng)
	n.ID = 5
	if err := d.launch(n); err != nil {
		return err
	}
	return d.awaitBroker(n, func(b *client.BrokerStatus) bool { return b != nil && b.Replicas > 0 })
}

func (d *dayRun) restartAll() error {
	if err := d.stop(d.c.Members()...); err != nil {
		return err
	}
	if err := d.launch(d.c.Members()...); err != nil {
		return err
	}
	return d.produce()
}

// awaitBroker waits until a broker's status is as wanted. The status is nil if the cluster does not know the broker.
func (d *dayRun) awaitBroker(n *Node, wanted func(*client.BrokerStatus) bool) error {
	return poll(effectWithin, func(ctx context.Context) error {
		s, err := d.client.Admin().Status(ctx)
		if err != nil {
			return err
		}
		var status *client.BrokerStatus
		if at := slices.IndexFunc(s.Brokers, func(b client.BrokerStatus) bool { return b.ID == int32(n.ID) }); at >= 0 {
			status = &s.Brokers[at]
		}
		if !wanted(status) {
			return fmt.Errorf("the status of broker %d is %+v", n.ID, status)
		}
		return nil
	})
}

// launch starts brokers at the same time, and waits until they are ready.
func (d *dayRun) launch(nodes ...*Node) error {
	return concurrently(nodes, func(n *Node) error {
		d.slow(n, 0)
		return errors.Join(n.Start(), n.Await(readyWithin))
	})
}

func (d *dayRun) stop(nodes ...*Node) error {
	return concurrently(nodes, func(n *Node) error { return n.Stop(stopWithin) })
}

func concurrently(nodes []*Node, f func(*Node) error) error {
	var all errgroup.Group
	for _, n := range nodes {
		all.Go(func() error { return f(n) })
	}
	return all.Wait()
}
