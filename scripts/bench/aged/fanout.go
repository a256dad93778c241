package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	filteredSubscriptions, waitingReceivers = 100_000, 5000
	// wide gets all the subscriptions, and narrow only one.
	wide, narrow = "wide", "narrow"
	// streamsPerConnection is the limit of Google's own service.
	streamsPerConnection = 100
	// timedCalls is the number of calls behind a latency.
	timedCalls = 200
	// receiverStride is a prime number, which spreads consecutive messages over the receivers.
	receiverStride = 7919
)

// fanOutRun is a topic with a filtered Pub/Sub subscription for each user.
type fanOutRun struct {
	*trial
	subscriptions, receivers int
	period                   time.Duration
	conns                    []*grpc.ClientConn // they go to the brokers in turn
	arrivals                 chan arrival
	sent                     int
}

// arrival is a message at the receiver of a user's subscription. Its body is USER/NUMBER.
type arrival struct {
	user int
	body string
}

// fanOut fails if a subscription misses a message, or gets one that its filter excludes.
func (t *trial) fanOut(ctx context.Context) error {
	f := &fanOutRun{trial: t, subscriptions: max(t.scaled(filteredSubscriptions), 2*timedCalls),
		receivers: t.scaled(waitingReceivers), period: cmp.Or(t.period, 3*time.Second), arrivals: make(chan arrival, 1024)}
	t.note("Subscriptions", float64(f.subscriptions))
	addrs := t.addrs("pubsub")
	for i := range len(addrs) * (1 + f.receivers/streamsPerConnection/len(addrs)) {
		conn, err := grpc.NewClient(addrs[i%len(addrs)], grpc.WithNoProxy(),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		defer conn.Close()
		f.conns = append(f.conns, conn)
	}
	for _, step := range []func(context.Context) error{f.grow, f.list, f.throughput, f.deliver, f.failover} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (f *fanOutRun) subscriber(i int) pb.SubscriberClient {
	return pb.NewSubscriberClient(f.conns[i%len(f.conns)])
}

func (f *fanOutRun) publisher(broker int) pb.PublisherClient {
	return pb.NewPublisherClient(f.conns[broker%len(f.addrs("pubsub"))])
}

func pubsubTopic(topic string) string { return "projects/bench/topics/" + topic }

func pubsubSubscription(topic string, user int) string {
	return fmt.Sprintf("projects/bench/subscriptions/%s-%d", topic, user)
}

func messageFor(user int, body []byte) *pb.PubsubMessage {
	return &pb.PubsubMessage{Data: body, Attributes: map[string]string{"user": fmt.Sprint(user)}}
}

// noteCalls times calls one after the other.
func (f *fanOutRun) noteCalls(name string, call func(i int) error) error {
	times := make([]time.Duration, timedCalls)
	for i := range times {
		began := time.Now()
		if err := call(i); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		times[i] = time.Since(began)
	}
	f.noteTimes(name, times)
	return nil
}

// noteRest records what the brokers use while no client sends anything.
func (f *fanOutRun) noteRest(ctx context.Context, when string) error {
	if err := measure.Pause(ctx, f.period/2); err != nil {
		return err
	}
	idle, err := f.costOf(func() error { return measure.Pause(ctx, f.period) })
	for broker := range f.pids() {
		err = errors.Join(err, f.cluster.Profile(ctx, broker, "heap?gc=1", os.DevNull))
	}
	heap, heapErr := f.cluster.Sum(ctx, "go_memstats_heap_alloc_bytes")
	if err := errors.Join(err, heapErr); err != nil {
		return err
	}
	brokers := float64(len(f.pids()))
	f.note("Idle CPU of all brokers "+when+", % of a core", 100*idle.cpu.Seconds()/idle.took.Seconds())
	f.note("Live heap of each broker "+when+", MB", heap/brokers/1e6)
	f.note("Resident memory of each broker "+when+", MB", idle.resident/brokers/1e6)
	return nil
}

// grow creates the subscriptions, and measures the brokers before and after.
func (f *fanOutRun) grow(ctx context.Context) error {
	subscribe := func(topic string, user int) error {
		_, err := f.subscriber(user).CreateSubscription(ctx, &pb.Subscription{Name: pubsubSubscription(topic, user),
			Topic: pubsubTopic(topic), Filter: fmt.Sprintf(`attributes.user = "%d"`, user)})
		return err
	}
	from := func(first int) func(int) error { return func(i int) error { return subscribe(wide, first+i) } }
	err := errors.Join(f.create(ctx, wide, 1, nil), f.create(ctx, narrow, 1, nil), subscribe(narrow, 0),
		f.noteRest(ctx, "at first"), f.noteCalls("First subscriptions", from(0)))
	if err != nil {
		return err
	}
	last := f.subscriptions - timedCalls
	err = f.timed("The next, in parallel", func() error { return each(last-timedCalls, changesAtOnce, from(timedCalls)) })
	if err != nil {
		return err
	}
	return errors.Join(f.noteCalls("Last subscriptions", from(last)), f.noteRest(ctx, "with all"))
}

func (f *fanOutRun) list(ctx context.Context) error {
	return f.timed("List of all", func() error {
		req, found := &pb.ListTopicSubscriptionsRequest{Topic: pubsubTopic(wide)}, 0
		for more := true; more; more = req.PageToken != "" {
			page, err := f.publisher(0).ListTopicSubscriptions(ctx, req)
			if err != nil {
				return err
			}
			found += len(page.Subscriptions)
			req.PageToken = page.NextPageToken
		}
		if found != f.subscriptions {
			return fmt.Errorf("it has %d of %d subscriptions", found, f.subscriptions)
		}
		return nil
	})
}

// throughput publishes messages that match no filter to the two topics in turn.
func (f *fanOutRun) throughput(ctx context.Context) error {
	const turns = 3
	return f.profiled(ctx, "publish", 2*f.period, func() error {
		messages, cpu := map[string]float64{}, map[string]time.Duration{}
		for turn := range 2 * turns {
			topic := []string{narrow, wide}[turn%2]
			var sent atomic.Int64
			c, err := f.costOf(func() error { return f.flood(ctx, topic, time.Now().Add(f.period/turns), &sent) })
			if err != nil {
				return err
			}
			messages[topic] += float64(sent.Load())
			cpu[topic] += c.cpu
		}
		for _, topic := range []string{narrow, wide} {
			f.note("Messages/s to the "+topic+" topic", messages[topic]/f.period.Seconds())
			f.note("CPU for each message to the "+topic+" topic, µs", float64(cpu[topic].Microseconds())/messages[topic])
		}
		f.note("Ratio of the rates", messages[wide]/messages[narrow])
		return nil
	})
}

func (f *fanOutRun) flood(ctx context.Context, topic string, end time.Time, sent *atomic.Int64) error {
	const publishers, batch, messageBytes = 12, 100, 100
	return each(publishers, publishers, func(i int) error {
		req := &pb.PublishRequest{Topic: pubsubTopic(topic)}
		for j := range batch {
			req.Messages = append(req.Messages, messageFor(f.subscriptions+i*batch+j, make([]byte, messageBytes)))
		}
		for time.Now().Before(end) {
			if _, err := f.publisher(i).Publish(ctx, req); err != nil {
				return err
			}
			sent.Add(batch)
		}
		return nil
	})
}

func (f *fanOutRun) deliver(ctx context.Context) error {
	for user := range f.receivers {
		go f.pull(ctx, user)
	}
	if err := f.noteRest(ctx, "with receivers"); err != nil {
		return err
	}
	return f.noteCalls("From publish to one receiver", func(i int) error { return f.roundTrip(ctx, i/3, i) })
}

// pull receives until ctx ends. After an error it goes to the next broker.
func (f *fanOutRun) pull(ctx context.Context, user int) {
	for conn := user; ctx.Err() == nil; conn++ {
		s, err := f.subscriber(conn).StreamingPull(ctx)
		req := &pb.StreamingPullRequest{Subscription: pubsubSubscription(wide, user), StreamAckDeadlineSeconds: 10}
		for err == nil && s.Send(req) == nil {
			var resp *pb.StreamingPullResponse
			resp, err = s.Recv()
			req = &pb.StreamingPullRequest{}
			for _, m := range resp.GetReceivedMessages() {
				select {
				case f.arrivals <- arrival{user, string(m.Message.Data)}:
				case <-ctx.Done():
				}
				req.AckIds = append(req.AckIds, m.AckId)
			}
		}
		_ = measure.Pause(ctx, 100*time.Millisecond)
	}
}

// roundTrip publishes one message through a broker for the receiver whose turn it is, and waits until it arrives.
func (f *fanOutRun) roundTrip(ctx context.Context, broker, turn int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	f.sent++
	user := turn * receiverStride % f.receivers
	body := fmt.Sprint(user, "/", f.sent)
	req := &pb.PublishRequest{Topic: pubsubTopic(wide), Messages: []*pb.PubsubMessage{messageFor(user, []byte(body))}}
	var refused error
	err := poll(ctx, 10*time.Millisecond, func() (bool, error) {
		_, refused = f.publisher(broker).Publish(ctx, req)
		return refused == nil, nil
	})
	if err != nil {
		return errors.Join(err, refused)
	}
	for {
		select {
		case a := <-f.arrivals:
			if !strings.HasPrefix(a.body, fmt.Sprint(a.user, "/")) {
				return fmt.Errorf("user %d got message %q", a.user, a.body)
			}
			if a.body == body {
				return nil
			}
		case <-ctx.Done():
			return fmt.Errorf("message %s did not arrive: %w", body, ctx.Err())
		}
	}
}

// failover kills the leader of the wide topic, and later starts it again.
func (f *fanOutRun) failover(ctx context.Context) error {
	m, err := f.client.Metadata(ctx, wide)
	if err != nil {
		return err
	}
	leader := int(m.Topics[0].Partitions[0].Leader) - 1
	err = f.timed("From killing the leader to ten deliveries", func() error {
		f.cluster.Kill(leader)
		return each(10, 1, func(i int) error { return f.roundTrip(ctx, leader+1, i) })
	})
	if err != nil {
		return err
	}
	if err := f.timed("Its start", func() error { return f.cluster.Start(ctx, leader) }); err != nil {
		return err
	}
	return f.roundTrip(ctx, leader, 0)
}
