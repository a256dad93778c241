package dispatch_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// A change of a subscription waits until it is committed or the term ends. With the default heartbeat, Raft's
// own lease lasts 80 s.
func TestKillEndsAChangeThatLacksItsQuorum(test *testing.T) {
	disks := map[api.BrokerID]*vfs.Faulty{}
	c := brokertest.Start(test, brokertest.Options{Brokers: 3, Tune: func(cfg *broker.Config) {
		cfg.Timing.Heartbeat = 2 * time.Minute
		disks[cfg.ID] = vfs.NewFaulty(cfg.Seams.FS)
		cfg.Seams.FS, cfg.Seams.PartitionFS = disks[cfg.ID], disks[cfg.ID]
	}})
	c.CreateTopic("killed", 1, 2)
	c.AwaitPreferred("killed")
	replicas := c.ReplicasOf("killed", 0)
	leader, follower := replicas[0], replicas[1]
	other := slices.DeleteFunc(c.Running(), func(id api.BrokerID) bool { return slices.Contains(replicas, id) })[0]
	ctx, cancel := c.Context()
	defer cancel()
	tp, via := api.TopicPartition{Topic: "killed"}, c.Broker(other)
	create := func(name string) error {
		ref := pulsar.Ref{TopicPartition: tp, Subscription: name}
		return pulsar.Alter(ctx, via, pulsar.AlterRequest{Ref: ref, Action: pulsar.Create})
	}
	if err := create("first"); err != nil {
		test.Fatal(err)
	}

	held := make(chan struct{})
	defer close(held)
	disks[follower].Add(vfs.Rule{Op: vfs.OpSync, Until: held})
	before, _ := c.Broker(leader).LocalReplica(tp)
	answered := make(chan error, 1)
	go func() { answered <- create("second") }()
	c.Eventually("the change is proposed", func() error {
		if now, _ := c.Broker(leader).LocalReplica(tp); now.LastIndex == before.LastIndex && now.Ready {
			return errors.New("the leader's log has not grown")
		}
		return nil
	})
	from := time.Now()
	c.Crash(leader)
	if took := time.Since(from); took > 30*time.Second {
		test.Errorf("the broker took %s to end", took)
	}
	cancel()
	if err := <-answered; err == nil {
		test.Error("the change succeeded without a quorum")
	}
}
