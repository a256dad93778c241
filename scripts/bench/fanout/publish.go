package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
)

const publishers, batchSize, messageBytes, turns = 12, 100, 100, 3

// throughput publishes messages that match no filter to the two topics in turn.
func (b *bench) throughput(ctx context.Context) error {
	messages, cpu := map[string]float64{}, map[string]time.Duration{}
	err := b.profiled(ctx, "publish", func() error {
		for range turns {
			for _, topic := range []string{narrow, wide} {
				before, err1 := b.usage()
				n, err2 := b.flood(ctx, topic, time.Now().Add(b.period/turns))
				after, err3 := b.usage()
				if err := errors.Join(err1, err2, err3); err != nil {
					return err
				}
				messages[topic] += float64(n)
				cpu[topic] += after.CPU - before.CPU
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, topic := range []string{narrow, wide} {
		fmt.Printf("publish, %s topic: %.0f messages/s, %.2f µs of CPU each\n", topic,
			messages[topic]/b.period.Seconds(), float64(cpu[topic].Microseconds())/messages[topic])
	}
	fmt.Printf("publish ratio: %.2f\n", messages[wide]/messages[narrow])
	return nil
}

func (b *bench) flood(ctx context.Context, topic string, until time.Time) (int64, error) {
	var sent atomic.Int64
	err := inParallel(ctx, 0, publishers, func(i int) error {
		req := &pb.PublishRequest{Topic: topicName(topic)}
		for j := range batchSize {
			req.Messages = append(req.Messages, &pb.PubsubMessage{Data: make([]byte, messageBytes),
				Attributes: map[string]string{"user": fmt.Sprint(b.subscriptions + i*batchSize + j)}})
		}
		for ; time.Now().Before(until); sent.Add(batchSize) {
			if _, err := pb.NewPublisherClient(b.conns[i%brokers]).Publish(ctx, req); err != nil {
				return err
			}
		}
		return nil
	})
	return sent.Load(), err
}
