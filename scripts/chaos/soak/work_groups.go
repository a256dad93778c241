package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

func init() { register("groups", groups) }

// groups reads the records of an idempotent producer in a classic group and in one with the consumer protocol
// (KIP-848). Members are replaced regularly, so they resume from committed offsets. A last pass reads the whole topic.
func groups(ctx context.Context, w *workload) error {
	const topic, partitions = "events", 3
	if err := w.createTopic(ctx, topic, partitions, nil); err != nil {
		return err
	}
	l, err := w.produceKeyed(topic, 40*time.Millisecond)
	if err != nil {
		return err
	}
	for i, protocol := range []kgo.Opt{kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.ServerSideBalancer()} {
		group := []string{"classic", "consumer"}[i]
		r, commits := l.reader(group, inOrder, storedOnce), w.counter(group+" commits")
		for _, lifetime := range []time.Duration{25 * time.Second, 5 * time.Minute} {
			w.loop(retryPause, func(int) error {
				ctx, cancel := context.WithTimeout(ctx, lifetime)
				defer cancel()
				return groupMember(ctx, r, commits, protocol, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
			})
		}
	}
	if w.enduring { // retention deletes what the last pass would read
		return nil
	}
	w.atEnd(func(ctx context.Context) error {
		r := l.replay("last pass", inOrder, storedOnce)
		for partition := range int32(partitions) {
			records, err := w.readKafka(ctx, topic, partition)
			if err != nil {
				return err
			}
			for _, rec := range records {
				r.received(string(rec.Value), recordID(rec), time.Now())
			}
		}
		return r.complete()
	})
	return nil
}

func groupMember(ctx context.Context, r *reader, commits *counter, opts ...kgo.Opt) error {
	k, err := r.w.dialKafka(appUser, append(opts, kgo.DisableAutoCommit(), kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(time.Second), kgo.RebalanceTimeout(10*time.Second))...)
	if err != nil {
		return err
	}
	defer k.Close()
	for measure.Pause(ctx, 300*time.Millisecond) == nil {
		records := r.w.poll(ctx, k)
		if len(records) == 0 {
			continue
		}
		for _, rec := range records {
			r.received(string(rec.Value), recordID(rec), time.Now())
		}
		err := k.CommitUncommittedOffsets(ctx)
		if r.w.note(err); err == nil {
			commits.Add(1)
		}
	}
	return nil
}
