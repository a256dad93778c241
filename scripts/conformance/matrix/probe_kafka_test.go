package matrix

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func kafkaStates() []*state {
	return []*state{kafkaGroup(), kafkaShareGroup(), kafkaStreamsGroup(), kafkaTransactions(), kafkaSequences(),
		kafkaSettings(), kafkaOffsetsTopic()}
}

func (s *session) kafka(opts ...kgo.Opt) (*kgo.Client, error) {
	k, err := kgo.NewClient(append(opts,
		kgo.SeedBrokers(s.cluster.KafkaAddrs()[s.broker]), kgo.DialTLSConfig(s.trust()), kgo.DialTimeout(dialTimeout),
		kgo.SASL(scram.Auth{User: s.user, Pass: s.password}.AsSha256Mechanism()),
		kgo.MetadataMinAge(retryPause), kgo.FetchMaxWait(retryPause), kgo.WithContext(s.ctx))...)
	if err != nil {
		return nil, err
	}
	closeClient := sync.OnceFunc(k.Close)
	s.release(closeClient)
	context.AfterFunc(s.ctx, closeClient) // Only closing ends the wait for a record that may be stored.
	return k, nil
}

func createKafkaTopic(s *session, topic string, settings map[string]*string) error {
	k, err := s.kafka()
	if err != nil {
		return err
	}
	_, err = kadm.NewClient(k).CreateTopic(s.ctx, 1, replicas, settings, topic)
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	return err
}

// kafkaBacklog consumes with an option that names a group, and acknowledges with a function.
func kafkaBacklog(name, id string, group []kgo.Opt,
	ack func(context.Context, *kgo.Client, []*kgo.Record) error,
) *state {
	sender := func(s *session) (sendFunc, error) {
		k, err := s.kafka(kgo.AllowIdempotentProduceCancellation())
		return func(ctx context.Context, body string) error {
			return k.ProduceSync(ctx, &kgo.Record{Topic: id, Key: []byte(body), Value: []byte(body)}).FirstErr()
		}, err
	}
	receiver := func(s *session) (receiveFunc, error) {
		k, err := s.kafka(append(slices.Clone(group), kgo.ConsumeTopics(id))...)
		return func(ctx context.Context) ([]string, error) {
			fetches := k.PollFetches(ctx)
			return kafkaValues(fetches), errors.Join(fetches.Err(), ack(ctx, k, fetches.Records()))
		}, err
	}
	return &state{name: name, id: id, backlog: newBacklog(sender, receiver),
		declare: func(s *session) error { return createKafkaTopic(s, id, nil) }}
}

func kafkaValues(fetches kgo.Fetches) (values []string) {
	fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	return values
}

func kafkaGroup() *state {
	const id = "kafka-group"
	group := []kgo.Opt{kgo.ConsumerGroup(id), kgo.DisableAutoCommit(), kgo.SessionTimeout(6 * time.Second),
		kgo.HeartbeatInterval(time.Second), kgo.RebalanceTimeout(6 * time.Second)}
	st := kafkaBacklog("consumer group", id, group, func(ctx context.Context, k *kgo.Client, rs []*kgo.Record) error {
		return k.CommitRecords(ctx, rs...)
	})
	st.backlog.order = logOrder
	return st
}

func kafkaShareGroup() *state {
	const id = "kafka-share"
	var failures sync.Map // by client, because FlushAcks does not return the broker's errors
	group := []kgo.Opt{kgo.ShareGroup(id), kgo.ShareAckCallback(func(k *kgo.Client, results kgo.ShareAckResults) {
		if err := results.Error(); err != nil {
			failures.Store(k, err)
		}
	})}
	return kafkaBacklog("share group", id, group, func(ctx context.Context, k *kgo.Client, rs []*kgo.Record) error {
		for _, r := range rs {
			r.Ack(kgo.AckAccept)
		}
		err := k.FlushAcks(ctx)
		if refused, ok := failures.Load(k); ok {
			return refused.(error)
		}
		return err
	})
}

// kafkaTransactions aborts a transaction and commits the next. A read_committed consumer must begin with the second.
func kafkaTransactions() *state {
	const id = "kafka-transactions"
	committed := unique()
	declare := func(s *session) error {
		if err := createKafkaTopic(s, id, nil); err != nil {
			return err
		}
		k, err := s.kafka(kgo.TransactionalID(id), kgo.DefaultProduceTopic(id))
		if err != nil {
			return err
		}
		transact := func(value string, end kgo.TransactionEndTry) error {
			if err := k.BeginTransaction(); err != nil {
				return err
			}
			if err := k.ProduceSync(s.ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
				return err
			}
			return k.EndTransaction(s.ctx, end)
		}
		if err := transact("aborted", kgo.TryAbort); err != nil {
			return err
		}
		return transact(committed, kgo.TryCommit)
	}
	check := func(s *session) error {
		k, err := s.kafka(kgo.ConsumeTopics(id), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		if err != nil {
			return err
		}
		fetches := k.PollFetches(s.ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		return expect("committed records", slices.Compact(kafkaValues(fetches)), []string{committed})
	}
	return &state{name: "transactions", id: id, declare: declare, check: check}
}

// kafkaSequences repeats the batch of an idempotent producer, which must keep its offset.
func kafkaSequences() *state {
	const id = "kafka-sequences"
	var batch []byte
	var offset int64
	declare := func(s *session) error {
		if err := createKafkaTopic(s, id, nil); err != nil {
			return err
		}
		k, err := s.kafka()
		if err != nil {
			return err
		}
		producer, epoch, err := k.ProducerID(s.ctx)
		if err != nil {
			return err
		}
		batch = kafkaBatch(producer, epoch)
		offset, err = produceBatch(s, id, batch)
		return err
	}
	check := func(s *session) error {
		again, err := produceBatch(s, id, batch)
		if err != nil {
			return err
		}
		return expect("offset of a repeated batch", again, offset)
	}
	return &state{name: "producer sequence numbers", id: id, declare: declare, check: check}
}

// kafkaBatch returns a producer's first batch, with one record.
func kafkaBatch(producer int64, epoch int16) []byte {
	const lengthEnd, crcAt, crcEnd = 12, 17, 21
	record := kmsg.Record{Value: []byte("once")}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Magic: 2, PartitionLeaderEpoch: -1, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: producer, ProducerEpoch: epoch, NumRecords: 1, Records: record.AppendTo(nil)}
	batch.Length = int32(len(batch.AppendTo(nil)) - lengthEnd)
	encoded := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(encoded[crcAt:], crc32.Checksum(encoded[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return encoded
}

// produceBatch sends a batch to partition 0, and returns its offset.
func produceBatch(s *session, topic string, batch []byte) (int64, error) {
	k, err := s.kafka()
	if err != nil {
		return 0, err
	}
	topics, err := kadm.NewClient(k).ListTopics(s.ctx, topic)
	if err != nil || topics[topic].Err != nil {
		return 0, errors.Join(err, topics[topic].Err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: topics[topic].ID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	resp, err := req.RequestWith(s.ctx, k.Broker(int(topics[topic].Partitions[0].Leader)))
	if err != nil {
		return 0, err
	}
	result := resp.Topics[0].Partitions[0]
	return result.BaseOffset, kerr.ErrorForCode(result.ErrorCode)
}

func kafkaSettings() *state {
	const id, key = "kafka-settings", "tag.owner"
	value := unique()
	check := func(s *session) error {
		k, err := s.kafka()
		if err != nil {
			return err
		}
		described, err := kadm.NewClient(k).DescribeTopicConfigs(s.ctx, id)
		if err != nil {
			return err
		}
		for _, setting := range described[0].Configs {
			if setting.Key == key {
				return expect(key, setting.MaybeValue(), value)
			}
		}
		return cmp.Or(described[0].Err, fmt.Errorf("%s is not set", key))
	}
	return &state{name: "topic settings", id: id, check: check,
		declare: func(s *session) error { return createKafkaTopic(s, id, map[string]*string{key: &value}) }}
}
