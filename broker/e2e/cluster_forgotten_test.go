package e2e

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// brokerStates is what the cluster's status says of each broker that it knows.
func brokerStates(c *brokertest.Cluster) (map[api.BrokerID]*pb.BrokerStatus, error) {
	ctx, cancel := c.Context()
	defer cancel()
	st, err := pb.NewClusterClient(c.Any()).Status(ctx, &pb.StatusRequest{})
	out := map[api.BrokerID]*pb.BrokerStatus{}
	for _, b := range st.GetBrokers() {
		out[api.BrokerID(b.BrokerId)] = b
	}
	return out, err
}

func awaitState(c *brokertest.Cluster, id api.BrokerID, want pb.BrokerState) {
	c.T.Helper()
	c.Eventually(fmt.Sprintf("broker %d is %v", id, want), func() error {
		states, err := brokerStates(c)
		if err == nil && (states[id] == nil || states[id].State != want) {
			err = fmt.Errorf("it is %v", states[id])
		}
		return err
	})
}

// awaitGossip waits until each broker that runs takes those for alive that run, and no others.
func awaitGossip(c *brokertest.Cluster) {
	c.T.Helper()
	for _, id := range c.Running() {
		c.Eventually(fmt.Sprintf("broker %d knows who runs", id), func() error {
			if alive := slices.Sorted(maps.Keys(inside(c.Broker(id)).Alive())); !slices.Equal(alive, c.Running()) {
				return fmt.Errorf("it takes %v for alive", alive)
			}
			return nil
		})
	}
}

// retire decommissions a broker, ends it when it is drained, and waits until the cluster has forgotten it.
func retire(c *brokertest.Cluster, id api.BrokerID, end func(api.BrokerID)) {
	c.T.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	if _, err := pb.NewClusterClient(c.Any()).Decommission(ctx, &pb.DecommissionRequest{BrokerId: int32(id)}); err != nil {
		c.T.Fatalf("decommissioning broker %d: %v", id, err)
	}
	awaitState(c, id, pb.BrokerState_BROKER_STATE_DRAINED)
	end(id)
	c.Eventually(fmt.Sprintf("broker %d is forgotten", id), func() error {
		states, err := brokerStates(c)
		if err == nil && states[id] != nil {
			err = fmt.Errorf("it is %v", states[id])
		}
		return err
	})
}

// A broker that was decommissioned and stopped is forgotten. Started again by mistake it is decommissioned still, and
// can be taken back; a new machine with its number begins anew.
func TestDecommissionedBrokerIsForgotten(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.Add(4)
	c.CreateTopic("t", 4, 3)
	load := c.Load("t", 4)
	load.AwaitProgress(10)
	retire(c, 1, c.Stop) // it has a vote in the metadata group, and perhaps leads it

	c.Restart(1)
	awaitState(c, 1, pb.BrokerState_BROKER_STATE_DRAINED)
	ctx, cancel := c.Context()
	defer cancel()
	if _, err := pb.NewClusterClient(c.Any()).Recommission(ctx, &pb.RecommissionRequest{BrokerId: 1}); err != nil {
		t.Fatal(err)
	}
	hasShare := func() error {
		states, err := brokerStates(c)
		if err == nil && (states[1].GetState() != pb.BrokerState_BROKER_STATE_ALIVE || states[1].Replicas == 0) {
			err = fmt.Errorf("it is %v", states[1])
		}
		return err
	}
	c.Eventually("broker 1 has a share again", hasShare)

	retire(c, 1, c.Crash)
	if err := os.RemoveAll(c.Node(1).Dir); err != nil {
		t.Fatal(err)
	}
	c.Restart(1)
	c.Eventually("the new broker 1 has a share", hasShare)
	load.AwaitProgress(10)
	load.StopAndVerify()
}

// A broker without replicas is not called drained while the metadata need its vote: who stopped it would lose their
// quorum.
func TestVoterIsNotDrained(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.Stop(3)
	awaitGossip(c) // a controller that counts on broker 3 does without the vote of broker 2
	c.Eventually("broker 2 is decommissioned", func() error {
		ctx, cancel := c.Context()
		defer cancel()
		_, err := pb.NewClusterClient(c.Conn(1)).Decommission(ctx, &pb.DecommissionRequest{BrokerId: 2})
		return err
	})
	awaitState(c, 2, pb.BrokerState_BROKER_STATE_DRAINING)
	if states, err := brokerStates(c); err != nil || states[2].Replicas > 0 || !states[2].MetadataVoter {
		t.Fatalf("%v, %v", states[2], err)
	}
	c.Restart(3)
	awaitState(c, 2, pb.BrokerState_BROKER_STATE_DRAINED)
}
