package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/durable"
	"github.com/flotilla-log/flotilla/proto/record"
)

// acceptMessages acknowledges the next n messages of a queue.
func acceptMessages(c *brokertest.Cluster, ref api.QueueRef, n int) {
	c.Eventually("the messages are acknowledged", func() error {
		for b := c.Broker(1); n > 0; n-- {
			got, err := b.ReceiveMessages(c.T.Context(), api.ReceiveRequest{QueueRef: ref, Max: 1, Wait: time.Second})
			if len(got) == 0 {
				return fmt.Errorf("no message: %v", err)
			}
			_, err = b.SettleMessages(c.T.Context(), ref, []api.Settlement{{Token: got[0].Token, Verb: api.SettleAccept}})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func TestLowDiskReclaimsSettledMessages(t *testing.T) {
	t.Parallel()
	const count, slowest = 4, 2
	cluster, disks := startOnDisks(t)
	c, ctx, b := &topologyCluster{Cluster: cluster}, t.Context(), cluster.Broker(1)
	queues := map[string]struct {
		start    record.Offset
		settings []string
	}{
		"plain":      {count, nil},
		"amqp":       {count, []string{"retention.bytes", durable.TopicSettings(0)["retention.bytes"]}},
		"unsettled":  {slowest, nil},
		"subscribed": {slowest, nil},
		"group":      {slowest, nil},
		"fetched":    {slowest, nil},
		"chosen":     {0, []string{"retention.ms", "3600000"}},
		"devices":    {0, []string{"mqtt.filters", "devices/#"}},
		"replayed":   {0, nil},
	}
	for name, q := range queues {
		c.CreateTopic(name, 1, 3, append(q.settings, "queue", "true")...)
		for range count {
			c.Produce(name, 0, strings.Repeat("x", 600<<10))
		}
		acceptMessages(cluster, api.QueueRef{Queue: name}, slowest)
		if name != "unsettled" {
			acceptMessages(cluster, api.QueueRef{Queue: name}, count-slowest)
		}
	}
	subscription := api.QueueRef{Queue: "subscribed", Subscription: "audit"}
	c.ok(b.SeekQueue(ctx, subscription, api.QueuePosition{Kind: api.PositionEarliest}))
	acceptMessages(cluster, subscription, slowest)
	c.ok(b.AlterGroup(ctx, api.AlterGroupRequest{Group: "replay", Set: map[string]string{"pubsub.retain.acked": "true",
		api.SubscriptionTopic: api.TopicAndID("replayed", b.Metadata([]string{"replayed"}).Topics[0].ID)}}))
	commit := func(offset record.Offset) {
		c.Eventually("the commit", func() error {
			coordinator, err := b.FindCoordinator(ctx, "g")
			if err != nil {
				return err
			}
			return c.Broker(coordinator.ID).CommitOffsets(ctx, api.MemberRef{Group: "g", Generation: -1},
				[]api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: "group"}, Offset: offset}})
		})
	}
	commit(slowest)
	c.ok(c.Broker(c.Leader("fetched", 0)).Fetch(ctx, api.FetchRequest{MaxBytes: 1, Partitions: []api.FetchPartition{
		{TopicPartition: api.TopicPartition{Topic: "fetched"}, Offset: slowest, MaxBytes: 1}}}))
	starts := func(name string, want record.Offset) {
		c.Eventually(fmt.Sprint(name, " starts at ", want), func() error {
			s, _ := b.LocalReplica(api.TopicPartition{Topic: name})
			if s.LogStart != want || want == count && s.Bytes > 600<<10 {
				return fmt.Errorf("it starts at %d, and has %d bytes", s.LogStart, s.Bytes)
			}
			return nil
		})
	}
	starts("plain", 0)

	disks[1].SetFreeBytes(2 << 20) // twice the reserve, on a broker that leads only some of the queues
	starts("group", slowest)
	commit(count)
	starts("group", count)
	delete(queues, "group")
	for name, q := range queues {
		starts(name, q.start)
	}
	acceptMessages(cluster, api.QueueRef{Queue: "unsettled"}, count-slowest)
	starts("unsettled", count)
}

func TestAMQPPolicySetsRetention(t *testing.T) {
	t.Parallel()
	c := startTopology(t)
	c.ok(c.channel(1).QueueDeclare("q", true, false, false, false, nil))
	c.ok(c.Broker(1).AlterTopic(t.Context(),
		api.AlterTopicRequest{Name: "q", Set: map[string]string{"retention.bytes": "-1"}}))
	apply := func(definition mq.Table, want string) {
		c.Eventually("the policy is stored", func() error {
			_, err := c.at(1).AlterPolicy(t.Context(), mq.AlterPolicy{Delete: definition == nil,
				Policy: mq.Policy{Name: mq.Name{VHost: "/", Name: "p"}, Pattern: "^q$", Definition: definition}})
			return err
		})
		c.Eventually("the retention is "+want, func() error {
			d, err := c.Broker(1).DescribeTopic(t.Context(), "q")
			values := map[string]string{}
			for _, s := range d.Settings {
				values[s.Key] = s.Value
			}
			if got := values["retention.ms"] + " " + values["retention.bytes"]; got != want {
				return fmt.Errorf("it is %s: %v", got, err)
			}
			return nil
		})
	}
	apply(mq.Table{"retention-ms": int64(60000), "retention-bytes": int64(0)}, "60000 0")
	apply(mq.Table{"retention-bytes": int64(4096)}, "604800000 4096")
	controller := c.Broker(1).Metadata(nil).Controller
	c.Crash(controller)
	c.Restart(controller)
	apply(nil, "604800000 -1")
}
