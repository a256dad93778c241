package migrate_test

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// sendSequenced sends sequence ID 7 as a named Pulsar producer, and returns the last sequence ID and the entry ID.
func sendSequenced(s *session, name string) []int64 {
	topic := "persistent://public/default/" + name
	c := s.pulsarConsumer(topic)
	created := askPulsar[wire.ProducerSuccess](c, &wire.Producer{Topic: topic, Name: "p"})
	id := c.publish(wire.Metadata{Sequence: 7}, "")
	askPulsar[wire.Success](c, &wire.CloseProducer{})
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
	return []int64{created.LastSequence, id.Entry}
}

func writeSequenceIDs(s *session, name string) {
	s.pulsarAdmin("PUT", "persistent/public/default/"+name, "", "")
	s.pulsarAdmin("POST", "persistent/public/default/"+name+"/deduplicationEnabled", "true", "")
	equal(s, "a new message", sendSequenced(s, name), []int64{-1, 0})
}

func checkSequenceIDs(s *session, name string) {
	equal(s, "a duplicate", sendSequenced(s, name), []int64{7, -1})
}

func startWithSequenceIDs(t *testing.T) *brokertest.Cluster {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		ok(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
		ok(t, cfg.SetOption("pulsar-http-addr", "127.0.0.1:0"))
	}})
	s := connectTo(t, c)
	s.eventually("the feature level", func() bool { return c.Broker(1).Metadata(nil).Level >= feature.Pulsar })
	writeSequenceIDs(s, "sequences")
	return c
}

func TestSequenceIDsAreResetWithoutAProducer(t *testing.T) {
	const policy = "persistent/public/default/sequences/deduplicationEnabled"
	c := startWithSequenceIDs(t)
	checkSequenceIDs(connectTo(t, c), "sequences") // which puts the producer into the snapshot
	c.Stop(1)
	c.Restart(1)
	s := connectTo(t, c)
	consumer := s.pulsarConsumer("persistent://public/default/sequences")
	leader, err := pulsar.Lead(t.Context(), c.Broker(1), api.TopicPartition{Topic: "sequences"})
	ok(t, err)
	before := string(leader.ProducerState())
	s.pulsarAdmin("POST", policy, "false", "")
	s.eventually("the reset", func() bool { return string(leader.ProducerState()) != before })
	s.pulsarAdmin("POST", policy, "true", "")
	askPulsar[wire.Success](consumer, &wire.CloseConsumer{})
	equal(s, "a new message", sendSequenced(s, "sequences"), []int64{-1, 1})
}

func TestSequenceIDsSurviveRestarts(t *testing.T) {
	c := startWithSequenceIDs(t)
	for _, stop := range []func(api.BrokerID){c.Crash, c.Stop} {
		stop(1)
		c.Restart(1)
		checkSequenceIDs(connectTo(t, c), "sequences")
	}
}
