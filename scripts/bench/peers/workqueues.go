package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// workersPerConnection is how many workers share a connection.
const workersPerConnection = 100

// flotillaQueues is our brokers as queues, with all settings as they come: a queue has one partition.
type flotillaQueues struct{ *flotilla }

func (f flotillaQueues) create(ctx context.Context, topic string, shards int) error {
	for i := range shards {
		_, err := f.client.Admin().CreateTopic(ctx,
			client.TopicSpec{Name: shardName(topic, i), Settings: map[string]string{"queue": "true"}})
		if err != nil {
			return err
		}
	}
	return nil
}

func (f flotillaQueues) publish(ctx context.Context, topic string, value []byte) error {
	return f.flotilla.publish(ctx, shardName(topic, 0), value)
}

func (f flotillaQueues) leader(ctx context.Context, topic string) (int, error) {
	return f.flotilla.leader(ctx, shardName(topic, 0))
}

// queueProducer is asyncProducer with a topic for each shard, and messages that may be due later.
type queueProducer struct {
	*asyncProducer
	delay time.Duration
}

func (f flotillaQueues) scatterer(_ context.Context, topic string, _ int) (scatterer, error) {
	p, err := f.client.NewProducer(client.WithCompression(record.None))
	return queueProducer{asyncProducer: &asyncProducer{p: p, topic: topic}}, err
}

func (f flotillaQueues) later(_ context.Context, queue string, delay time.Duration) (scatterer, error) {
	p, err := f.client.NewProducer(client.WithCompression(record.None))
	return queueProducer{&asyncProducer{p: p, topic: queue}, delay}, err
}

func (q queueProducer) sendTo(ctx context.Context, shard int, value []byte, done func(error)) {
	r := &client.Record{Topic: shardName(q.topic, shard), Value: value}
	if q.delay > 0 {
		r.Headers = []client.Header{client.Due(time.Now().Add(q.delay))}
	}
	q.p.ProduceAsync(ctx, r, func(_ *client.Record, err error) { done(err) })
}

func (f flotillaQueues) work(
	ctx context.Context, queue string, shards, workers, atOnce int, handle func([]byte),
) error {
	var wg sync.WaitGroup
	var clients []*client.Client
	errs := make([]error, shards*workers)
	for i := range errs {
		if i%workersPerConnection == 0 {
			c, err := client.New(f.cluster.Addrs())
			if err != nil {
				return err
			}
			clients = append(clients, c)
		}
		q := clients[len(clients)-1].Queue(shardName(queue, i%shards))
		wg.Go(func() {
			errs[i] = q.Work(ctx, func(_ context.Context, m *client.Message) error {
				handle(m.Value)
				return nil
			}, client.WithConcurrency(atOnce))
		})
	}
	wg.Wait()
	for _, c := range clients {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// jetStreamQueues is JetStream with streams that have the retention policy for work queues, and a durable consumer
// each.
type jetStreamQueues struct{ *jetStream }

var natsConsumer = jetstream.ConsumerConfig{
	Durable: "workers", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: jobsUnderWay,
}

func (n jetStreamQueues) create(ctx context.Context, topic string, shards int) error {
	for i := range shards {
		name := shardName(topic, i)
		err := until(ctx, time.Minute, func(ctx context.Context) error {
			s, err := n.js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name}, Replicas: servers,
				Storage: jetstream.FileStorage, Retention: jetstream.WorkQueuePolicy})
			if err != nil {
				return err
			}
			_, err = s.CreateConsumer(ctx, natsConsumer)
			return err
		})
		if err != nil {
			return fmt.Errorf("stream %s: %w", name, err)
		}
	}
	return nil
}

// later uses message schedules (ADR-51). Each waits in the queue's stream under a subject of its own, which workers do
// not read, and is copied to their subject when it is due.
func (n jetStreamQueues) later(ctx context.Context, queue string, delay time.Duration) (scatterer, error) {
	name := shardName(queue, 0)
	s, err := n.js.Stream(ctx, name)
	if err != nil {
		return nil, err
	}
	if stream := s.CachedInfo().Config; !stream.AllowMsgSchedules {
		workers := natsConsumer
		workers.FilterSubject = name
		if _, err := s.UpdateConsumer(ctx, workers); err != nil {
			return nil, err
		}
		stream.Subjects, stream.AllowMsgSchedules, stream.AllowRollup = []string{name, name + ".>"}, true, true
		if _, err := n.js.UpdateStream(ctx, stream); err != nil {
			return nil, err
		}
	}
	js, err := jetstream.New(n.nc, jetstream.WithPublishAsyncMaxPending(jetStreamWindow))
	return &scheduleProducer{plainProducer{js: js, topic: name}, delay}, err
}

// scheduleProducer sends messages that are due after a delay.
type scheduleProducer struct {
	plainProducer
	delay time.Duration
}

func (p *scheduleProducer) sendTo(_ context.Context, _ int, value []byte, done func(error)) {
	p.next++
	p.publish(&nats.Msg{Subject: fmt.Sprintf("%s.%d.%d", p.topic, p.delay/time.Second, p.next), Data: value,
		Header: nats.Header{ // not WithScheduleAt, which rounds to seconds
			"Nats-Schedule":        {"@at " + time.Now().Add(p.delay).UTC().Format(time.RFC3339Nano)},
			"Nats-Schedule-Target": {p.topic},
		}}, done)
}

func (n jetStreamQueues) work(
	ctx context.Context, queue string, shards, workers, atOnce int, handle func([]byte),
) error {
	var running []jetstream.ConsumeContext
	var js jetstream.JetStream
	var c jetstream.Consumer
	for i := range shards * workers {
		if i%workersPerConnection == 0 {
			nc, err := nats.Connect(strings.Join(n.clients, ","), nats.MaxReconnects(-1),
				nats.ReconnectWait(20*time.Millisecond), nats.ReconnectJitter(0, 0))
			if err != nil {
				return err
			}
			defer nc.Close()
			if js, err = jetstream.New(nc); err != nil {
				return err
			}
		}
		if i%workersPerConnection == 0 || shards > 1 { // to look it up for each of many workers outlasts the load
			var err error
			if c, err = js.Consumer(ctx, shardName(queue, i%shards), natsConsumer.Durable); err != nil {
				return err
			}
		}
		run, err := c.Consume(func(m jetstream.Msg) {
			handle(m.Data())
			_ = m.Ack() // if it fails, the message comes again
		}, jetstream.PullMaxMessages(atOnce))
		if err != nil {
			return err
		}
		running = append(running, run)
	}
	<-ctx.Done()
	for _, r := range running {
		r.Stop()
	}
	return nil
}
