// Command fanout measures a topic with many filtered Pub/Sub subscriptions, on three brokers as processes.
//
//	go build -o bin/flotilla ./cmd/flotilla && go run ./scripts/bench/fanout -subscriptions 100000
//
// It fails if a subscription misses a message, or gets one that its filter excludes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

const (
	brokers = 3
	project = "projects/bench"
	// wide gets all the subscriptions, and narrow only one.
	wide, narrow = "wide", "narrow"
	// streamsPerConnection is the limit of Google's own service.
	streamsPerConnection = 100
)

type bench struct {
	binary, profiles                     string
	subscriptions, receivers, partitions int
	push                                 bool
	period                               time.Duration

	cluster  *procs.Cluster
	client   *client.Client
	conns    []*grpc.ClientConn // connection i goes to broker i%brokers
	arrivals chan arrival
	sent     int
}

func main() {
	b := &bench{arrivals: make(chan arrival, 1024)}
	flag.StringVar(&b.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.IntVar(&b.subscriptions, "subscriptions", 100_000, "subscriptions of the topic, at least 400")
	flag.IntVar(&b.receivers, "receivers", 5000, "subscriptions that get a waiting receiver")
	flag.IntVar(&b.partitions, "partitions", 1, "partitions of the topic")
	flag.BoolVar(&b.push, "push", false, "receive by push instead of streaming pull")
	flag.DurationVar(&b.period, "time", 5*time.Second, "length of each measurement of CPU and throughput")
	flag.StringVar(&b.profiles, "profiles", "", "directory for the brokers' profiles; empty: none")
	flag.Parse()
	procs.Main("fanout", b.run)
}

func (b *bench) run(ctx context.Context) (err error) {
	if b.subscriptions < 2*samples || b.receivers < 1 || b.receivers >= b.subscriptions {
		return fmt.Errorf("-subscriptions must be at least %d, and -receivers positive and lower", 2*samples)
	}
	lease, err := ports.Reserve(brokers)
	if err != nil {
		return err
	}
	defer lease.Release()
	b.cluster, b.client, err = procs.Serve(ctx, procs.Config{Binary: b.binary, Brokers: brokers, Metrics: true,
		Wrap: func(i int, argv []string) []string { return append(argv, "--pubsub-addr", lease.Addrs[i]) }})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.client.Close(), b.cluster.Close()) }()
	for i := range brokers * (1 + b.receivers/streamsPerConnection/brokers) {
		conn, err := grpc.NewClient(lease.Addrs[i%brokers], grpc.WithNoProxy(),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		b.conns = append(b.conns, conn)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, step := range []func(context.Context) error{b.grow, b.list, b.throughput, b.deliver, b.failover} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) subscriber(i int) pb.SubscriberClient {
	return pb.NewSubscriberClient(b.conns[i%len(b.conns)])
}

func topicName(topic string) string { return project + "/topics/" + topic }

func subscriptionName(topic string, i int) string {
	return fmt.Sprintf("%s/subscriptions/%s-%d", project, topic, i)
}

// samples is the number of calls behind a latency.
const samples = 200

// latency times calls one after the other.
func latency(what string, call func(i int) error) error {
	times := make([]time.Duration, samples)
	for i := range times {
		began := time.Now()
		if err := call(i); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		times[i] = time.Since(began).Round(10 * time.Microsecond)
	}
	slices.Sort(times)
	fmt.Printf("%s: p50 %v, p99 %v\n", what, times[samples/2-1], times[samples*99/100-1])
	return nil
}

// inParallel calls f for the numbers in a range.
func inParallel(ctx context.Context, from, to int, f func(i int) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(128)
	for i := from; i < to && ctx.Err() == nil; i++ {
		g.Go(func() error { return f(i) })
	}
	return g.Wait()
}

// profiled runs f. With -profiles, it saves CPU profiles of the first seconds, and heap profiles of the end.
func (b *bench) profiled(ctx context.Context, name string, f func() error) error {
	if b.profiles == "" {
		return f()
	}
	save := func(i int, page, kind string) error {
		return b.cluster.Profile(ctx, i, page, filepath.Join(b.profiles, fmt.Sprintf("%s-%d.%s", name, i+1, kind)))
	}
	var g errgroup.Group
	for i := range brokers {
		g.Go(func() error { return save(i, fmt.Sprintf("profile?seconds=%.0f", max(b.period.Seconds(), 1)), "cpu") })
	}
	err := errors.Join(f(), g.Wait())
	for i := range brokers {
		err = errors.Join(err, save(i, "heap", "heap"))
	}
	return err
}
