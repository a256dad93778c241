package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Two releases: what the newer one adds needs level 2.
var (
	olderRelease = feature.Range{Oldest: 1, Newest: 1}
	newerRelease = feature.Range{Oldest: 1, Newest: 2}
)

func release(r feature.Range) func(*broker.Config) {
	return func(cfg *broker.Config) { cfg.Seams.Levels = r }
}

// A running cluster is upgraded broker by broker, and nothing that was acknowledged is lost. Its feature level rises
// after the last one, and from then on brokers of the older release are refused.
func TestUpgradeUnderLoad(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: release(olderRelease)})
	c.CreateTopic("t", 3, 3)
	load := c.Load("t", 3)
	for _, next := range []struct {
		id     api.BrokerID
		heldBy []int32 // before its upgrade
	}{{1, nil}, {2, []int32{2, 3}}, {3, []int32{3}}} {
		wantLevel(c, 1, next.heldBy...)
		c.Stop(next.id)
		load.AwaitProgress(10)
		c.Restart(next.id, release(newerRelease))
		load.AwaitProgress(10)
	}
	wantLevel(c, 2)

	c.Stop(3)
	if err := tryOlder(c, 3, c.Node(3).Dir); !errors.Is(err, feature.ErrUnsupported) {
		t.Errorf("a downgraded broker: %v", err)
	}
	if err := tryOlder(c, 4, t.TempDir()); !errors.Is(err, feature.ErrUnsupported) {
		t.Errorf("a new broker of the older release: %v", err)
	}
	c.Restart(3)
	load.AwaitProgress(10)
	load.StopAndVerify()
	wantLevel(c, 2)
}

// wantLevel waits until all brokers say that the cluster has the level, to operators and to Kafka's clients.
func wantLevel(c *brokertest.Cluster, want feature.Level, heldBy ...int32) {
	c.T.Helper()
	c.Eventually(fmt.Sprintf("all brokers are at feature level %d", want), func() error {
		for _, id := range c.Running() {
			ctx, cancel := c.Context()
			st, err := pb.NewClusterClient(c.Conn(id)).Status(ctx, &pb.StatusRequest{})
			cancel()
			if err != nil || st.GetFeatureLevel() != int32(want) || !slices.Equal(st.GetFeatureLevelHeldBy(), heldBy) {
				return fmt.Errorf("broker %d: level %d, held by %v, %w", id, st.GetFeatureLevel(), st.GetFeatureLevelHeldBy(), err)
			}
			req := kmsg.NewPtrApiVersionsRequest()
			req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "test", "1"
			resp, err := c.TryKafka(id, req)
			if err != nil {
				return err
			}
			if epoch := resp.(*kmsg.ApiVersionsResponse).FinalizedFeaturesEpoch; epoch != int64(want) {
				return fmt.Errorf("broker %d: Kafka clients are told epoch %d", id, epoch)
			}
		}
		return nil
	})
}

// tryOlder starts a broker of the older release until it is ready or fails, and ends it.
func tryOlder(c *brokertest.Cluster, id api.BrokerID, dir string) error {
	c.T.Helper()
	cfg := broker.DefaultConfig()
	cfg.ID, cfg.DataDir, cfg.Join, cfg.Seams.Levels = id, dir, []string{c.Broker(1).GossipAddr()}, olderRelease
	cfg.GRPCAddr, cfg.PeerAddr, cfg.GossipAddr, cfg.KafkaAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", ""
	b, err := broker.New(cfg)
	if err != nil {
		c.T.Fatal(err)
	}
	defer b.Kill()
	ctx, cancel := context.WithTimeout(context.Background(), brokertest.Patience)
	defer cancel()
	if err := b.Start(ctx); err != nil {
		return err
	}
	select {
	case err := <-b.Failed():
		return err
	case <-b.Ready():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
