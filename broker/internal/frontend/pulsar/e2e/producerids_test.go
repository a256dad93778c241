package e2e

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// Messages are stored under producer IDs that no client may use. If a leader of an earlier release has let one do so,
// they get no receipt as duplicates.
func TestProducerIDsOfTheBroker(t *testing.T) {
	t.Parallel()
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
	}})}
	c.brokers.CreateTopic("t", 1, 1)
	b, tp := c.brokers.Broker(1), api.TopicPartition{Topic: "t"}
	last, err := b.InitProducer(t.Context())
	must(t, err)
	_, err = b.Append(t.Context(), api.AppendRequest{TopicPartition: tp,
		Batch: recordtest.Strings([]string{"foreign"}, recordtest.Producer(idempotent.OwnID(last.ID+1), 0, 0))})
	must(t, err)

	expect[wire.CloseProducer](c.at("t").produce("t").write(message(0, "plain")))
	p := c.at("t").produce("t").write(message(0, "plain")).receipts(1)
	p.write(c.connect().begin(time.Minute).message(1, "transactional")).stores(1)
	c.holds("t", "foreign", "plain", "transactional")
	producers, err := b.Producers(t.Context(), tp)
	must(t, err)
	equal(t, len(producers), 3)
	for _, producer := range producers {
		equal(t, idempotent.IsOwn(producer.ID), true)
	}
}
