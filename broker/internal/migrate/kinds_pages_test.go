package migrate_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// pagedMessages is more than a Pulsar subscription keeps in memory.
const pagedMessages = 90_000

// writePulsarPages leaves a Shared subscription whose backlog is scheduled for the next century.
func writePulsarPages(s *session, name string) {
	topic := "persistent://public/default/" + name
	c, due := s.pulsarConsumer(topic), record.Due(time.Now().AddDate(100, 0, 0))
	askPulsar[wire.Success](c, &wire.Subscribe{Topic: topic, Subscription: "s", Type: 1})
	var records []*kgo.Record
	for range pagedMessages {
		records = append(records, &kgo.Record{Topic: name, Headers: []kgo.RecordHeader{{Key: due.Key, Value: due.Value}}})
	}
	ok(s, s.kafka.ProduceSync(s.ctx, records...).FirstErr())
	// Eviction takes several rounds of the dispatcher, and each delivery forces one.
	for range 8 {
		ok(s, s.kafka.ProduceSync(s.ctx, &kgo.Record{Topic: name}).FirstErr())
		m := askPulsar[wire.Message](c, &wire.Flow{Permits: 1})
		askPulsar[wire.AckResponse](c, &wire.Ack{RequestID: new(uint64), IDs: []wire.MessageID{m.ID}})
	}
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
}

func checkPulsarPages(s *session, name string) {
	c := s.pulsarConsumer("persistent://public/default/" + name)
	stats := askPulsar[wire.ConsumerStatsResponse](c, &wire.ConsumerStats{})
	equal(s, "the backlog", stats.Backlog, int64(pagedMessages))
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
}

// An Exclusive consumer delays nothing itself, so the delayed messages of its subscription are those in pages.
func TestPulsarPagesSurviveRestarts(t *testing.T) {
	t.Parallel()
	for _, level := range []feature.Level{feature.PulsarDelays - 1, feature.PulsarDelays} {
		c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
			ok(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
			cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: level}
		}})
		writePulsarPages(connectTo(t, c), "pages")
		for _, stop := range []func(api.BrokerID){c.Crash, c.Stop} {
			stop(1)
			c.Restart(1)
			checkPulsarPages(connectTo(t, c), "pages")
			stats := try(c.Broker(1).DescribePulsarTopic(t.Context(), api.TopicPartition{Topic: "pages"})).must(t)
			if paged := stats.Subscriptions[0].Delayed; (paged > 0) != (level == feature.PulsarDelays) {
				t.Errorf("%d messages are in pages at level %d", paged, level)
			}
		}
	}
}
