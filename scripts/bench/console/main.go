// Command console measures how long each page of the console takes on a broker with many topics and subscriptions. It
// starts the broker, creates them, requests each page without the console's cache, and deletes the broker's data.
//
//	go build -o bin/flotilla ./cmd/flotilla && go run ./scripts/bench/console -topics 1000 -subscriptions 10000
//
// Arguments after "--" are further flags of the broker. The command fails if a page fails, or if its median time
// reaches -limit.
package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

type options struct {
	binary                             string
	topics, subscriptions, hot, groups int
	rounds                             int
	limit                              time.Duration
	profile                            string
	brokerFlags                        []string
}

func main() {
	var o options
	flag.StringVar(&o.binary, "flotilla", "bin/flotilla", "the flotilla binary")
	flag.IntVar(&o.topics, "topics", 10_000, "topics, each with one partition; every tenth is a queue")
	flag.IntVar(&o.subscriptions, "subscriptions", 100_000, "subscriptions, each of which is also a queue")
	flag.IntVar(&o.hot, "hot", 20, "percentage of the subscriptions that read the first topic")
	flag.IntVar(&o.groups, "groups", 1000, "consumer groups")
	flag.IntVar(&o.rounds, "rounds", 3, "requests for each page")
	flag.DurationVar(&o.limit, "limit", time.Second, "median time from which a page counts as slow")
	flag.StringVar(&o.profile, "profile", "", "file for a CPU profile of the broker, of 20 s from the first request on")
	flag.Parse()
	o.brokerFlags = flag.Args()
	procs.Main("console", func(ctx context.Context) error { return run(ctx, o, os.Stdout) })
}

func run(ctx context.Context, o options, out io.Writer) (err error) {
	if o.topics < 2 || o.subscriptions < 1 || o.groups < 1 || o.rounds < 1 || o.hot < 0 || o.hot > 100 {
		return errors.New("-topics must be at least 2, -hot from 0 to 100, and the other counts at least 1")
	}
	cluster, err := procs.NewCluster(procs.Config{Binary: o.binary, Brokers: 1, Kafka: true, AMQP: true, Metrics: true,
		Listeners: []string{"mqtt"}, Extra: o.brokerFlags})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	if err := cluster.StartAll(ctx); err != nil {
		return err
	}
	disconnect, err := fill(ctx, cluster, o, out)
	if err != nil {
		return err
	}
	defer disconnect()
	profiled := make(chan error, 1)
	if o.profile == "" {
		profiled <- nil
	} else {
		go func() { profiled <- cluster.Profile(ctx, 0, "profile?seconds=20", o.profile) }()
	}
	err = measurePages(ctx, "http://"+cluster.MetricsAddr(0), o, out)
	return errors.Join(err, <-profiled)
}
