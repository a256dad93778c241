package e2e

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// testJoinedGroup has a member that resets to the end, and has never committed.
func testJoinedGroup(s growthSuite, name string, protocol kgo.Opt) {
	s.must(s.create(name, 2, eager()))
	s.must(s.b.AlterGroup(s.ctx,
		api.AlterGroupRequest{Group: name, Set: growthSettings{"consumer.heartbeat.interval.ms": "1000"}}))
	var joined atomic.Bool
	k, err := kgo.NewClient(protocol, kgo.SeedBrokers(s.b.Addr("kafka")), kgo.DialTLSConfig(s.operator),
		kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		kgo.DisableAutoCommit(), kgo.MetadataMinAge(50*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { joined.Store(true) }))
	s.must(err)
	defer k.Close()
	s.await("the assignment", joined.Load)
	s.growTo(name, 4)
	k.ForceMetadataRefresh()
	for first := map[int32]bool{}; !first[2] || !first[3]; {
		fetches := k.PollFetches(s.ctx)
		s.must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { first[r.Partition] = first[r.Partition] || r.Offset == 0 })
	}

	// Lag exporters ask each group for all topics.
	other := name + "-unread"
	s.must(s.create(other, 1, growthSettings{"partitions.auto.max": "1"}))
	s.ok(s.b.CreatePartitions(s.ctx, api.CreatePartitionsRequest{Name: other, Total: 2}))
	s.await("no offset in a topic that the group does not read", func() bool {
		got, err := s.b.FetchOffsets(s.ctx, name, []api.TopicPartition{at(other, 1), at(name, 3)})
		s.must(err)
		return got[0].Offset == -1 && got[1].Offset == 0
	})
}

func testOfflineGroup(s growthSuite) {
	c := s.connect(s.operator)
	commit := func(group, topic string) {
		s.must(c.Admin().CommitOffsets(s.ctx, group, map[client.TopicPartition]client.Commit{{Topic: topic}: {}}))
	}
	starts := func(group string, tp api.TopicPartition, want record.Offset) {
		s.Helper()
		got, err := s.b.FetchOffsets(s.ctx, group, []api.TopicPartition{tp})
		if s.must(err); got[0].Offset != want {
			s.Errorf("group %s starts at %d in %v, want %d", group, got[0].Offset, tp, want)
		}
	}
	s.must(s.create("offline", 2, eager()))
	s.must(s.create("plain", 1, nil))
	s.must(s.create("manual", 1, growthSettings{"partitions.auto.max": "1"}))
	commit("old", "offline")
	for topic, want := range map[string]record.Offset{"plain": -1, "manual": 0} {
		commit("other", topic)
		s.ok(c.Admin().CreatePartitions(s.ctx, topic, 2))
		starts("other", at(topic, 1), want)
	}
	s.growTo("offline", 4)
	s.must(s.alter("offline", growthSettings{"partitions.auto.max": "0"}))
	commit("new", "offline")
	starts("old", at("offline", 1), -1)
	starts("old", at("offline", 2), 0)
	starts("new", at("offline", 2), -1)
	starts("other", at("offline", 2), -1)
	s.has(s.get(s.operator, "http", "/v1/topics/offline/records?group=old&offset=latest&partition=2"), `"offset":0`)
	d, err := s.b.DescribeGroup(s.ctx, "old")
	if s.must(err); len(d.Offsets) != 4 || d.Offsets[3].Lag < 2 {
		s.Errorf("the lag lacks the added partitions: %+v", d.Offsets)
	}
	s.ok(s.b.DeleteRecords(s.ctx, at("offline", 3), 1))
	starts("old", at("offline", 3), 1)

	g, err := c.NewGroupConsumer("old", []string{"offline"}, client.WithStart(client.Latest()))
	s.must(err)
	defer g.Close(s.ctx)
	s.await("the first record", func() bool {
		records, err := g.Poll(s.ctx)
		s.must(err)
		return slices.ContainsFunc(records, func(r *client.Record) bool { return r.Partition == 2 && r.Offset == 0 })
	})
}

func (s growthSuite) subscribe(name, topic, order string) error {
	id := api.TopicAndID(topic, s.b.Metadata([]string{topic}).Topics[0].ID)
	return s.b.AlterGroup(s.ctx,
		api.AlterGroupRequest{Group: name, Set: growthSettings{api.SubscriptionTopic: id, "queue.order": order}})
}

func (s growthSuite) subscribePulsar(tp api.TopicPartition, kind pulsar.Type) {
	c, err := pulsar.Subscribe(s.ctx, s.b, pulsar.SubscribeRequest{Type: kind, Durable: true,
		Ref: pulsar.Ref{TopicPartition: tp, Subscription: "cursor"}, Start: pulsar.Position{Entry: pulsar.Latest}})
	s.must(err)
	s.Cleanup(c.Close)
}

func testSubscriptions(s growthSuite) {
	const topic = "feed"
	share := func(group string, p int32) []api.SharedPartition {
		got, err := s.b.ReceiveShared(s.ctx,
			api.SharedRequest{Group: group, Partitions: []api.TopicPartition{at(topic, p)}, Max: 1, MaxBytes: 1})
		s.must(err)
		return got.Partitions
	}
	s.must(s.create(topic, 2, eager()))
	s.must(s.subscribe("pubsub", topic, "none"))
	s.subscribePulsar(at(topic, 0), pulsar.Shared)
	s.await("the share group", func() bool { return len(share("share", 1)) == 0 })
	s.growTo(topic, 4)

	// Partition 2 is read at once, and partition 3 when new groups start at the end again.
	for _, p := range []int32{2, 3} {
		s.subscribePulsar(at(topic, p), pulsar.Shared)
		stats, err := pulsar.Describe(s.ctx, s.b, at(topic, p))
		if s.must(err); stats.Subscriptions[0].Backlog != int64(stats.End) {
			s.Errorf("Pulsar skips records of partition %d: %+v", p, stats)
		}
		if got := share("share", p); len(got) != 1 || len(got[0].Messages) != 1 || got[0].Messages[0].Offset != 0 {
			s.Errorf("the share group skips records of partition %d", p)
		}
		s.await("a new group at the end", func() bool { return len(share(time.Now().Format("150405.000"), p)) == 0 })
	}
	for _, name := range []string{"pubsub", "workers"} {
		s.await("the first record for "+name, func() bool {
			got, err := s.b.ReceiveMessages(s.ctx, api.ReceiveRequest{
				QueueRef: api.QueueRef{Queue: topic, Subscription: name}, Max: 100, Subscribed: name == "pubsub"})
			s.must(err)
			return slices.ContainsFunc(got, func(d api.Delivery) bool { return d.Partition == 3 && d.Offset == 0 })
		})
	}
}
