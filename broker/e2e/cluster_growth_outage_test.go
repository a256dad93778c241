package e2e

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// testOutage stops broker 3, which has the only replica of an added partition, and of a Pulsar topic's first one.
func testOutage(s growthSuite) {
	c := brokertest.Start(s.T, brokertest.Options{Brokers: 3, Tune: func(cfg *broker.Config) {
		cfg.Seams.LoadInterval, cfg.Seams.RetentionEvery = 100*time.Millisecond, 20*time.Millisecond
	}})
	s.b = c.Broker(1)
	s.await("the feature level", func() bool { return s.b.Metadata(nil).Level >= feature.Elasticity })
	on1, on3 := [][]api.BrokerID{{1}}, [][]api.BrokerID{{3}}
	brief := growthSettings{"retention.bytes": "0", "segment.ms": "1"}
	for _, req := range []api.CreateTopicRequest{
		{Name: "trimmed", Assignment: on1, Settings: growthSettings{"partitions.auto.max": "1"}},
		{Name: "control", Assignment: on1, Settings: brief},
		{Name: "pulsar", Assignment: on3, Settings: brief,
			Objects: []api.ObjectWrite{{Kind: "pulsar.topic", Value: []byte(`{"partitioned":true}`)}}},
	} {
		s.ok(s.b.CreateTopic(s.ctx, req))
	}
	alter := func(p int32, name string, action pulsar.Action) {
		s.must(pulsar.Alter(s.ctx, s.b, pulsar.AlterRequest{Action: action, To: pulsar.Position{Entry: pulsar.Latest},
			Ref: pulsar.Ref{TopicPartition: at("pulsar", p), Subscription: name}}))
	}
	alter(0, "offline", pulsar.Create)
	alter(0, "recreated", pulsar.Create)
	c.Eventually("a commit", func() error {
		_, err := s.b.ResetOffsets(s.ctx,
			api.ResetOffsetsRequest{Group: "old", Topics: []string{"trimmed"}, Kind: api.ResetEarliest})
		return err
	})
	s.ok(s.b.CreatePartitions(s.ctx, api.CreatePartitionsRequest{Name: "trimmed", Total: 2, Assignment: on3}))
	s.append(at("trimmed", 1), nil)
	s.ok(c.Broker(3).DeleteRecords(s.ctx, at("trimmed", 1), 1))

	c.Stop(3)
	s.awaitStart(c, true, kerr.UnstableOffsetCommit.Code, -1)
	s.awaitStart(c, false, kerr.CoordinatorLoadInProgress.Code, -1)
	s.ok(s.b.CreatePartitions(s.ctx, api.CreatePartitionsRequest{Name: "pulsar", Total: 2, Assignment: on1}))
	added, control := at("pulsar", 1), at("control", 0)
	s.await("several rounds of retention", func() bool {
		s.append(added, nil)
		s.append(control, nil)
		return s.logStart(control) >= 10
	})
	alter(1, "recreated", pulsar.Create)

	c.Restart(3)
	s.awaitStart(c, true, 0, 1)
	var stats pulsar.Stats
	s.await("the subscriptions", func() bool {
		stats, _ = pulsar.Describe(s.ctx, s.b, added)
		return len(stats.Subscriptions) == 2
	})
	for _, sub := range stats.Subscriptions {
		if sub.Backlog != int64(stats.End) {
			s.Errorf("subscription %s gets %d of %d records", sub.Name, sub.Backlog, stats.End)
		}
		alter(1, sub.Name, pulsar.Expire)
	}
	s.await("retention to resume", func() bool { return s.logStart(added) > 0 })
}

func (s growthSuite) logStart(tp api.TopicPartition) record.Offset {
	got, err := s.b.ListOffsetAnywhere(s.ctx, tp, api.Position{Kind: api.PositionEarliest})
	s.must(err)
	return got.Offset
}

// awaitStart asks for the group's offset in the trimmed partition until it gets the wanted answer.
func (s growthSuite) awaitStart(c *brokertest.Cluster, stable bool, code int16, offset int64) {
	s.Helper()
	s.await("the answer to an offset fetch", func() bool {
		got := brokertest.AskKafka[*kmsg.OffsetFetchResponse](c, 1, &kmsg.OffsetFetchRequest{Version: 7, Group: "old",
			RequireStable: stable, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "trimmed", Partitions: []int32{1}}},
		}).Topics[0].Partitions[0]
		if got.ErrorCode == 0 && got.Offset != 1 {
			s.Fatalf("the group starts at %d, and the log at 1", got.Offset)
		}
		return got.ErrorCode == code && got.Offset == offset
	})
}
