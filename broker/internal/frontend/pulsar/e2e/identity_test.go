package e2e

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func recreatedTopic(c cluster) {
	c.create("again")
	p := c.at("again").produce("again").write(message(0, "old"), message(1, "old")).receipts(0)
	old := expect[wire.SendReceipt](p).ID
	must(c, c.any().DeleteTopic(c.Context(), api.DeleteTopicRequest{Name: "again"}))
	c.create("again")
	p = c.at("again").produce("again").write(message(0, "a"), message(1, "b")).receipts(0, 1).subscribe("again")
	first, _ := p.gets("a")
	p.gets("b")
	equal(c, first.ID.Ledger > old.Ledger, true)
	for _, cumulative := range []bool{false, true} {
		expect[wire.AckResponse](p.send(&wire.Ack{IDs: []wire.MessageID{old}, Cumulative: cumulative,
			RequestID: new(uint64)}))
	}
	equal(c, expect[wire.ConsumerStatsResponse](p.send(&wire.ConsumerStats{})).Backlog, 2)

	reader := c.at("again")
	reader.send(&wire.Subscribe{Topic: full("again"), Subscription: "r", Durable: new(false), Start: &old})
	expect[wire.Success](reader)
	reader.send(&wire.Flow{Permits: 1}).gets("a")
}

func TestUpgradeKeepsMessageIDs(t *testing.T) {
	t.Parallel()
	level := feature.TopicIdentity - 1
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: level}
	}})}
	p := c.connect().produce("old").write(batch(0, "a", "b"))
	equal(t, expect[wire.SendReceipt](p).ID, wire.MessageID{Ledger: 1})
	equal(t, len(c.brokers.ReadAll("old", 0)[0].Headers), 2) // no header names the writer

	c.brokers.Stop(1)
	level = feature.Newest
	c.brokers.Restart(1, func(cfg *broker.Config) { cfg.Seams.Levels.Newest = level })
	c.brokers.Eventually("the feature level", func() error {
		if c.any().Metadata(nil).Level < level {
			return api.Errorf(api.CodePolicyViolation, "the level has not risen")
		}
		return nil
	})
	p = c.connect().produce("old").write(batch(0, "c", "d"))
	equal(t, expect[wire.SendReceipt](p).ID, wire.MessageID{Ledger: 1, Entry: 2})
	equal(t, len(c.brokers.ReadAll("old", 0)[2].Headers), 3)
	first, _ := p.subscribe("old").gets("a", "b")
	equal(t, first.ID.Ledger, 1)
	p.gets("c", "d")
}
