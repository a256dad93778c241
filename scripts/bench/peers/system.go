package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// servers is how many each system runs, and how many replicas everything has.
const servers = 3

// bootLimit is how long servers may take to start.
const bootLimit = 5 * time.Minute

// system is one of the systems that are compared: three servers as processes on loopback, with their files in a
// directory of its own.
type system interface {
	// boot starts the servers on empty directories and returns when all take requests.
	boot(ctx context.Context) error
	// create makes a topic or stream with three replicas. shards is how many partitions a topic has, or how many
	// streams there are.
	create(ctx context.Context, topic string, shards int) error
	// scatterer returns one that stores single records in shards of the caller's choice, without waiting for more.
	scatterer(ctx context.Context, topic string, shards int) (scatterer, error)
	// publish stores one record and returns when it is acknowledged. It tries once.
	publish(ctx context.Context, topic string, value []byte) error
	// leader is the server that leads a topic of one shard.
	leader(ctx context.Context, topic string) (int, error)
	kill(i int)
	// start starts killed servers again, and does not wait for them to serve.
	start(ctx context.Context) error
	pids() []int
	close() error
}

// logSystem is a system as a log.
type logSystem interface {
	system
	// producer returns one that has a window of records under way, as much as suits the system.
	producer(ctx context.Context, topic string, shards int) (producer, error)
	// consume calls each for every record from the beginning, until each returns false or ctx ends. With several
	// shards, it calls each from several goroutines. It calls ready when the consumer is there.
	consume(ctx context.Context, topic string, shards int, ready func(), each func(value []byte) bool) error
	// idleShards creates n shards, which stay empty.
	idleShards(ctx context.Context, n int) error
}

// queueSystem is a system as queues: create makes as many queues as there are shards, and each message is for one
// worker.
type queueSystem interface {
	system
	// work has so many workers take messages of each queue, until ctx ends. Each worker has up to atOnce messages at a
	// time, and acknowledges each by itself when handle has returned. handle is called from several goroutines.
	work(ctx context.Context, queue string, shards, workers, atOnce int, handle func(value []byte)) error
	// later returns one that sends messages to a queue of one shard, which workers get after a delay.
	later(ctx context.Context, queue string, delay time.Duration) (scatterer, error)
}

// producer stores records; its methods are for one goroutine.
type producer interface {
	// send hands over a record, which is copied or not touched again, and blocks while the window is full.
	send(ctx context.Context, value []byte) error
	// finish waits until everything is acknowledged, and fails if anything was not.
	finish(ctx context.Context) error
}

// scatterer stores records; its methods are for one goroutine.
type scatterer interface {
	// sendTo hands over a record, which is not touched again. done is called once, on any goroutine.
	sendTo(ctx context.Context, shard int, value []byte, done func(error))
	finish(ctx context.Context) error
}

// candidate is a system in one of its settings.
type candidate struct {
	name       string
	durability string
	// fast says that there is a producer beside the ordinary one, which only the rows about throughput use.
	fast  bool
	own   bool // it is Flotilla
	kafka bool // it is driven by Kafka's clients
	amqp  bool // it is driven by an AMQP client
	jobs  bool // it is measured as queues, by rows of their own
	make  func(dir string, log io.Writer) (system, error)
}

// errNotYet says that something is not there yet, such as a leader. It may be there at the next try.
var errNotYet = errors.New("not yet")

// until tries f every 5 ms, each time for at most a second, until it succeeds or limit has passed.
func until(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		try, done := context.WithTimeout(ctx, time.Second)
		err := f(try)
		done()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not within %s: %w", limit, err)
		case <-time.After(5 * time.Millisecond):
		}
	}
}
