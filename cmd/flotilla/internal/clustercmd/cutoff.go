package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/flotilla-log/flotilla/broker/grpcapi"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// Brokers cannot tell a broker that is cut off from one that is down. The command line can, if it reaches both sides.

// isSetAside reports whether a status says that a broker is set aside.
func isSetAside(s *client.ClusterStatus, id int32) bool {
	return slices.ContainsFunc(s.Problems, func(p client.PartitionProblem) bool {
		return strings.HasPrefix(p.Problem, fmt.Sprintf("broker %d is set aside", id))
	})
}

// majorityStatus replaces the status of a broker that is cut off by that of the other brokers, if they answer.
func majorityStatus(ctx context.Context, a *cli.App, s client.ClusterStatus) client.ClusterStatus {
	if !isSetAside(&s, s.BrokerID) {
		return s
	}
	settings := a.Settings()
	settings.Brokers = nil
	for i, h := range askFailed(ctx, a, &s) {
		if h.Error == "" && h.Broker != "" && h.Reason == "" {
			settings.Brokers = append(settings.Brokers, s.Brokers[i].GRPCAddress)
		}
	}
	if len(settings.Brokers) == 0 {
		return s
	}
	c, err := settings.New(cli.Quiet())
	if err != nil {
		return s
	}
	defer func() { _ = c.Close() }()
	theirs, err := c.Admin().Status(ctx)
	if err != nil || theirs.ClusterID != s.ClusterID {
		return s
	}
	return theirs
}

// findCutOff corrects the state of the failed brokers that tell the command line that they are cut off.
func findCutOff(s *client.ClusterStatus, answers []BrokerHealth) {
	for i, h := range answers {
		b := &s.Brokers[i]
		cause, aside := strings.CutPrefix(h.Reason, "it is set aside: ")
		if !aside || !strings.Contains(cause, fmt.Sprintf("broker %d cannot reach", b.ID)) {
			continue
		}
		b.State = client.BrokerAlive
		s.Problems = slices.DeleteFunc(s.Problems, func(p client.PartitionProblem) bool {
			return strings.HasSuffix(p.Problem, fmt.Sprintf("replicas on failed broker %d", b.ID))
		})
		if !isSetAside(s, b.ID) {
			s.Problems = slices.Insert(s.Problems, 0, client.PartitionProblem{
				TopicPartition: client.TopicPartition{Partition: -1},
				Problem:        fmt.Sprintf("broker %d is set aside: %s", b.ID, cause),
			})
		}
	}
}

// markSilent records which failed brokers have not refused the connection, so that their process may still exist.
func (c *ClusterJSON) markSilent(answers []BrokerHealth) {
	for i, h := range answers {
		c.Brokers[i].silent = h.silent
	}
}

// askFailed asks the failed brokers whether they are ready. The result has the zero value for each other broker.
func askFailed(ctx context.Context, a *cli.App, s *client.ClusterStatus) []BrokerHealth {
	ctx, cancel := context.WithTimeout(ctx, statusPatience)
	defer cancel()
	answers := make([]BrokerHealth, len(s.Brokers))
	var wg sync.WaitGroup
	for i, b := range s.Brokers {
		if b.State == client.BrokerFailed && b.GRPCAddress != "" {
			wg.Go(func() { answers[i] = askHealth(ctx, a, b.GRPCAddress, grpcapi.ReadyService) })
		}
	}
	wg.Wait()
	return answers
}
