package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestNonPersistent(t *testing.T) {
	t.Parallel()
	const topic, stored = "non-persistent://public/default/t", "pulsar._x.public.default.t"
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
	}})}
	c.brokers.Eventually("the feature level", func() error {
		if level := c.any().Metadata(nil).Level; level < feature.PulsarPolicies {
			return fmt.Errorf("level %d", level)
		}
		return nil
	})
	c.create(stored + "-of-kafka") // only its name is that of a non-persistent topic
	c.brokers.Produce(stored+"-of-kafka", 0, "kept")
	join := func() *peer {
		k := c.connect()
		expect[wire.Success](k.send(&wire.Subscribe{Topic: topic, Subscription: "s", Type: 1, Earliest: true}))
		return k.send(&wire.Flow{Permits: 10})
	}
	p := c.connect()
	p.refused(&wire.Producer{Topic: topic, InitialSubscription: "s"}, wire.NotAllowed)
	expect[wire.ProducerSuccess](p.send(&wire.Producer{Topic: topic}))
	p.write(message(0, "before")).receipts(0)
	first := join()
	p.write(message(1, "once")).receipts(1)
	first.gets("once")
	second := join()
	expect[wire.Success](first.send(&wire.CloseConsumer{}))
	p.write(message(2, "next")).receipts(2)
	next := second.get("next")

	tc := c.connect()
	open := tc.begin(time.Minute)
	equal(t, second.ackIn(open, false, next), wire.NotAllowed)
	sender := c.connect()
	expect[wire.ProducerSuccess](sender.send(&wire.Producer{Topic: topic}))
	refusal := expect[wire.SendError](sender.write(open.message(0, "in a transaction")))
	equal(t, strings.Contains(refusal.Message, "cannot take part in transactions"), true)
	equal(t, tc.end(open, wire.Abort), accepted)

	for mode, want := range map[int32]bool{wire.Persistent: false, wire.NonPersistent: true} {
		listed := expect[wire.GetTopicsResponse](p.send(&wire.GetTopics{Namespace: "public/default", Mode: mode}))
		equal(t, strings.Contains(fmt.Sprint(listed.Topics), topic), want)
	}
	expect[wire.Success](second.send(&wire.CloseConsumer{}))
	c.brokers.Eventually("the deletion of the records", func() error {
		s, err := pulsar.Describe(t.Context(), c.any(), api.TopicPartition{Topic: stored})
		if err == nil && (s.Start != 3 || len(s.Subscriptions) > 0) {
			return fmt.Errorf("%+v", s)
		}
		return err
	})
	c.holds(stored+"-of-kafka", "kept")
}
