package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// imbalance is the traffic of the busiest broker over the average, or 0 if the status lacks a broker's traffic.
func imbalance(s api.ClusterStatus) float64 {
	var most, sum int64
	for _, b := range s.Brokers {
		if b.Load == nil || b.Load.BytesIn == 0 || b.Load.DiskUsed == 0 {
			return 0
		}
		most, sum = max(most, b.Load.BytesIn+b.Load.BytesOut), sum+b.Load.BytesIn+b.Load.BytesOut
	}
	return float64(most) * float64(len(s.Brokers)) / float64(sum)
}

func TestSkewedTrafficEvensOut(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.Seams.LoadInterval, cfg.Timing.PreferredAfter = 200*time.Millisecond, 50*time.Millisecond
	}})
	c.CreateTopic("t", 9, 3)
	c.AwaitPreferred("t")
	var hot []int32
	for p := range int32(9) {
		if c.Leader("t", p) == 1 {
			hot = append(hot, p)
		}
	}
	rounds := 0
	produceUntil := func(what string, done func(imbalance float64) bool) {
		c.Eventually(what, func() error {
			for _, p := range hot {
				c.Produce("t", p, strings.Repeat("x", 4096))
			}
			rounds++
			s, err := c.Broker(2).Status(t.Context())
			if err != nil || imbalance(s) == 0 || !done(imbalance(s)) {
				return fmt.Errorf("imbalance %.2f, error %v", imbalance(s), err)
			}
			t.Logf("%s: imbalance %.2f", what, imbalance(s))
			return nil
		})
	}
	placement := func() (s string) {
		for _, p := range c.Describe("t").Partitions {
			s += fmt.Sprint(p.Replicas)
		}
		return s
	}
	produceUntil("the status shows the skew", func(r float64) bool { return r > 1.7 && rounds > 20 })

	alter := api.AlterBrokerRequest{Broker: 1,
		Set: map[string]string{metadata.LoadBalanceWindow: "1000", metadata.LoadBalanceMinRate: "100"}}
	if err := c.Broker(1).AlterBroker(t.Context(), alter); api.CodeOf(err) != api.CodeInvalidConfig {
		t.Fatalf("settings of the cluster for one broker: %v", err)
	}
	alter.Broker = api.NoBroker
	if err := c.Broker(1).AlterBroker(t.Context(), alter); err != nil {
		t.Fatal(err)
	}
	produceUntil("traffic is even", func(r float64) bool { return r < 1.1 })
	settled, since := placement(), time.Now()
	produceUntil("the cooldown is over", func(float64) bool {
		if now := placement(); now != settled {
			t.Fatalf("%s became %s", settled, now)
		}
		return time.Since(since) > 2*time.Second
	})
	for _, p := range hot {
		if got := len(c.ReadAll("t", p)); got != rounds {
			t.Errorf("partition %d has %d of %d records", p, got, rounds)
		}
	}
}
