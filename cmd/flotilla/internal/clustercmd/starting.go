package clustercmd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// statusPatience is how long a request for the status may take before the brokers are asked whether they are starting.
// It also bounds each of those health checks.
const statusPatience = 2 * time.Second

// brokerStarting is the state of a broker whose metadata is not current yet.
const brokerStarting = "starting"

// clusterStatus is Admin.Status, except when all reachable brokers are starting and so refuse that request. Then it
// lists only those brokers, each with what it waits for as a problem.
func clusterStatus(ctx context.Context, a *cli.App, admin *client.Admin) (client.ClusterStatus, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var starting client.ClusterStatus
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-time.After(min(statusPatience, a.Timeout/2)):
			starting = startingBrokers(ctx, a)
			if len(starting.Brokers) > 0 {
				cancel()
			}
		case <-ctx.Done():
		}
	})
	s, err := admin.Status(ctx)
	cancel()
	wg.Wait()
	if err != nil && len(starting.Brokers) > 0 {
		return starting, nil
	}
	return s, err
}

// startingBrokers returns a status without brokers if any of --brokers has current metadata.
func startingBrokers(ctx context.Context, a *cli.App) client.ClusterStatus {
	s := client.ClusterStatus{Controller: -1}
	for _, addr := range a.Brokers {
		ctx, cancel := context.WithTimeout(ctx, statusPatience)
		h := askHealth(ctx, a, addr, "")
		cancel()
		if h.Error != "" {
			continue
		}
		if h.Reason == "" {
			return client.ClusterStatus{}
		}
		s.BrokerID = h.id
		s.Brokers = append(s.Brokers, client.BrokerStatus{ID: h.id, GRPCAddress: addr, State: brokerStarting})
		s.Problems = append(s.Problems, client.PartitionProblem{TopicPartition: client.TopicPartition{Partition: -1},
			Problem: fmt.Sprintf("broker %d is not ready: %s", h.id, h.Reason)})
	}
	return s
}
