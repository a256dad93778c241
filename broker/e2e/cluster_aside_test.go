package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestOperatorSetsABrokerAside(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	ctx, cancel := c.Context()
	defer cancel()
	c.CreateTopic("t", 3, 3)
	c.CreateTopic("single", 3, 1)
	c.AwaitPreferred("t")
	old, err := amqp.Dial(c.AMQPURL(2))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = old.Close() }()
	setAside := func(id api.BrokerID) error {
		return c.Broker(2).AlterBroker(ctx,
			api.AlterBrokerRequest{Broker: id, Set: map[string]string{metadata.SetAside: "true"}})
	}
	if err := setAside(2); err != nil {
		t.Fatal(err)
	}
	for _, id := range []api.BrokerID{3, api.NoBroker} {
		if err := setAside(id); api.CodeOf(err) != api.CodeInvalidConfig {
			t.Errorf("setting broker %d aside too: %v", id, err)
		}
	}
	for _, id := range c.Running() {
		c.Eventually("broker 2 is named, and leads only what no other can", func() error {
			st, err := c.Broker(id).Status(ctx)
			if err != nil {
				return err
			}
			named := slices.Contains(st.Problems,
				api.ClusterProblem("broker 2 is set aside: broker 2 has the setting broker.set.aside=true"))
			if b := st.Brokers[1]; !named || b.Leaders > 1 || b.Controller || b.State != api.BrokerAlive {
				return fmt.Errorf("%+v", st)
			}
			return nil
		})
	}
	if err := c.Broker(2).CaughtUp(); err == nil || !strings.Contains(err.Error(), "set aside") {
		t.Errorf("readiness: %v", err)
	}
	if conn, err := amqp.Dial(c.AMQPURL(2)); err == nil {
		t.Error("a new client was accepted", conn.Close())
	}
	if _, err := old.Channel(); err != nil {
		t.Errorf("a client that was connected: %v", err)
	}
	for p := range int32(3) {
		c.Produce("single", p, "a")
		c.Produce("t", p, "a")
		c.WaitReplicated("t", p, 1, 2, 3)
	}

	err = c.Broker(2).AlterBroker(ctx, api.AlterBrokerRequest{Broker: 2, Unset: []string{metadata.SetAside}})
	if err != nil {
		t.Fatal(err)
	}
	c.AwaitPreferred("t")
	c.Eventually("broker 2 is ready", c.Broker(2).CaughtUp)
}

func TestOlderBrokerCannotBeSetAside(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		if cfg.ID == 3 {
			cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: 11}
		}
	}})
	ctx, cancel := c.Context()
	defer cancel()
	req := api.AlterBrokerRequest{Broker: 3, Set: map[string]string{metadata.SetAside: "true"}}
	if err := c.Broker(1).AlterBroker(ctx, req); api.CodeOf(err) != api.CodeInvalidConfig {
		t.Errorf("the older broker: %v", err)
	}
	req.Broker = 2
	if err := c.Broker(1).AlterBroker(ctx, req); err != nil {
		t.Errorf("an upgraded broker: %v", err)
	}
}

// TestCutOffBrokerVouchesOnlyForItsOwnPartitions has a broker that keeps its Kafka and gRPC clients, because it has the
// only replica of a partition.
func TestCutOffBrokerVouchesOnlyForItsOwnPartitions(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 3, 3)
	c.CreateTopic("single", 1, 1)
	id := c.Leader("single", 0)
	c.Eventually("its metadata names it", func() error {
		if c.Broker(id).Metadata([]string{"single"}).Topics[0].Partitions[0].Leader != id {
			return errors.New("it does not")
		}
		return nil
	})
	c.Isolate(id)
	defer c.Heal(id)
	c.Eventually("its metadata of the replicated topic is stale", func() error {
		if !c.Broker(id).Metadata([]string{"t"}).Stale {
			return errors.New("it is not")
		}
		return nil
	})
	for _, p := range c.Broker(id).Metadata([]string{"t"}).Topics[0].Partitions {
		if p.Leader != api.NoBroker && p.Leader != id {
			t.Errorf("it names a leader that it cannot reach: %+v", p)
		}
	}
	if c.Broker(id).Metadata([]string{"single"}).Stale {
		t.Error("its metadata of its own partition is stale")
	}
	c.Produce("single", 0, "a")
}
