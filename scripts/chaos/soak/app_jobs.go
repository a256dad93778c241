package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const jobPause = 2 * time.Second

// jobs returns an application that starts, creates what it needs, uses it and leaves, again and again.
func jobs(job func(visit, context.Context) error) probe {
	return func(ctx context.Context, w *workload) error {
		completed := w.counter("jobs")
		w.send(jobPause, func(int) error {
			ctx, cancel := context.WithTimeout(ctx, shortFormWait)
			defer cancel()
			v, began := newVisit(w, w.name, false), time.Now()
			err := job(v, ctx)
			v.cancel()
			v.wg.Wait()
			if err != nil {
				return sessionError{err, unknownBroker, began}
			}
			completed.Add(1)
			return nil
		})
		return nil
	}
}

func pubSubJobs(ctx context.Context, w *workload) error {
	if err := w.createTopic(ctx, lastingNews, 1, nil); err != nil {
		return err
	}
	return jobs(visit.viaPubSubLibrary)(ctx, w)
}

// viaKafkaAdmin creates a topic, adds a partition, and uses that.
func (v visit) viaKafkaAdmin(ctx context.Context) error {
	k, err := v.dialKafkaWithDefaults(appUser, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer k.Close()
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: v.id, NumPartitions: 1, ReplicationFactor: replicas}}
	created, err := create.RequestWith(ctx, k)
	if err == nil {
		err = kafkaError(created.Topics[0].ErrorCode, created.Topics[0].ErrorMessage)
	}
	if err != nil {
		return fmt.Errorf("CreateTopics: %w", err)
	}
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: v.id, Count: 2}}
	grown, err := grow.RequestWith(ctx, k)
	if err == nil {
		err = kafkaError(grown.Topics[0].ErrorCode, grown.Topics[0].ErrorMessage)
	}
	if err != nil {
		return fmt.Errorf("CreatePartitions: %w", err)
	}
	return v.useNewTopic(ctx, k, 1)
}

func kafkaError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil {
		return fmt.Errorf("%w (%s)", err, *message)
	}
	return err
}

func (v visit) viaAutoCreation(ctx context.Context) error {
	k, err := v.dialKafkaWithDefaults(appUser, kgo.AllowAutoTopicCreation())
	if err != nil {
		return err
	}
	defer k.Close()
	return v.useNewTopic(ctx, k, 0)
}

// useNewTopic produces a record, checks that the topic has all its replicas, and deletes it.
func (v visit) useNewTopic(ctx context.Context, k *kgo.Client, partition int32) error {
	err := k.ProduceSync(ctx, &kgo.Record{Topic: v.id, Partition: partition, Value: []byte(v.id)}).FirstErr()
	if err != nil {
		return fmt.Errorf("producing: %w", err)
	}
	m, err := v.client.Metadata(ctx, v.id)
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if len(p.Replicas) < replicas {
				err = fmt.Errorf("a new partition has only the replicas %v", p.Replicas)
			}
		}
	}
	return errors.Join(err, v.admin.DeleteTopic(ctx, v.id))
}
