package scalesim

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Usage is what an event takes in a real or simulated cluster.
type Usage struct {
	Time      time.Duration
	CPU       time.Duration // of all brokers, including their idle work
	Elections int64         `json:",omitempty"`
}

// Result is what an event takes in the simulation. Messages and bytes include the idle traffic, but not that of the
// partitions' own Raft groups.
type Result struct {
	Usage
	Messages, Bytes int64
	Commands        int64
	LogWrites       int64 // batches that brokers wrote to their metadata logs
	ControllerCPU   time.Duration
	ControllerBytes int64
	Planning        time.Duration // the part of CPU that the controller's loop and placement took
	// The model does not follow these two, so a result is valid only without them.
	Moves, FalseAlarms int64
}

// Measure runs an event.
func (c *Cluster) Measure(event func()) Result {
	c.takeCounts()
	began := time.Now()
	event()
	took := time.Since(began)
	r := c.takeCounts()
	r.Time = took
	return r
}

func (c *Cluster) takeCounts() Result {
	r := Result{Usage: Usage{Elections: c.elections.Swap(0)}, Commands: c.commands.Swap(0), Moves: c.moves.Swap(0),
		FalseAlarms: c.falseAlarms.Swap(0), Planning: time.Duration(c.planning.Swap(0))}
	for _, h := range c.hosts {
		busy, bytes := time.Duration(h.busy.Swap(0)), h.bytes.Swap(0)
		r.CPU += busy
		r.Bytes += bytes
		r.Messages += h.messages.Swap(0)
		r.LogWrites += h.writes.Swap(0)
		if b := h.broker.Load(); b.running() && b.leads() {
			r.ControllerCPU, r.ControllerBytes = busy, bytes
		}
	}
	return r
}

// create places and proposes a topic at a broker, as package topics does.
func (c *Cluster) create(b *broker, partitions int) {
	c.topics++
	cmd := &metadata.CreateTopic{Name: fmt.Sprintf("topic-%05d", c.topics), ReplicationFactor: replicationFactor}
	binary.BigEndian.PutUint64(cmd.ID[:], uint64(c.topics))
	c.check(b.node.Sync(b.ctx))
	var err error
	cost := c.costs.measure(func() {
		cmd.Assignment, err = controller.Place(b.view(), nil, int32(partitions), replicationFactor)
	})
	c.check(err)
	c.planning.Add(int64(cost))
	b.compute(cost)
	_, err = b.node.Propose(b.ctx, cmd)
	c.check(err)
}

// CreateTopic creates a topic, and waits until all brokers know its leaders.
func (c *Cluster) CreateTopic(partitions int) {
	b := c.ordinary()
	c.create(b, partitions)
	c.syncAll(b)
	c.awaitLeaders()
}

// Fill creates topics of a size until the cluster has a total of partitions, and then waits for their leaders.
// Unlike a client, it does not wait for the other brokers between topics.
func (c *Cluster) Fill(total, perTopic int) {
	for left := total - c.machine.state().PartitionCount(); left > 0; left -= perTopic {
		c.create(c.controller(), min(left, perTopic))
	}
	c.awaitLeaders()
}

// Change makes a small change to the metadata.
func (c *Cluster) Change() {
	b := c.ordinary()
	c.check(b.node.Sync(b.ctx))
	_, err := b.node.Propose(b.ctx, &metadata.AllocateProducerIDs{Count: 1})
	c.check(err)
	c.syncAll(b)
}

// syncAll makes all brokers pass a read barrier, as a broker does after each change by a client.
func (c *Cluster) syncAll(from *broker) {
	var wg sync.WaitGroup
	for _, b := range c.live() {
		wg.Go(func() {
			_, err := methodSync.Call(from.ctx, from.transport, metadata.ServerAddress(b.id), struct{}{})
			c.check(err)
		})
	}
	wg.Wait()
}

// Read makes every broker pass a number of read barriers, as clients do that ask for an unknown topic.
func (c *Cluster) Read(times int) {
	var wg sync.WaitGroup
	for _, b := range c.live() {
		wg.Go(func() {
			for range times {
				c.check(b.node.Sync(b.ctx))
			}
		})
	}
	wg.Wait()
}

// LoseBroker ends a broker that is not the controller, and waits until all others know the new leaders.
func (c *Cluster) LoseBroker(powerLoss bool) {
	c.kill([]*broker{c.ordinary()}, powerLoss)
	c.awaitLeaders()
}

// LoseController is LoseBroker for the controller.
func (c *Cluster) LoseController(powerLoss bool) {
	c.kill([]*broker{c.controller()}, powerLoss)
	c.awaitLeaders()
}

// LoseZone cuts the power of the controller's zone.
func (c *Cluster) LoseZone() {
	zone := c.controller().zone
	c.kill(slices.DeleteFunc(c.live(), func(b *broker) bool { return b.zone != zone }), true)
	c.awaitLeaders()
}

// AwaitOffline waits until the controller has recorded all lost brokers as offline.
func (c *Cluster) AwaitOffline() {
	for _, h := range c.hosts {
		c.await("brokers to be marked offline", func() bool {
			return h.broker.Load().running() || c.machine.state().Brokers[h.id].AwaySinceMs != 0
		})
	}
}

// KillAll ends all brokers without a final snapshot.
func (c *Cluster) KillAll() {
	c.kill(c.live(), false)
	c.closing.Wait()
}

// Restart starts all lost brokers, and waits until they lead their partitions again. They take leaderships over at
// once, whereas real leaders hand them back gradually.
func (c *Cluster) Restart() {
	c.start(c.hosts)
	for _, b := range c.live() {
		c.await("replicas to open", func() bool { return int(b.held.Load()) == c.machine.state().ReplicasOn(b.id) })
	}
	c.awaitLeaders()
}
