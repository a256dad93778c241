package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	grpccredentials "google.golang.org/grpc/credentials"

	flotillav1 "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

const noisyProducersTopic, noisyQueue = "producers", "deduplicated"

// pushPartitions makes all replicas of some partitions keep as much state as they will.
func (n *noisyTenant) pushPartitions() error {
	k, err := n.kafkaWithoutRetries()
	if err != nil {
		return err
	}
	n.pushProducerIDs(k)
	return n.pushDeduplication(k)
}

// produceBatches sends batches in one request. It picks a partition by an index among those that the first broker does
// not lead: there, the tenant's own requests are in the way.
func produceBatches(ctx context.Context, k *kgo.Client, topic string, index int, batches ...[]byte) error {
	lookup := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	metadata, err := lookup.RequestWith(ctx, k.SeedBrokers()[1])
	if err != nil {
		return err
	}
	var usable []kmsg.MetadataResponseTopicPartition
	for _, p := range metadata.Topics[0].Partitions {
		if p.Leader > 1 {
			usable = append(usable, p)
		}
	}
	if len(usable) == 0 {
		return errors.New("no other broker than the first leads a partition")
	}
	target, in := usable[index%len(usable)], kmsg.ProduceRequestTopic{Topic: topic}
	for _, batch := range batches {
		in.Partitions = append(in.Partitions, kmsg.ProduceRequestTopicPartition{Partition: target.Partition, Records: batch})
	}
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{in}}
	resp, err := req.RequestWith(ctx, k.SeedBrokers()[target.Leader-1])
	if err != nil {
		return err
	}
	for _, p := range resp.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			return err
		}
	}
	return nil
}

func batchOf(producer int64, records ...record.Record) ([]byte, error) {
	b := record.NewBuilder(record.BuilderOptions{ProducerID: producer})
	for _, r := range records {
		r.Timestamp = time.Now().UnixMilli()
		if err := b.Append(r); err != nil {
			return nil, err
		}
	}
	return b.Take()
}

// pushProducerIDs uses a new producer ID for each batch. It overfills one partition's table after the other.
func (n *noisyTenant) pushProducerIDs(k *kgo.Client) {
	const firstID, perRound, roundsPerPartition = 1 << 50, 1000, 21 // brokers allocate IDs from 1
	n.push("rounds of producer IDs", 10*time.Millisecond, func(ctx context.Context, i int) (err error) {
		batches := make([][]byte, perRound)
		for b := range batches {
			if batches[b], err = batchOf(firstID+int64(i*perRound+b), record.Record{}); err != nil {
				return err
			}
		}
		return produceBatches(ctx, k, noisyProducersTopic, i/roundsPerPartition, batches...)
	})
}

// dialGRPC connects to one broker with the tenant's certificate.
func (n *noisyTenant) dialGRPC(broker int) (*grpc.ClientConn, error) {
	conn, err := grpc.NewClient("passthrough:///"+n.procs.Addrs()[broker], grpc.WithNoProxy(),
		grpc.WithTransportCredentials(grpccredentials.NewTLS(n.certificate)))
	if err == nil {
		n.cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

// pushDeduplication gives each message a new deduplication ID. Several subscriptions receive the messages, so each of
// them remembers all IDs. They settle nothing.
func (n *noisyTenant) pushDeduplication(k *kgo.Client) error {
	const perRound, subscriptions = 1000, 16
	n.push("rounds of deduplication IDs", 500*time.Millisecond, func(ctx context.Context, i int) error {
		messages := make([]record.Record, perRound)
		for m := range messages {
			messages[m].Headers = []record.HeaderField{{Key: record.DedupHeader, Value: fmt.Append(nil, i, "-", m)}}
		}
		batch, err := batchOf(0, messages...)
		if err != nil {
			return err
		}
		return produceBatches(ctx, k, noisyQueue, i, batch)
	})
	conn, err := n.dialGRPC(1)
	if err != nil {
		return err
	}
	queues, received := flotillav1.NewQueuesClient(conn), n.counter("unsettled messages")
	n.push("receives", 20*time.Millisecond, func(ctx context.Context, i int) error {
		resp, err := queues.Take(ctx, &flotillav1.TakeMessagesRequest{MaxMessages: perRound,
			LockMs: time.Hour.Milliseconds(),
			Queue:  &flotillav1.QueueRef{Queue: noisyQueue, Subscription: fmt.Sprint("s", i%subscriptions)}})
		received.Add(int64(len(resp.GetMessages())))
		return err
	})
	return nil
}
