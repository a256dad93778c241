package migrate_test

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// backlogPolicies take no effect within the life of a fixture.
const backlogPolicies = `"message_ttl_in_seconds":2000000000,"subscription_expiration_time_minutes":50000000,` +
	`"backlog_quota_map":{"destination_storage":{"limitSize":1000000,"limitTime":-1,"policy":"producer_exception"}},` +
	`"compaction_threshold":10,"persistence":{"bookkeeperEnsemble":3,"bookkeeperWriteQuorum":2,"bookkeeperAckQuorum":1,` +
	`"managedLedgerMaxMarkDeleteRate":1},"deduplicationSnapshotIntervalSeconds":7`

// writePulsarPolicies leaves a namespace with policies, a non-persistent topic, and a topic in which the threshold has
// compacted two messages with one key.
func writePulsarPolicies(s *session, name string) {
	topic := "persistent://public/" + name + "/t"
	s.pulsarAdmin("PUT", "namespaces/public/"+name, "{"+backlogPolicies+"}", "")
	s.pulsarAdmin("PUT", "non-persistent/public/"+name+"/t", "", "")
	c := s.pulsarConsumer(topic)
	askPulsar[wire.ProducerSuccess](c, &wire.Producer{Topic: topic})
	for n := range int64(2) {
		c.publish(wire.Metadata{Sequence: n, Key: []byte("k")}, "value")
	}
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
	s.eventually("the compaction", func() bool { return firstCompacted(c, topic) == 1 })
}

// firstCompacted returns the first entry that a reader with readCompacted gets. c has no consumer.
func firstCompacted(c pulsarConsumer, topic string) int64 {
	askPulsar[wire.Success](c, &wire.Subscribe{Topic: topic, Subscription: "reader", Earliest: true,
		Durable: new(false), ReadCompacted: true})
	m := askPulsar[wire.Message](c, &wire.Flow{Permits: 1})
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
	return m.ID.Entry
}

func checkPulsarPolicies(s *session, name string) {
	topic := "persistent://public/" + name + "/t"
	s.pulsarAdmin("GET", "namespaces/public/"+name, "", backlogPolicies)
	s.pulsarAdmin("GET", "non-persistent/public/"+name, "", "non-"+topic)
	c := s.pulsarConsumer(topic)
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
	if first := firstCompacted(c, topic); first != 1 {
		s.Fatalf("the compacted topic begins at %d, want 1", first)
	}
}

func TestPulsarPoliciesSurviveRestarts(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		ok(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
		ok(t, cfg.SetOption("pulsar-http-addr", "127.0.0.1:0"))
	}})
	s := connectTo(t, c)
	s.eventually("the feature level", func() bool { return c.Broker(1).Metadata(nil).Level >= feature.PulsarPolicies })
	writePulsarPolicies(s, "policies")
	for _, stop := range []func(api.BrokerID){c.Crash, c.Stop} {
		stop(1)
		c.Restart(1)
		checkPulsarPolicies(connectTo(t, c), "policies")
	}
}
