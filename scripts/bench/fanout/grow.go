package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

func (b *bench) subscribe(ctx context.Context, topic string, i int) error {
	_, err := b.subscriber(i).CreateSubscription(ctx, &pb.Subscription{Name: subscriptionName(topic, i),
		Topic: topicName(topic), Filter: fmt.Sprintf(`attributes.user = "%d"`, i)})
	return err
}

// grow creates the subscriptions, and measures the brokers before and after.
func (b *bench) grow(ctx context.Context) error {
	for _, topic := range []string{wide, narrow} {
		spec := client.TopicSpec{Name: topic, Partitions: int32(b.partitions)}
		if _, err := b.client.Admin().CreateTopic(ctx, spec); err != nil {
			return err
		}
	}
	if err := errors.Join(b.subscribe(ctx, narrow, 0), b.idle(ctx, "idle-empty")); err != nil {
		return err
	}
	create := func(i int) error { return b.subscribe(ctx, wide, i) }
	if err := latency("create, nearly empty", create); err != nil {
		return err
	}
	last := b.subscriptions - samples
	err := b.profiled(ctx, "create", func() error {
		began := time.Now()
		err := inParallel(ctx, samples, last, create)
		fmt.Printf("create in parallel: %.0f/s\n", float64(last-samples)/time.Since(began).Seconds())
		return err
	})
	if err != nil {
		return err
	}
	err = b.profiled(ctx, "create-full", func() error {
		return latency(fmt.Sprint("create, at ", b.subscriptions), func(i int) error { return create(last + i) })
	})
	return errors.Join(err, b.idle(ctx, "idle-full"))
}

// usage is the sum of all brokers.
func (b *bench) usage() (sum procs.Usage, _ error) {
	for i := range brokers {
		u, err := b.cluster.Usage(i)
		if err != nil {
			return sum, err
		}
		sum.CPU, sum.RSS = sum.CPU+u.CPU, sum.RSS+u.RSS
	}
	return sum, nil
}

// idle measures the brokers while no client sends anything.
func (b *bench) idle(ctx context.Context, name string) error {
	if err := measure.Pause(ctx, b.period/2); err != nil {
		return err
	}
	return b.profiled(ctx, name, func() error {
		before, err := b.usage()
		err = errors.Join(err, measure.Pause(ctx, b.period))
		after, usageErr := b.usage()
		for i := range brokers {
			err = errors.Join(err, b.cluster.Profile(ctx, i, "heap?gc=1", os.DevNull))
		}
		heap, heapErr := b.cluster.Sum(ctx, "go_memstats_heap_alloc_bytes")
		fmt.Printf("%s: %.1f%% of one core for all brokers; each has %.0f MB of live heap, %d MB resident\n", name,
			100*(after.CPU-before.CPU).Seconds()/b.period.Seconds(), heap/brokers/1e6, after.RSS/brokers/1e6)
		return errors.Join(err, usageErr, heapErr)
	})
}

func (b *bench) list(ctx context.Context) error {
	began, found := time.Now(), 0
	for req := (&pb.ListTopicSubscriptionsRequest{Topic: topicName(wide)}); ; {
		page, err := pb.NewPublisherClient(b.conns[0]).ListTopicSubscriptions(ctx, req)
		if err != nil {
			return err
		}
		if found, req.PageToken = found+len(page.Subscriptions), page.NextPageToken; req.PageToken == "" {
			break
		}
	}
	if found != b.subscriptions {
		return fmt.Errorf("listed %d of %d subscriptions", found, b.subscriptions)
	}
	fmt.Printf("list all: %v\n", time.Since(began).Round(time.Millisecond))
	return nil
}
