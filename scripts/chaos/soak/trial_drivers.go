package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
)

const (
	logPartitions = 8
	// largeBatchBytes replaces the limits of topics and producers for messages above their defaults.
	largeBatchBytes = 17 << 20
	// smallFetchBytes is the small prefetch of a partition.
	smallFetchBytes = 64 << 10
)

// driver is the code for one client library. It changes no setting that the traffic does not vary.
type driver struct {
	name string
	// needs returns what the machine lacks for the client. It may be nil.
	needs func() error
	// queue says that the readers share the messages. Otherwise each gets the whole backlog, of up to backlogMax.
	queue      bool
	backlogMax int
	// kafkaLog says that the client knows partitions, compression, compaction and transactions.
	kafkaLog      bool
	fixedPrefetch bool
	sizeMax       int // 0: any

	// create makes the topic or queue, and what keeps messages for absent readers. It is retried.
	create func(context.Context, *flow) error
	// write connects, to the given broker if the protocol lets it choose, and calls use.
	write func(f *flow, broker int, use func(sender) error) error
	// read starts the readers. Each calls deliver for a message, and work before it acknowledges or polls again.
	read func(*flow) error
}

// sender returns when each message is acknowledged or has failed.
type sender func([]outgoing) error

// The drivers of other languages are programs. Those of Kafka and pika only read, while a Go client writes.
var drivers = []*driver{&goDriver, &franzDriver, &javaDriver, &librdkafkaDriver, &amqpDriver, &pikaDriver, &mqttDriver,
	&sqsDriver, &pubSubDriver, &kinesisDriver, &amqp10Driver, &activeMQDriver, &stompDriver, &pulsarDriver}

func (d *driver) partitions() int32 {
	if d.kafkaLog {
		return logPartitions
	}
	return 1
}

// prefetchCount returns how many messages a worker takes ahead. Applications lower it for large messages.
func (t traffic) prefetchCount(large int) int {
	const prefetchedBytes = 32e6
	if t.smallPrefetch {
		return 1
	}
	if t.unlimitedPrefetch {
		return 0
	}
	return min(large, prefetchedBytes/t.size)
}

// deployReaders runs an instance of each reader, which a deployment replaces.
func (f *flow) deployReaders(start func(reader int) (stop func(), err error)) error {
	return f.deploy(func() (func(), error) {
		var stops []func()
		for i := range f.traffic.readers {
			stop, err := start(i)
			if err != nil {
				return nil, err
			}
			stops = append(stops, stop)
		}
		return func() {
			var wg sync.WaitGroup
			for _, stop := range stops {
				wg.Go(stop)
			}
			wg.Wait()
		}, nil
	})
}

// deployProgram runs all readers in a program, whose last arguments are their number and the seconds of a task. It
// prints "received READER LABEL ID" for a delivery, and "worked READER" after a task. A deployment stops it before it
// starts the successor, because not all readers coordinate in a group.
func (f *flow) deployProgram(argv []string) error {
	var running *program
	return f.deploy(func() (_ func(), err error) {
		task := f.task
		if running != nil {
			running.stop()
			task = 0
		}
		counts := []string{fmt.Sprint(f.traffic.readers), fmt.Sprint(task.Seconds())}
		running, err = f.startProgram(append(argv, counts...), f.handleLine)
		return running.stop, err
	})
}

func (f *flow) handleLine(line string) error {
	var what, label, id string
	var reader int
	words, _ := fmt.Fscan(strings.NewReader(line), &what, &reader, &label, &id)
	switch {
	case what == "received" && words >= 3:
		f.deliver(reader, []byte(label), id)
	case what == "worked" && words == 2:
		f.taskEnded(reader)
	default:
		return errors.New(line)
	}
	return nil
}
