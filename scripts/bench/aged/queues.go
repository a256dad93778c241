package main

// In each of these rows, a queue or its consumer could pay for the messages of others.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"path/filepath"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	passingMessages, passingBytes = 100_000, 50_000
	oldMessages                   = 1000
	keptHeader                    = "kept"
	retentionMiB, segmentMiB      = 64, 32
	// removalWait is longer than two rounds of retention.
	removalWait = 75 * time.Second

	fullWorkers                   = 1000
	fastMessages, fastBytes       = 100_000, 1000
	heldPrefetch, heldBytes       = 10, 100_000
	delayedMessages, delayedBytes = 1_000_000, 300
	durableQueues, queueRounds    = 5000, 2
	queuesSettle, queuesIdle      = 20 * time.Second, 10 * time.Second // new replicas are busy for some seconds
)

func staysUnsettled(message int) bool { return message%(passingMessages/oldMessages) == 0 }

// unsettled lets messages pass through a queue whose consumer never acknowledges some of them.
func (t *trial) unsettled(ctx context.Context) error {
	const queue = "unsettled"
	passing := series{key: queue, count: t.scaled(passingMessages), size: passingBytes}
	passing.headers = func(i int) amqp.Table {
		if staysUnsettled(i) {
			return amqp.Table{keptHeader: true}
		}
		return nil
	}
	publisher, err := t.channelTo(ctx, 0, queue)
	if err != nil {
		return err
	}
	return t.notePassing(ctx, queue, func() error { return t.pass(ctx, publisher, passing, queue, 0) })
}

// notePassing gives a topic a short retention, and records what it costs that messages pass behind old ones.
func (t *trial) notePassing(ctx context.Context, topic string, pass func() error) error {
	count := t.scaled(passingMessages)
	t.note("Passed through, MiB", float64(count*passingBytes>>20))
	if t.real.pid == 0 {
		_, err := t.admin.AlterTopic(ctx, topic, map[string]string{
			"retention.bytes": fmt.Sprint(retentionMiB << 20), "segment.bytes": fmt.Sprint(segmentMiB << 20)}, nil)
		if err != nil {
			return err
		}
	}
	passed, err := t.costOf(pass)
	if err != nil {
		return err
	}
	t.noteMessages(passed, count)
	old := t.scaled(oldMessages) * passingBytes >> 20
	aim := float64(old + retentionMiB + 2*segmentMiB)
	used, err := t.awaitDiskMiB(ctx, aim)
	if err != nil {
		return err
	}
	t.note("Old messages, MiB", float64(old))
	t.noteAim("Other bytes on the disk, MiB", used-float64(old), retentionMiB+2*segmentMiB)
	return t.notePeak(0, "under load")
}

// pass publishes a series while a new consumer receives it. That consumer stays connected.
func (t *trial) pass(ctx context.Context, publisher *amqp.Channel, s series, queue string, prefetch int) error {
	ch, err := t.channelTo(ctx, 1)
	if err != nil {
		return err
	}
	deliveries, err := consume(ch, queue, prefetch)
	if err != nil {
		return err
	}
	received := make(chan error, 1)
	go func() { received <- receive(deliveries, s.count) }()
	if err := s.publish(ctx, publisher); err != nil {
		return err
	}
	return <-received
}

// awaitDiskMiB returns the size of the first broker's replicas when it is down to an aim, or after removalWait.
func (t *trial) awaitDiskMiB(ctx context.Context, aim float64) (float64, error) {
	for began := time.Now(); ; {
		var bytes int64
		add := func(_ string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				var info fs.FileInfo
				if info, err = entry.Info(); err == nil {
					bytes += info.Size()
				}
			}
			if errors.Is(err, fs.ErrNotExist) { // the broker has just deleted it
				return nil
			}
			return err
		}
		err := filepath.WalkDir(t.messagesDir(), add)
		used := float64(bytes) / (1 << 20)
		if err != nil || used <= aim || time.Since(began) > removalWait {
			return used, err
		}
		if err := measure.Pause(ctx, time.Second); err != nil {
			return 0, err
		}
	}
}

// workers measures a fast consumer alone, and then beside workers whose prefetched messages fill their sockets.
func (t *trial) workers(ctx context.Context) error {
	const fast, busy = "fast", "busy"
	publisher, err := t.channelTo(ctx, 0, fast, busy)
	if err != nil {
		return err
	}
	if _, err := t.drainRate(ctx, publisher, fast); err != nil { // a warm-up
		return err
	}
	alone, err := t.drainRate(ctx, publisher, fast)
	if err != nil {
		return err
	}
	full := t.scaled(fullWorkers)
	t.note("Full workers", float64(full))
	if err := each(full, 16, func(i int) error { return t.startBusyWorker(ctx, i, busy) }); err != nil {
		return err
	}
	if err := (series{key: busy, count: full * heldPrefetch, size: heldBytes}).publish(ctx, publisher); err != nil {
		return err
	}
	beside, err := t.drainRate(ctx, publisher, fast)
	if err != nil {
		return err
	}
	t.note("The fast consumer alone, messages/s", alone)
	t.note("Share of that rate beside them (aim: at least 0.8)", beside/alone)
	return t.notePeak(0, "under load")
}

// drainRate fills a queue, and returns how many of its messages a new consumer takes in a second.
func (t *trial) drainRate(ctx context.Context, publisher *amqp.Channel, queue string) (float64, error) {
	if err := (series{key: queue, count: fastMessages, size: fastBytes}).publish(ctx, publisher); err != nil {
		return 0, err
	}
	ch, err := t.channelTo(ctx, 0)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	deliveries, err := consume(ch, queue, confirmMessages)
	if err != nil {
		return 0, err
	}
	if err := receive(deliveries, fastMessages); err != nil {
		return 0, err
	}
	return fastMessages / time.Since(began).Seconds(), ch.Close()
}

// busySocket is that of a worker without a thread for reading. It reads nothing more once it is busy.
type busySocket struct {
	net.Conn
	busy  atomic.Bool
	ended <-chan struct{}
}

func (s *busySocket) Read(b []byte) (int, error) {
	if s.busy.Load() {
		<-s.ended
	}
	return s.Conn.Read(b)
}

func (t *trial) startBusyWorker(ctx context.Context, i int, queue string) error {
	socket := &busySocket{ended: ctx.Done()}
	conn, err := t.dialAMQP(ctx, i, func(c net.Conn) net.Conn {
		socket.Conn = c
		return socket
	})
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	_, err = consume(ch, queue, heldPrefetch)
	socket.busy.Store(true)
	return err
}

// delays lets messages come due in a random order, after all of them were published.
func (t *trial) delays(ctx context.Context) error {
	const name = "delays"
	const publishRateMin, dueRate = 5000, 5000 // messages per second
	ch, err := t.channelTo(ctx, 0, name)
	if err != nil {
		return err
	}
	fanout := amqp.Table{"x-delayed-type": "fanout"}
	err = errors.Join(ch.ExchangeDeclare(name, "x-delayed-message", true, false, false, false, fanout),
		ch.QueueBind(name, "", name, false, nil))
	if err != nil {
		return err
	}
	s := series{exchange: name, count: t.scaled(delayedMessages), size: delayedBytes}
	firstDue := time.Now().Add(time.Duration(s.count) * time.Second / publishRateMin)
	rng := rand.New(rand.NewPCG(1, 0))
	s.headers = func(int) amqp.Table {
		return amqp.Table{"x-delay": time.Until(firstDue).Milliseconds() + rng.Int64N(int64(s.count)*1000/dueRate+1)}
	}
	if err := s.publish(ctx, ch); err != nil {
		return err
	}
	deliveries, err := consume(ch, name, confirmMessages)
	if err != nil {
		return err
	}
	due, err := t.costOf(func() error { return receive(deliveries, s.count) })
	if err != nil {
		return err
	}
	t.note("Delayed messages", float64(s.count))
	t.noteAim("Bytes read for each of their bytes", due.read/float64(s.count*s.size), 3)
	return t.notePeak(0, "under load")
}

// manyQueues sends a few messages through each of many durable queues, which have a consumer each.
func (t *trial) manyQueues(ctx context.Context) error {
	const connections = 50
	queues := t.scaled(durableQueues)
	t.note("Queues", float64(queues))
	name := func(i int) string { return fmt.Sprint("queue-", i) }
	channels, deliveries := make([]*amqp.Channel, connections), make([]<-chan amqp.Delivery, queues)
	declare := func(c int) (err error) {
		channels[c], err = t.channelTo(ctx, c)
		for i := c; i < queues && err == nil; i += connections {
			if _, err = channels[c].QueueDeclare(name(i), true, false, false, false, nil); err == nil {
				deliveries[i], err = consume(channels[c], name(i), workerPrefetch)
			}
		}
		return err
	}
	declareAll := func() error { return each(connections, connections, declare) }
	if err := t.timed("Declare and consume", declareAll); err != nil {
		return err
	}
	if err := measure.Pause(ctx, queuesSettle); err != nil {
		return err
	}
	idle, err := t.costOf(func() error { return measure.Pause(ctx, queuesIdle) })
	if err != nil {
		return err
	}
	idleCores := idle.cpu.Seconds() / idle.took.Seconds()
	t.note("Idle CPU for each queue, µs/s", idleCores*1e6/float64(queues))
	exchange := func(c int) (err error) {
		for n := c; n < queueRounds*queues && err == nil; n += connections {
			err = series{key: name(n % queues), count: 1, size: fastBytes}.publish(ctx, channels[c])
			if err == nil {
				err = receive(deliveries[n%queues], 1)
			}
		}
		return err
	}
	exchanged, err := t.costOf(func() error { return each(connections, connections, exchange) })
	if err != nil {
		return err
	}
	t.noteMessages(exchanged, queueRounds*queues)
	t.note("The same without the idle CPU, µs",
		(exchanged.cpu.Seconds()-idleCores*exchanged.took.Seconds())*1e6/float64(queueRounds*queues))
	return t.notePeak(0, "under load")
}
