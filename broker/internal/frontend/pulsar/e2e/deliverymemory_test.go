package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// Stalled consumers use up the 8 MiB of the outboxes. Each type of subscription still delivers everything in order.
func TestLargeMessagesPassStalledConsumers(t *testing.T) {
	t.Parallel()
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.FitMemory(128 << 20)
		cfg.MetricsAddr = "127.0.0.1:0"
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
	}})}
	c.create("t")
	producer := c.at("t").produce("t")
	var values []string
	for i, size := range []int{1_000_000, 1, 100_000, 1_000_000, 1_000_000, 10_000, 10_000, 1, 1_000_000} {
		values = append(values, strings.Repeat(fmt.Sprint(i), size))
		producer.write(message(int64(i), values[i])).receipts(int64(i))
	}
	var peers []*peer
	subscribe := func(r wire.Subscribe, permits uint32) *peer {
		r.Topic, r.Subscription, r.Earliest = full("t"), fmt.Sprint(len(peers)), true
		p := c.at("t")
		peers = append(peers, p)
		expect[wire.Success](p.send(&r))
		return p.send(&wire.Flow{Permits: permits})
	}
	for range 9 {
		_, err := subscribe(wire.Subscribe{}, 1).conn.In.Peek(100)
		must(t, err)
	}
	const exclusive, shared, keyShared = 0, 1, 3
	for _, r := range []wire.Subscribe{{Type: exclusive}, {Type: shared}, {Type: keyShared}} {
		p := subscribe(r, 1000)
		for _, value := range values {
			p.gets(value)
		}
		p.send(&wire.Redeliver{})
		for _, value := range values {
			p.gets(value)
		}
	}
	for _, p := range peers {
		must(t, p.conn.Socket.Close())
	}
	c.brokers.Eventually("the release of the memory", func() error {
		if used := c.poolBytes("pulsar_outboxes") + c.poolBytes("pulsar_deliveries"); used != 0 {
			return fmt.Errorf("%d bytes are charged", used)
		}
		return nil
	})
}
