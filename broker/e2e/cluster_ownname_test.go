package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// TestOwnNameHeals restarts a broker whose host names first do not resolve. Then the advertised one is stale.
func TestOwnNameHeals(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	addr := c.Broker(3).GossipAddr()
	stale := strings.Replace(addr, "127.0.0.1", "127.0.0.2", 1)
	silent, err := net.ListenPacket("udp", stale)
	if err != nil {
		t.Skipf("no second loopback address: %v", err)
	}
	defer silent.Close()
	deaf, err := net.Listen("tcp", stale)
	if err != nil {
		t.Fatal(err)
	}
	defer deaf.Close()

	var updated atomic.Bool
	asked := map[string]*atomic.Bool{"listen.test": {}, "advertised.test": {}}
	c.Stop(3)
	c.Restart(3, func(cfg *broker.Config) {
		cfg.GRPCAddr = strings.Replace(cfg.GRPCAddr, "127.0.0.1", "listen.test", 1)
		cfg.GossipAddr, cfg.AdvertiseGossipAddr = strings.Replace(addr, "127.0.0.1", "listen.test", 1), "advertised.test"
		cfg.Seams.Resolver = func(_ context.Context, host string) ([]net.IPAddr, error) {
			switch {
			case !asked[host].Swap(true):
				return nil, errors.New("no such host")
			case host == "advertised.test" && !updated.Load():
				return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 2)}}, nil
			}
			return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 1)}}, nil
		}
	})
	awaitStatus := func(what string, ok func(api.ClusterStatus) bool) {
		for _, id := range c.Running() {
			c.Eventually(what, func() error {
				if st, err := c.Broker(id).Status(t.Context()); err != nil || !ok(st) {
					return fmt.Errorf("broker %d: %+v, %v", id, st, err)
				}
				return nil
			})
		}
	}
	awaitStatus("the stale address is a problem", func(st api.ClusterStatus) bool {
		return strings.Contains(fmt.Sprint(st.Problems), "broker 3: gossip does not arrive at "+stale)
	})
	updated.Store(true)
	awaitStatus("the broker has its new address", func(st api.ClusterStatus) bool {
		return len(st.Problems) == 0 && st.Brokers[2].GossipAddr == addr && c.Broker(3).GossipAddr() == addr
	})
}
