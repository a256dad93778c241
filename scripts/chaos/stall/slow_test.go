package stall

import (
	"flag"
	"slices"
	"testing"
	"time"
)

var slowFlag = flag.Int("slow", 100, "clients in each case of TestSlowReaders")

// slowPaths has a path for each way in which a read shrinks, gives up its memory or uses free memory.
var slowPaths = []string{
	"amqp/consume", "amqp/exclusive", "amqp/stream", "grpc/fetch", "grpc/receive", "http/events", "http/records",
	"kafka/fetch", "kafka/share-fetch", "kinesis/subscribe", "mqtt/topic", "pubsub/streaming-pull", "pulsar/exclusive",
	"sqs/receive", "stomp/stream", "stomp/topic",
}

// TestSlowReaders has many clients pause in a backlog of ordinary messages, as if to process one. They all stay
// connected, and a client without a backlog does not wait for them.
func TestSlowReaders(t *testing.T) {
	brokerBinary(t)
	for _, p := range paths {
		if !slices.Contains(slowPaths, p.listener+"/"+p.name) {
			continue
		}
		t.Run(p.listener+"/"+p.name, func(t *testing.T) {
			t.Parallel()
			testSlowReaders(t, p)
		})
	}
}

func testSlowReaders(t *testing.T, p path) {
	const (
		messageBytes = 20_000
		// pause is longer than the time after which a client with a full response counts as stalled.
		pause        = 6 * time.Second
		liveDelayMax = time.Second
	)
	c := startCluster(t, 1, nil)
	p.largeBytes, p.largeCount = messageBytes, 100
	if p.competing {
		p.largeCount = 30 * defaultClients
	}
	slow := c.newCrowd(p, manner{name: "slow", large: true}, *slowFlag)
	if !p.competing {
		slow.batch = 2
	}
	must(t, slow.prepare(t.Context()))
	must(t, slow.stall(t.Context(), 1))
	var took []time.Duration
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for began := time.Now(); time.Since(began) < pause; <-ticker.C {
		d, err := c.newDestination(p, messageBytes).serve(t.Context(), 0)
		must(t, err)
		took = append(took, d)
	}
	open, pending, err := slow.connections()
	must(t, err)
	c.checkNoOverload()
	t.Logf("%s: %d connections remain, %d with unsent data; a live client took %v", slow, open, pending, took)
	if open < slow.clients {
		t.Errorf("only %d of %d slow clients are still connected", open, slow.clients)
	}
	if *timedFlag && slices.Max(took) > slices.Min(took)+liveDelayMax {
		t.Error("a live client has waited for the slow ones")
	}
}

// workerPaths has a path for each protocol that sends a message while its client works on the previous one.
var workerPaths = []string{
	"amqp/1.0-queue", "amqp/consume", "grpc/receive", "mqtt/topic", "openwire/queue", "pubsub/streaming-pull",
	"pulsar/exclusive", "stomp/queue",
}

// TestBusyWorkers has clients read one large message, and then pause to work on it. The broker has no memory for the
// next message of each, so some have to wait. They all stay connected.
func TestBusyWorkers(t *testing.T) {
	brokerBinary(t)
	for _, p := range paths {
		if !slices.Contains(workerPaths, p.listener+"/"+p.name) {
			continue
		}
		t.Run(p.listener+"/"+p.name, func(t *testing.T) {
			t.Parallel()
			testBusyWorkers(t, p)
		})
	}
}

func testBusyWorkers(t *testing.T, p path) {
	const clients, taskTime = 150, 12 * time.Second
	// The second messages of about 40 workers fill the pool. Other workers may get nothing until those are evicted.
	const servedMin = 30
	c := startCluster(t, 1, nil)
	if p.competing {
		p.largeCount = 3 * defaultClients
	}
	workers := c.newCrowd(p, manner{name: "busy", large: true}, clients)
	workers.readBytes = workers.size
	must(t, workers.prepare(t.Context()))
	must(t, workers.stall(t.Context(), 1))
	must(t, eventually(t.Context(), func() error {
		if n := workers.count(func(p *stallPoint) bool { return p.readable.Load() <= 0 }); n < servedMin {
			return workers.unproven("only %d workers have got a message", n)
		}
		return nil
	}))
	time.Sleep(taskTime)
	open, pending, err := workers.connections()
	must(t, err)
	c.checkNoOverload()
	t.Logf("%s: %d connections remain, %d with unsent data", workers, open, pending)
	if open < clients {
		t.Errorf("only %d of %d workers are still connected", open, clients)
	}
}
