package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

const (
	growingTopic = "growing"
	growingMax   = 6
	// The readers of growingTopic begin while it has two partitions, and never acknowledge anything.
	growingGroup, growingShare, growingCursor = "grow-group", "grow-share", "grow-cursor"
)

// growthWork keeps a topic busy, so that it grows during the faults. The rules: the topic reaches its maximum and never
// exceeds it; whenever a client can see a partition, an older consumer group starts at its first record and a new one
// has no offset; and in the end all partitions have the subscriptions, at their first records.
type growthWork struct{ stop atomic.Bool }

func withGrowth(p Plan) Plan {
	p.Growth, p.Pace, p.Absent = true, 100*milli, allWork
	p.MustCheck = []string{"inherited offsets", "inherited subscriptions"}
	return p
}

func growingPartitions(b api.Broker) (tps []api.TopicPartition) {
	for _, t := range b.Metadata([]string{growingTopic}).Topics {
		for p := range t.Partitions {
			tps = append(tps, api.TopicPartition{Topic: growingTopic, Partition: int32(p)})
		}
	}
	return tps
}

func (r *run) startGrowth() error {
	if !r.plan.Growth {
		return nil
	}
	if err := r.eventually(groupWithin, r.createGrowing); err != nil {
		return err
	}
	r.repeatOnGrowing(func(ctx context.Context, b api.Broker, tps []api.TopicPartition) {
		for i := 0; i < len(tps) && len(tps) < growingMax; i++ {
			_, _ = b.AppendAnywhere(ctx, api.AppendRequest{TopicPartition: tps[i], Batch: recordtest.Batch(1, 2000)})
		}
	})
	r.repeatOnGrowing(func(ctx context.Context, b api.Broker, tps []api.TopicPartition) {
		_ = r.checkInheritedOffsets(ctx, b, tps)
	})
	return nil
}

func (r *run) createGrowing(ctx context.Context) error {
	b, err := r.streamBroker(0)
	if err != nil {
		return err
	}
	_, err = b.CreateTopic(ctx, api.CreateTopicRequest{Name: growingTopic, Partitions: 2, ReplicationFactor: 3,
		Settings: map[string]string{"segment.bytes": "65536", "retention.ms": "-1", metadata.AutoPartitionsRate: "1024",
			metadata.AutoPartitionsMax: fmt.Sprint(growingMax), metadata.AutoPartitionsWindow: "600"}})
	if err != nil && api.CodeOf(err) != api.CodeTopicAlreadyExists {
		return err
	}
	first := api.TopicPartition{Topic: growingTopic}
	err = pulsar.Alter(ctx, b,
		pulsar.AlterRequest{Ref: pulsar.Ref{TopicPartition: first, Subscription: growingCursor}, Action: pulsar.Create})
	if err != nil && api.CodeOf(err) != pulsar.CodeExists {
		return err
	}
	commit := map[client.TopicPartition]client.Commit{{Topic: growingTopic}: {}}
	return errors.Join(b.SeekShareGroup(ctx, growingShare, api.SharePosition{TopicPartition: first}),
		r.work.client.Admin().CommitOffsets(ctx, growingGroup, commit))
}

// repeatOnGrowing runs each round at the next broker, with the partitions that it knows.
func (r *run) repeatOnGrowing(round func(context.Context, api.Broker, []api.TopicPartition)) {
	r.work.wg.Go(func() {
		for n := 0; sleep(r.work.ctx, 100*milli) == nil && !r.growth.stop.Load(); n++ {
			ctx, cancel := context.WithTimeout(r.work.ctx, time.Second)
			if b, err := r.streamBroker(n); err == nil {
				round(ctx, b, growingPartitions(b))
			}
			cancel()
		}
	})
}

func (r *run) checkInheritedOffsets(ctx context.Context, b api.Broker, tps []api.TopicPartition) error {
	if len(tps) > growingMax {
		r.problem("topic %s has %d partitions, above its maximum", growingTopic, len(tps))
	}
	for _, group := range []string{growingGroup, "grow-unused"} {
		offsets, err := b.FetchOffsets(ctx, group, tps)
		if err != nil || len(offsets) == 0 || group == growingGroup && offsets[0].Offset < 0 { // a clock jump expires it
			return err
		}
		for _, o := range offsets[min(2, len(offsets)):] {
			if r.checked("inherited offsets", 1); o.Offset != offsets[0].Offset {
				r.problem("group %s starts at %d in added partition %d", group, o.Offset, o.Partition)
			}
		}
	}
	return nil
}

func (r *run) endGrowth() error {
	if !r.plan.Growth {
		return nil
	}
	defer r.growth.stop.Store(true)
	return r.eventually(groupWithin, func(ctx context.Context) error {
		b, err := r.streamBroker(0)
		if err != nil {
			return err
		}
		tps := growingPartitions(b)
		if len(tps) < growingMax {
			return fmt.Errorf("the busy topic has only %d partitions", len(tps))
		}
		shares, err := b.SharePositions(ctx, growingShare)
		if err != nil {
			return err
		}
		for _, tp := range tps[2:] {
			if !slices.ContainsFunc(shares, func(p api.SharePosition) bool { return p.TopicPartition == tp && p.Offset == 0 }) {
				return fmt.Errorf("the share group is not at the start of partition %d: %v", tp.Partition, shares)
			}
			s, err := pulsar.Describe(ctx, b, tp)
			if err != nil {
				return err
			}
			if len(s.Subscriptions) != 1 || s.Subscriptions[0].Backlog != int64(s.End) {
				return fmt.Errorf("the Pulsar subscription is not at the start of partition %d: %+v", tp.Partition, s)
			}
			r.checked("inherited subscriptions", 2)
		}
		return r.checkInheritedOffsets(ctx, b, tps)
	})
}
