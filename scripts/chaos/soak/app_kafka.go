package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

func transactionsOf(command kafkaCommand) probe {
	return programProbe{command: command, transactional: true}.start
}

// fillBacklog produces incompressible records to the workload's topic. The key of each is its body in the ledger.
func fillBacklog(ctx context.Context, w *workload, count, recordBytes int) (*ledger, error) {
	k, err := w.dialKafkaWithDefaults(appUser)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	l := w.untimedLedger()
	var records []*kgo.Record
	for range count {
		body, acknowledged := l.next("", 0)
		acknowledged() // or else the ledger is not used
		value := make([]byte, recordBytes)
		_, _ = rand.Read(value)
		records = append(records, &kgo.Record{Topic: w.name, Key: []byte(body), Value: value})
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return l, k.ProduceSync(ctx, records...).FirstErr()
}

// work takes the time of a task. After the last event it takes none, so that the backlog is soon checked.
func (w *workload) work(length time.Duration) {
	if !w.draining.Load() {
		_ = measure.Pause(w.ctx, length)
	}
}

const slowRecordsPerSecond = 5

// slowConsumer works through a backlog that outlasts the events, with automatic commits.
func slowConsumer(ctx context.Context, w *workload) error {
	const backlog, recordBytes = 10_000, 1000
	if err := w.createTopic(ctx, w.name, replicas, nil); err != nil {
		return err
	}
	l, err := fillBacklog(ctx, w, backlog, recordBytes)
	if err != nil {
		return err
	}
	r, polls := l.reader("received", storedOnce), w.counter("polls")
	return w.deploy(func() (func(), error) {
		k, err := w.dialKafkaWithDefaults(appUser, kgo.ConsumerGroup(w.name), kgo.ConsumeTopics(w.name))
		if err != nil {
			return nil, err
		}
		step := func(running context.Context) error {
			fetches := k.PollRecords(running, slowRecordsPerSecond)
			fetches.EachRecord(func(rec *kgo.Record) { r.received(string(rec.Key), recordID(rec), time.Now()) })
			polls.Add(1)
			w.work(time.Second)
			if running.Err() != nil {
				return nil
			}
			return fetches.Err()
		}
		return w.instance(0, step, func() {
			w.note(k.CommitUncommittedOffsets(ctx))
			k.Close()
		}), nil
	})
}

func (c *cluster) createTopicAtFirstBroker(ctx context.Context, name string, partitions int32) error {
	if err := c.createTopic(ctx, name, partitions, nil); err != nil {
		return err
	}
	var targets []client.PartitionTarget
	for i := range partitions {
		partition := client.TopicPartition{Topic: name, Partition: i}
		targets = append(targets, client.PartitionTarget{TopicPartition: partition, Replicas: []int32{1, 2, 3}})
	}
	refusals, err := c.admin.Reassign(ctx, targets)
	return errors.Join(append(refusals, err)...)
}

const replayGroups = 20

// javaReplay has its groups work slowly through a backlog whose partitions one broker leads.
func javaReplay(ctx context.Context, w *workload) error {
	const partitions, backlog, recordBytes = 4, 2000, 10_000
	if err := w.createTopicAtFirstBroker(ctx, w.name, partitions); err != nil {
		return err
	}
	l, err := fillBacklog(ctx, w, backlog, recordBytes)
	if err != nil {
		return err
	}
	readers := map[string]*reader{}
	for i := range replayGroups {
		group := fmt.Sprint(w.name, "-", i)
		readers[group] = l.reader(group, storedOnce)
	}
	argv, err := javaCommand("Replay.java")(w)
	if err != nil {
		return err
	}
	running, err := w.startProgram(argv, func(line string) error {
		words := strings.Fields(line)
		if len(words) != 4 || words[0] != "received" {
			return errors.New(line)
		}
		readers[words[1]].received(words[2], words[3], time.Now())
		return nil
	})
	if err != nil {
		return err
	}
	for group := range readers {
		err = errors.Join(err, running.tell(group))
	}
	return err
}
