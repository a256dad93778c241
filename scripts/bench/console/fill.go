package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	// callsAtOnce lets the broker commit many changes of the metadata together.
	callsAtOnce = 128
	// writtenTopics is the number of topics, from the first on, that get a message. It fills two pages of a list.
	writtenTopics = 100
	// deadLetterTopic gets the dead letters of all other queues.
	deadLetterTopic = "dead-letters"
	mqttClientID    = "sensor"
)

func topicName(i int) string        { return fmt.Sprintf("topic-%05d", i) }
func subscriptionName(i int) string { return fmt.Sprintf("subscription-%06d", i) }
func groupName(i int) string        { return fmt.Sprintf("group-%05d", i) }

// fill creates what the pages show. disconnect closes the clients that stay connected for them.
func fill(ctx context.Context, cluster *procs.Cluster, o options, out io.Writer) (disconnect func(), _ error) {
	cl, err := client.New(cluster.Addrs())
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	f := filler{cl, o}
	_, err = cl.Admin().CreateTopic(ctx,
		client.TopicSpec{Name: deadLetterTopic, Partitions: 1, Settings: map[string]string{"queue": "true"}})
	if err != nil {
		return nil, err
	}
	for _, step := range []struct {
		what   string
		count  int
		create func(context.Context, int) error
	}{
		{"topics", o.topics, f.createTopic},
		{"subscriptions", o.subscriptions, f.subscribe},
		{"consumer groups", o.groups, f.commit},
		{"messages", min(o.topics, writtenTopics), f.send},
	} {
		began := time.Now()
		if err := inParallel(ctx, step.count, step.what, step.create, out); err != nil {
			return nil, fmt.Errorf("creating %s: %w", step.what, err)
		}
		fmt.Fprintf(out, "created %d %s in %s\n", step.count, step.what, time.Since(began).Round(time.Second))
	}
	if err := subscribeWithMQTT(ctx, cluster.ListenerAddrs("mqtt")[0]); err != nil {
		return nil, fmt.Errorf("MQTT: %w", err)
	}
	return bindWithAMQP(cluster.AMQPAddrs()[0])
}

// inParallel calls create for the numbers below count, and reports its progress every half minute.
func inParallel(
	ctx context.Context, count int, what string, create func(context.Context, int) error, out io.Writer,
) error {
	g, calls := errgroup.WithContext(ctx)
	g.SetLimit(callsAtOnce)
	reported := time.Now()
	for i := 0; i < count && calls.Err() == nil; i++ {
		g.Go(func() error { return create(calls, i) })
		if time.Since(reported) > 30*time.Second {
			fmt.Fprintf(out, "%d of %d %s\n", i, count, what)
			reported = time.Now()
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

type filler struct {
	client *client.Client
	options
}

func (f filler) createTopic(ctx context.Context, i int) error {
	spec := client.TopicSpec{Name: topicName(i), Partitions: 1}
	if i%10 == 0 {
		spec.Settings = map[string]string{"queue": "true", "queue.dead.letter.topic": deadLetterTopic}
	}
	_, err := f.client.Admin().CreateTopic(ctx, spec)
	return err
}

// subscribe gives the first subscription, and the hot share of the others, to the first topic.
func (f filler) subscribe(ctx context.Context, i int) error {
	topic := i % f.topics
	if i < f.subscriptions*f.hot/100 {
		topic = 0
	}
	return f.client.Subscription(topicName(topic), subscriptionName(i)).CreateAsQueue(ctx, client.SubscriptionQueueSpec{})
}

func (f filler) commit(ctx context.Context, i int) error {
	return f.client.Admin().CommitOffsets(ctx, groupName(i),
		map[client.TopicPartition]client.Commit{{Topic: topicName(i % f.topics)}: {LeaderEpoch: -1}})
}

func (f filler) send(ctx context.Context, i int) error {
	return f.client.Queue(topicName(i)).Send(ctx, &client.Record{Value: []byte("hello")})
}

// bindWithAMQP binds the first topic to an exchange, and leaves its connection open.
func bindWithAMQP(addr string) (disconnect func(), _ error) {
	conn, err := amqp.Dial("amqp://guest:guest@" + addr + "/")
	if err != nil {
		return nil, err
	}
	disconnect = func() { _ = conn.Close() }
	ch, err := conn.Channel()
	if err == nil {
		err = ch.QueueBind(topicName(0), "orders.#", "amq.topic", false, nil)
	}
	if err != nil {
		disconnect()
		return nil, fmt.Errorf("AMQP: %w", err)
	}
	return disconnect, nil
}

// subscribeWithMQTT leaves a persistent session of MQTT 3.1.1 with one subscription.
func subscribeWithMQTT(ctx context.Context, addr string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	connect := append([]byte{0x10, byte(12 + len(mqttClientID)), 0, 4, 'M', 'Q', 'T', 'T', 4, 0, 0, 60,
		0, byte(len(mqttClientID))}, mqttClientID...)
	subscribe := []byte{0x82, 8, 0, 1, 0, 3, 'a', '/', '#', 1}
	for _, exchange := range []struct{ request, want []byte }{
		{connect, []byte{0x20, 2, 0, 0}}, {subscribe, []byte{0x90, 3, 0, 1, 1}},
	} {
		if _, err := conn.Write(exchange.request); err != nil {
			return err
		}
		got := make([]byte, len(exchange.want))
		if _, err := io.ReadFull(conn, got); err != nil {
			return err
		}
		if string(got) != string(exchange.want) {
			return fmt.Errorf("the broker answered %x instead of %x", got, exchange.want)
		}
	}
	return nil
}
