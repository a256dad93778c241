package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// deleteDelay is how long Kafka keeps the files of a deleted topic. Its default of a minute would fill the disk.
	deleteDelay = 100 * time.Millisecond
	// storedBatch is how many records of 1 KiB a batch has in the topics that Kafka's clients read.
	storedBatch = 250
)

// newName returns a topic name that has not been used. Clients remember the IDs of deleted topics.
func (r *run) newName() string {
	r.cfg.topics++
	return fmt.Sprintf("t%d-", r.cfg.topics)
}

// readyTopic creates a topic. With Kafka's clients it also writes to each partition, because Kafka's followers take up
// to a second to start fetching.
func (r *run) readyTopic(ctx context.Context, shards int) (string, error) {
	topic := r.newName()
	err := r.sys.create(ctx, topic, shards)
	if k, ok := r.sys.(byKafka); ok && err == nil {
		err = fillEvenly(ctx, k, topic, shards, shards, 1)
	}
	return topic, err
}

// storedTopic returns a topic with cfg.stored bytes in records of 1 KiB. It is kept as long as it is in r.stored.
func (r *run) storedTopic(ctx context.Context, shards int) (string, error) {
	if topic, ok := r.stored[shards]; ok {
		return topic, nil
	}
	topic, err := r.readyTopic(ctx, shards)
	if err != nil {
		return "", err
	}
	if k, ok := r.sys.(byKafka); ok {
		err = fillEvenly(ctx, k, topic, shards, r.cfg.stored/kib, storedBatch)
	} else {
		err = r.fill(ctx, topic, shards)
	}
	if err == nil {
		r.stored[shards] = topic
		flushDisk()
	}
	return topic, err
}

// fillEvenly stores records of 1 KiB, perBatch in each partition in turn, so that all systems hold similar batches.
func fillEvenly(ctx context.Context, k byKafka, topic string, shards, records, perBatch int) error {
	const retryAfter = 20 * time.Millisecond
	c, err := k.client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(storedBatch*(kib+12)), kgo.MetadataMinAge(retryAfter),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryAfter }), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	p, vs := &kafkaProducer{c: c}, values(kib)
	done := func(err error) {
		if err != nil {
			p.failed.CompareAndSwap(nil, &err)
		}
	}
	for i := 0; i < records && p.failed.Load() == nil; i++ {
		p.sendTo(ctx, i/perBatch%shards, vs[i%len(vs)], done)
	}
	return p.finish(ctx)
}

// topicDeleter is a system that retains what was consumed.
type topicDeleter interface {
	topics(ctx context.Context) ([]string, error)
	deleteTopic(ctx context.Context, name string) error
}

// deleteTopics deletes all topics but those in r.stored, and gives the servers time to remove the files.
func (r *run) deleteTopics(ctx context.Context) error {
	sys, ok := r.sys.(topicDeleter)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	names, err := sys.topics(ctx)
	keep := slices.Collect(maps.Values(r.stored))
	names = slices.DeleteFunc(names, func(n string) bool {
		return strings.HasPrefix(n, "__") || slices.Contains(keep, n)
	})
	for _, name := range names {
		err = errors.Join(err, sys.deleteTopic(ctx, name))
	}
	if err != nil || len(names) == 0 {
		return err
	}
	return sleep(ctx, 3*deleteDelay)
}

func (k *kafkaClient) topics(ctx context.Context) (names []string, err error) {
	m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, k.one)
	if err != nil {
		return nil, err
	}
	for _, t := range m.Topics {
		names = append(names, *t.Topic)
	}
	return names, nil
}

func (k *kafkaClient) deleteTopic(ctx context.Context, name string) error {
	k.one.PurgeTopicsFromClient(name)
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames, req.Topics = []string{name}, []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
	resp, err := req.RequestWith(ctx, k.one)
	if err != nil || resp.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (f *flotilla) topics(ctx context.Context) (names []string, err error) {
	list, err := f.client.Admin().ListTopics(ctx, false)
	for _, t := range list {
		names = append(names, t.Topic)
	}
	return names, err
}

func (f *flotilla) deleteTopic(ctx context.Context, name string) error {
	return f.client.Admin().DeleteTopic(ctx, name)
}

func (n *jetStream) topics(ctx context.Context) (names []string, err error) {
	list := n.js.StreamNames(ctx)
	for name := range list.Name() {
		names = append(names, name)
	}
	return names, list.Err()
}

func (n *jetStream) deleteTopic(ctx context.Context, name string) error {
	return n.js.DeleteStream(ctx, name)
}
