package e2e

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestFeatureLevel(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.JMS - 1}
	}})
	cluster{t, c}.dial(1).refused("CONNECT|", "feature level")
}

// internalNames has a Kafka-style producer use the transactional IDs and the topic that JMS keeps for itself.
func internalNames(t *testing.T, c *brokertest.Cluster) {
	b, ctx := c.Broker(1), t.Context()
	ref, queue := api.TransactionRef{TransactionalID: "__mq-1-1"}, api.TopicPartition{Topic: "same"}
	initialise := func() (err error) {
		ref.Producer, err = b.InitTransactions(ctx,
			api.InitTransactionsRequest{TransactionalID: ref.TransactionalID, Timeout: time.Minute})
		return err
	}
	commit := func() error {
		_, err := b.EndTransaction(ctx, api.EndTransactionRequest{TransactionRef: ref, Commit: true})
		return err
	}
	builder := record.NewBuilder(record.BuilderOptions{ProducerID: 1, Attributes: record.Transactional})
	must(t, builder.Append(record.Record{Timestamp: time.Now().UnixMilli()}))
	batch, err := builder.Take()
	must(t, err)
	_, err = b.Append(ctx, api.AppendRequest{TopicPartition: queue, TransactionalID: ref.TransactionalID, Batch: batch})
	for name, err := range map[string]error{
		"append": err, "init": initialise(), "commit": commit(),
		"add":     b.AddPartitions(ctx, ref, []api.TopicPartition{queue}),
		"offsets": b.CommitTransactionOffsets(ctx, api.TransactionOffsetsRequest{TransactionRef: ref}),
	} {
		if api.CodeOf(err) != api.CodeTransactionalIDNotAuthorized {
			t.Errorf("%s with a reserved ID: %v", name, err)
		}
	}

	ref.TransactionalID = "__mq-mine"
	c.Eventually("an ID that is not reserved", initialise)
	must(t, b.AddPartitions(ctx, ref, []api.TopicPartition{{Topic: mq.RegistryTopic}}))
	must(t, commit())
	c.Eventually("the end of a transaction with an internal topic", initialise)
}
