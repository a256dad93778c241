package applications

import (
	"cmp"
	"context"
	"time"

	"github.com/IBM/sarama"
)

type withSarama target

func saramaConfig() *sarama.Config {
	c := sarama.NewConfig()
	c.Consumer.IsolationLevel = sarama.ReadCommitted
	c.Consumer.MaxWaitTime = 100 * time.Millisecond
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	c.Producer.Return.Successes = true
	c.Producer.Idempotent = true
	c.Producer.RequiredAcks = sarama.WaitForAll
	c.Net.MaxOpenRequests = 1
	return c
}

func fromSarama(m *sarama.ConsumerMessage) record {
	headers := each(m.Headers, func(h *sarama.RecordHeader) header { return header{string(h.Key), h.Value} })
	return record{int64(m.Partition), m.Offset, m.Timestamp.UnixMilli(), m.Key, m.Value, headers}
}

func (l withSarama) message(r record) *sarama.ProducerMessage {
	return &sarama.ProducerMessage{
		Topic: l.topic, Key: sarama.ByteEncoder(r.key), Value: sarama.ByteEncoder(r.value),
		Timestamp: time.UnixMilli(r.timestamp),
		Headers: each(r.headers, func(h header) sarama.RecordHeader {
			return sarama.RecordHeader{Key: []byte(h.Key), Value: h.Value}
		}),
	}
}

func (l withSarama) write(_ context.Context, codec, ending string, records []record) ([]int64, error) {
	config := saramaConfig()
	if err := config.Producer.Compression.UnmarshalText([]byte(codec)); err != nil {
		return nil, err
	}
	if ending != "plain" {
		config.Producer.Transaction.ID = l.topic
	}
	producer, err := sarama.NewSyncProducer(l.brokers, config)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	if ending != "plain" {
		if err := producer.BeginTxn(); err != nil {
			return nil, err
		}
	}
	sent := each(records, l.message)
	if err := producer.SendMessages(sent); err != nil {
		return nil, err
	}
	switch ending {
	case "commit":
		err = producer.CommitTxn()
	case "abort":
		err = producer.AbortTxn()
	}
	return each(sent, func(m *sarama.ProducerMessage) int64 { return m.Offset }), err
}

func (l withSarama) read(ctx context.Context, from int64, count int) ([]record, error) {
	consumer, err := sarama.NewConsumer(l.brokers, saramaConfig())
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(l.topic, 0, from)
	if err != nil {
		return nil, err
	}
	defer partition.Close()
	stop := context.AfterFunc(ctx, partition.AsyncClose)
	defer stop()
	var records []record
	for m := range partition.Messages() {
		records = append(records, fromSarama(m))
		if len(records) == count {
			break
		}
	}
	return records, ctx.Err()
}

func (l withSarama) bounds(context.Context) ([]int64, error) {
	client, err := sarama.NewClient(l.brokers, saramaConfig())
	if err != nil {
		return nil, err
	}
	defer client.Close()
	start, startErr := client.GetOffset(l.topic, 0, sarama.OffsetOldest)
	end, endErr := client.GetOffset(l.topic, 0, sarama.OffsetNewest)
	return []int64{start, end}, cmp.Or(startErr, endErr)
}

// firstRecord is a handler that ends its session after one record.
type firstRecord struct{ records []record }

func (*firstRecord) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*firstRecord) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h *firstRecord) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	m, ok := <-claim.Messages()
	if ok {
		h.records = append(h.records, fromSarama(m))
		session.MarkMessage(m, "")
	}
	return nil
}

func (l withSarama) resume(ctx context.Context) ([]record, error) {
	group, err := sarama.NewConsumerGroup(l.brokers, l.topic, saramaConfig())
	if err != nil {
		return nil, err
	}
	defer group.Close()
	var handler firstRecord
	err = group.Consume(ctx, []string{l.topic}, &handler)
	return handler.records, err
}

func (l withSarama) administer(do func(sarama.ClusterAdmin) error) error {
	admin, err := sarama.NewClusterAdmin(l.brokers, saramaConfig())
	if err != nil {
		return err
	}
	defer admin.Close()
	return do(admin)
}

// commit uses the low-level Broker.
func (l withSarama) commit(_ context.Context, offset int64, metadata string) error {
	return l.administer(func(admin sarama.ClusterAdmin) error {
		coordinator, err := admin.Coordinator(l.topic)
		if err != nil {
			return err
		}
		request := &sarama.OffsetCommitRequest{Version: 7, ConsumerGroup: l.topic, ConsumerGroupGeneration: -1}
		request.AddBlock(l.topic, 0, offset, 0, metadata)
		response, err := coordinator.CommitOffset(request)
		if err == nil && response.Errors[l.topic][0] != sarama.ErrNoError {
			return response.Errors[l.topic][0]
		}
		return err
	})
}

func (l withSarama) committed(context.Context) (offset int64, metadata string, err error) {
	err = l.administer(func(admin sarama.ClusterAdmin) error {
		response, err := admin.ListConsumerGroupOffsets(l.topic, map[string][]int32{l.topic: {0}})
		if err != nil {
			return err
		}
		block := response.GetBlock(l.topic, 0)
		if block == nil {
			return sarama.ErrIncompleteResponse
		}
		offset, metadata = block.Offset, block.Metadata
		return nil
	})
	return offset, metadata, err
}

func (l withSarama) configure(_ context.Context, name, value string) error {
	return l.administer(func(admin sarama.ClusterAdmin) error {
		changes := map[string]sarama.IncrementalAlterConfigsEntry{name: {Value: &value}}
		return admin.IncrementalAlterConfig(sarama.TopicResource, l.topic, changes, false)
	})
}

// setting uses the low-level Broker.
func (l withSarama) setting(_ context.Context, name string) (value string, err error) {
	err = l.administer(func(admin sarama.ClusterAdmin) error {
		broker, err := admin.Controller()
		if err != nil {
			return err
		}
		response, err := broker.DescribeConfigs(&sarama.DescribeConfigsRequest{
			Version:   1,
			Resources: []*sarama.ConfigResource{{Type: sarama.TopicResource, Name: l.topic, ConfigNames: []string{name}}},
		})
		if err != nil {
			return err
		}
		for _, entry := range response.Resources[0].Configs {
			value += entry.Value
		}
		return nil
	})
	return value, err
}
