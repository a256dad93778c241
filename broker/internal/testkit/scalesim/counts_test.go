package scalesim

import (
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// TestCounts checks how work grows with the cluster. Its costs are fixed, so the speed of the machine plays no part.
// Raft and gossip draw their own random numbers, so counts that depend on batching have bounds.
func TestCounts(t *testing.T) {
	const brokers, partitions = 18, 900
	bubble(t, func(t *testing.T) {
		c := New(brokers, hardware(), Costs{Election: time.Millisecond, Create: time.Millisecond}, logger())
		defer c.Close()
		within := func(what string, got, least, most int64) {
			t.Helper()
			if t.Logf("%s: %d", what, got); got < least || got > most {
				t.Errorf("%s: %d, want %d to %d", what, got, least, most)
			}
		}
		if v := c.VotersByZone(); !slices.Equal(slices.Sorted(maps.Values(v)), []int{1, 2, 2}) {
			t.Fatalf("voters by zone: %v", v)
		}
		second := func() { time.Sleep(time.Second) }
		for _, total := range []int{100, partitions} {
			c.Fill(total, topicPartitions)
			second()
			r := c.Measure(second)
			within("idle log writes", r.LogWrites, 0, 0)
			within("idle messages", r.Messages, brokers, idleMessages*brokers*brokers)
			r = c.Measure(func() { c.CreateTopic(1) })
			within("commands for a topic", r.Commands, 2, 2)
			within("log writes for a topic", r.LogWrites, 2*brokers, 2*brokers)
		}
		r := c.Measure(func() { c.Read(20) })
		within("log writes for reads", r.LogWrites, 0, 0)
		within("messages for reads", r.Messages, 20*brokers, 5*20*brokers)
		within("commands for simultaneous leader reports", c.Measure(func() { reportAll(c, false) }).Commands, 1, 1)
		within("commands for reports with voters", c.Measure(func() { reportAll(c, true) }).Commands, brokers-1, brokers-1)

		for _, e := range []struct {
			name  string
			event func()
		}{
			{"a killed broker", func() { c.LoseBroker(false) }},
			{"a silent controller", func() { c.LoseController(true) }},
			{"a silent zone", c.LoseZone},
		} {
			before := c.machine.state()
			r := c.Measure(e.event)
			var orphans int64
			for p := range before.AllPartitions() {
				if !c.hosts[p.Leader-1].broker.Load().running() {
					orphans++
				}
			}
			within("elections after "+e.name, r.Elections, max(orphans, 1), orphans)
			within("commands after "+e.name, r.Commands, 1, 2*brokers)
			within("log writes after "+e.name, r.LogWrites, 1, 2*brokers*brokers)
			within("moves and false alarms after "+e.name, r.Moves+r.FalseAlarms, 0, 0)
			checkLeaders(t, c)
			c.Restart()
			second()
		}
		c.KillAll()
		r = c.Measure(c.Restart)
		within("elections after a restart", r.Elections, partitions+1, partitions+1)
		within("commands after a restart", r.Commands, 1, 3*brokers)
		within("messages until all know all", r.Messages, 1, 10*idleMessages*brokers*brokers)
		checkLeaders(t, c)
	})
}

// reportAll makes each follower of the metadata group repeat a report at the same instant.
func reportAll(c *Cluster, withVoters bool) {
	p := c.machine.state().PartitionOf(1)
	r := metadata.PartitionReport{TP: api.TopicPartition{Topic: p.Topic, Partition: p.Partition}, Group: p.Group,
		Leader: p.Leader, Epoch: p.LeaderEpoch}
	if withVoters {
		r.Voters = p.Voters
	}
	var wg sync.WaitGroup
	for _, b := range slices.DeleteFunc(c.live(), (*broker).leads) {
		wg.Go(func() {
			_, err := b.node.Propose(b.ctx, &metadata.Report{Partitions: []metadata.PartitionReport{r}})
			c.check(err)
		})
	}
	wg.Wait()
}

// checkLeaders reads each broker's own metadata, independently of the model's accounts.
func checkLeaders(t *testing.T, c *Cluster) {
	t.Helper()
	for _, b := range c.live() {
		for p := range b.node.Latest().AllPartitions() {
			if p.Leader < 1 || !c.hosts[p.Leader-1].broker.Load().running() {
				t.Fatalf("broker %d takes broker %d for the leader of %s/%d", b.id, p.Leader, p.Topic, p.Partition)
			}
		}
	}
}
