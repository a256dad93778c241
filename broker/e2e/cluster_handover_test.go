package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// createLedByFirst creates a topic with one partition and one record.
func createLedByFirst(c *brokertest.Cluster, topic string, replicas ...api.BrokerID) {
	c.T.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	req := api.CreateTopicRequest{Name: topic, Assignment: [][]api.BrokerID{replicas}}
	if _, err := c.Broker(replicas[0]).CreateTopic(ctx, req); err != nil {
		c.T.Fatal(err)
	}
	c.AwaitPreferred(topic)
	c.Produce(topic, 0, "first")
	c.WaitReplicated(topic, 0, replicas...)
}

// awaitStatusProblem waits until the status of a broker has a problem with a text.
func awaitStatusProblem(c *brokertest.Cluster, id api.BrokerID, text string) {
	c.T.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	c.Eventually(text, func() error {
		status, err := c.Broker(id).Status(ctx)
		if err == nil && !strings.Contains(fmt.Sprint(status.Problems), text) {
			return fmt.Errorf("the problems are %v", status.Problems)
		}
		return err
	})
}

func TestLeadershipStaysWithoutAMetadataQuorum(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 5})
	createLedByFirst(c, "t", 1, 2, 3)
	// Broker 2 stays in service, like a survivor that notices the loss later than broker 1.
	req := api.AlterBrokerRequest{Broker: 2, Set: map[string]string{"auto.set.aside.enable": "false"}}
	if err := c.Broker(2).AlterBroker(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	for _, id := range []api.BrokerID{3, 4, 5} {
		c.Isolate(id)
	}
	awaitStatusProblem(c, 1, "broker 1 cannot reach a majority")
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); <-time.After(200 * time.Millisecond) {
		if leader := c.Leader("t", 0); leader != 1 {
			t.Fatalf("broker %d leads, and cannot publish that", leader)
		}
	}
	c.Produce("t", 0, "second")
}

func TestBrokerWithAStuckFileHandsOverAndVotes(t *testing.T) {
	t.Parallel()
	disk := vfs.NewFaulty(vfs.Unsynced(vfs.OS()))
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		if cfg.ID == 3 {
			cfg.Seams.PartitionFS = disk
		}
	}})
	createLedByFirst(c, "t", 1, 2, 3)
	createLedByFirst(c, "pair", 3, 2)
	createLedByFirst(c, "stuck", 3, 2)
	held := make(chan struct{})
	defer close(held)
	disk.Add(vfs.Rule{Op: vfs.OpWrite, Glob: "*.log", Times: 1, Until: held})
	req := api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "stuck"}, Batch: recordtest.Batch(1, 500_000)}
	c.Broker(3).AppendAsync(t.Context(), req, func(api.AppendResult, error) {})

	c.Eventually("broker 2 leads a partition that it cannot take without broker 3", func() error {
		if s, _ := c.Broker(2).LocalReplica(api.TopicPartition{Topic: "pair"}); !s.Ready {
			return fmt.Errorf("the leader is %q", s.Leader)
		}
		return nil
	})
	c.Crash(1)
	c.Produce("t", 0, "second")
	c.Eventually("the metadata has a leader", func() error { return c.Broker(2).AwaitCurrent(t.Context()) })
}

func TestPlannedStopWaitsForAQuorum(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	createLedByFirst(c, "t", 3, 2, 1)
	createLedByFirst(c, "pair", 3, 2)
	createLedByFirst(c, "single", 3)
	ctx, cancel := c.Context()
	defer cancel()
	c.Stop(1)
	short, end := context.WithTimeout(ctx, time.Second)
	defer end()
	c.Broker(3).AwaitSafeStop(short)
	if short.Err() == nil {
		t.Fatal("broker 3 may stop while broker 1 is down")
	}
	c.Produce("t", 0, "while it waits")

	c.Restart(1)
	c.Broker(3).AwaitSafeStop(ctx)
	c.Stop(3)
	c.Produce("t", 0, "after its stop")

	c.Broker(1).AwaitSafeStop(short)
	c.Broker(2).AwaitSafeStop(ctx) // all that run are about to stop
	if ctx.Err() != nil {
		t.Error("a stop has waited without need")
	}
}
