package dispatch_test

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/dispatch"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestPolicies(t *testing.T) {
	c := startCluster(t)
	c.Eventually("the feature level", func() error {
		for _, id := range c.Running() {
			if c.Broker(id).Metadata(nil).Level < feature.PulsarPolicies {
				return errors.New("too low")
			}
		}
		return nil
	})
	for _, test := range []struct {
		name string
		run  func(*topic)
	}{{"ttl", messageTTL}, {"eviction", eviction}, {"blocked", blockedProducers}, {"idle", idleSubscriptions},
		{"read-only", nothingExpiresWhileReadOnly}, {"truncation", truncation}, {"threshold", compactionThreshold},
		{"in-flight", thresholdAfterAppendsInFlight}, {"limit", compactionAtItsLimit}, {"doubt", doubtLastsUntilTheEnd},
		{"deleted", deletionsInTransactions}, {"retained", commitReachesARetainedTopic}, {"view", compactedView}} {
		t.Run(test.name, func(t *testing.T) { test.run(newTopic(t, c, test.name)) })
	}
}

func (t *topic) term() pulsar.Leader {
	t.Helper()
	l, err := pulsar.Lead(t.ctx, t.leader(), t.TopicPartition)
	t.ok(err)
	return l
}

func (t *topic) enforce(p pulsar.Policies) {
	t.Helper()
	t.ok(dispatch.EnforceOnce(t.ctx, t.term(), p))
}

// setPolicies stores the topic's policies, as the admin API does.
func (t *topic) setPolicies(policies string) {
	t.Helper()
	_, err := t.leader().AlterTopic(t.ctx, api.AlterTopicRequest{Name: t.Topic,
		Objects: []api.ObjectWrite{{Kind: "pulsar.topic", Value: []byte(policies)}}})
	t.ok(err)
}

func (t *topic) backlogs() map[string]int64 {
	t.Helper()
	out := map[string]int64{}
	for _, s := range t.stats().Subscriptions {
		out[s.Name] = s.Backlog
	}
	return out
}

func (t *topic) createNamed(name string) {
	t.Helper()
	t.ok(pulsar.Alter(t.ctx, t.anyBroker(), pulsar.AlterRequest{Action: pulsar.Create,
		Ref: pulsar.Ref{TopicPartition: t.TopicPartition, Subscription: name}, To: pulsar.Position{Entry: pulsar.Earliest}}))
}

func (t *topic) alterPartition(action pulsar.Action) error {
	return pulsar.Alter(t.ctx, t.anyBroker(),
		pulsar.AlterRequest{Action: action, Ref: pulsar.Ref{TopicPartition: t.TopicPartition}})
}

func (t *topic) compact() {
	t.Helper()
	t.ok(t.alterPartition(pulsar.Compact))
	t.await("the compaction", func(s pulsar.Stats) bool { return s.Compaction.State == pulsar.CompactionSucceeded })
}

func update(key, value string) []record.Record {
	return []record.Record{{Key: []byte(key), Value: []byte(value)}}
}

func asReader(name string, compacted bool) option {
	return func(r *pulsar.SubscribeRequest) { r.Subscription, r.Durable, r.ReadCompacted = name, false, compacted }
}

func messageTTL(t *topic) {
	t.createNamed("s")
	t.subscribe(pulsar.Exclusive, 0, asReader("reader", false))
	t.send([]record.Record{{Timestamp: 1}, {Timestamp: math.MaxInt64 / 2}})
	t.enforce(pulsar.Policies{TTL: time.Hour})
	t.equal(t.backlogs(), "map[reader:2 s:2]")
	t.setPolicies(`{"message_ttl_in_seconds":1}`)
	t.await("the expiry", func(s pulsar.Stats) bool { return s.Subscriptions[1].Backlog == 0 })
	t.equal(t.backlogs(), "map[reader:2 s:0]")
}

func eviction(t *topic) {
	p := pulsar.Policies{BacklogBytes: pulsar.Quota[int64]{Limit: 100_000, Action: pulsar.EvictBacklog}}
	for range 5 { // large messages that are acknowledged must not count
		t.send([]record.Record{{Value: make([]byte, 200_000)}})
	}
	t.ok(t.alter(pulsar.AlterRequest{Action: pulsar.Create, To: pulsar.Position{Entry: pulsar.Latest}}))
	send := func(n int) {
		for range n {
			t.send([]record.Record{{Value: make([]byte, 10_000)}})
		}
	}
	send(9)
	t.enforce(p)
	t.equal(t.backlogs(), "map[s:9]")
	send(11)
	service := dispatch.ServiceOf(t.term())
	before := service.ExpiredMessages()
	t.enforce(p)
	t.equal(service.ExpiredMessages()-before, "11")
	t.equal(t.backlogs(), "map[s:9]")
	t.equal(t.stats().Start, "0")
}

func blockedProducers(t *topic) {
	t.createNamed("s")
	l, closed := t.term(), make(chan struct{}, 100)
	defer l.AddProducer(pulsar.ProducerStats{}, nil, func() { closed <- struct{}{} })()
	t.setPolicies(`{"backlog_quota_map":{"destination_storage":{"limitSize":1000,"policy":"producer_exception"}}}`)
	t.ok(l.CheckBacklog(t.ctx))
	t.send([]record.Record{{Value: make([]byte, 2000)}})
	select {
	case <-closed:
	case <-t.ctx.Done():
		t.Fatal("the producer was not closed")
	}
	t.equal(l.CheckBacklog(t.ctx) == pulsar.ErrProducerRefused, "true")
	t.setPolicies(`{"backlog_quota_map":{"message_age":{"limitTime":1,"policy":"producer_request_hold"}}}`)
	t.await("the age quota", func(pulsar.Stats) bool { return l.CheckBacklog(t.ctx) == pulsar.ErrProducerHeld })
	t.ok(t.alter(pulsar.AlterRequest{Action: pulsar.Skip, Count: 1}))
	t.ok(l.CheckBacklog(t.ctx))
}

func idleSubscriptions(t *topic) {
	p := pulsar.Policies{SubscriptionExpiry: time.Hour}
	t.createNamed("idle")
	t.compact()
	c := t.subscribe(pulsar.Shared, 0)
	t.enforce(p)
	t.enforce(p)
	t.equal(t.backlogs(), "map[__compaction:0 idle:0 s:0]")
	p.SubscriptionExpiry = time.Millisecond
	t.await("the expiry", func(s pulsar.Stats) bool {
		t.enforce(p)
		return len(s.Subscriptions) == 2
	})
	t.equal(t.backlogs(), "map[__compaction:0 s:0]")
	c.Close()
	t.await("the second expiry", func(s pulsar.Stats) bool {
		t.enforce(p)
		return len(s.Subscriptions) == 1
	})
}

func nothingExpiresWhileReadOnly(t *topic) {
	t.createNamed("s")
	t.send(singles(3))
	t.ok(dispatch.Demote(t.ctx, t.term()))
	for range 3 {
		t.enforce(pulsar.Policies{TTL: 1, SubscriptionExpiry: 1, CompactionBytes: 1,
			BacklogBytes: pulsar.Quota[int64]{Limit: 1, Action: pulsar.EvictBacklog}})
	}
	t.fails(t.alterPartition(pulsar.Truncate), api.CodePolicyViolation)
	t.fails(t.alterPartition(pulsar.Compact), api.CodePolicyViolation)
	t.equal(t.backlogs(), "map[s:3]")
}

func truncation(t *topic) {
	t.createNamed("s")
	t.send(update("a", "1"), update("a", "2"), update("b", "1"))
	t.compact()
	t.ok(t.alterPartition(pulsar.Truncate))
	t.equal(t.backlogs(), "map[__compaction:2 s:0]")
	t.equal(t.stats().Start, "0")
	t.ok(t.alterPartition(pulsar.Unload))
	t.ok(t.alterPartition(pulsar.Truncate))
	t.equal(t.stats().Start, "1")
	t.Subscription = pulsar.CompactionSubscription
	t.refuses(api.CodeInvalidRequest, pulsar.Exclusive)
	t.fails(t.alter(pulsar.AlterRequest{Action: pulsar.Skip, Count: 1}), api.CodeInvalidRequest)
	t.ok(t.alter(pulsar.AlterRequest{Action: pulsar.Delete}))
	t.ok(t.alterPartition(pulsar.Truncate))
	t.equal(t.stats().Start, "3")
}

func compactionThreshold(t *topic) {
	t.send(update("a", "1"), update("a", "2"))
	t.enforce(pulsar.Policies{CompactionBytes: 1 << 20})
	t.equal(t.backlogs(), "map[__compaction:2]")
	t.setPolicies(`{"compaction_threshold":10}`)
	t.await("the compaction", func(s pulsar.Stats) bool { return s.Subscriptions[0].Backlog == 1 })
}

// The replica has counted the appends before a check, and commits them after it.
func thresholdAfterAppendsInFlight(t *topic) {
	p := pulsar.Policies{CompactionBytes: 10}
	t.enforce(p)
	t.ok(dispatch.CountInFlight(t.ctx, t.term(), 1<<20))
	t.send(update("a", "1"), update("a", "2"))
	t.enforce(p)
	t.await("the compaction", func(s pulsar.Stats) bool { return s.Compaction.State == pulsar.CompactionSucceeded })
	t.equal(t.backlogs(), "map[__compaction:1]")
}

// The last new key is one too many, so the update of "a" that follows it hides nothing.
func compactionAtItsLimit(t *topic) {
	const limit, perBatch = 200_000, 20_000
	t.send(update("a", "1"), update("a", "2"))
	for first := 0; first < limit; first += perBatch {
		records := singles(perBatch)
		for i := range records {
			records[i].Key, records[i].Value = []byte(strconv.Itoa(first+i)), []byte("v")
		}
		t.send(records)
	}
	t.send(update("a", "3"))
	t.ok(t.alterPartition(pulsar.Compact))
	t.await("the failure", func(s pulsar.Stats) bool { return s.Compaction.State == pulsar.CompactionFailed })
	if reason := t.stats().Compaction.Error; !strings.Contains(reason, "offset 200001, because it can keep only 200000") {
		t.Errorf("the status says %q", reason)
	}
	t.equal(t.backlogs(), "map[__compaction:200002]")
}

func compactedView(t *topic) {
	first := batch(3)
	first[0].Key, first[1].Key, first[2].Key = []byte("a"), []byte("b"), []byte("c")
	first[0].Value, first[1].Value, first[2].Value = []byte("1"), []byte("1"), []byte("1")
	t.createNamed("s")
	t.send(first, update("a", "2"), singles(1), update("c", ""))
	t.compact()
	t.cluster.Crash(t.cluster.Leader(t.Topic, 0))
	t.equal(t.backlogs(), "map[__compaction:2 s:6]")
	c := t.subscribe(pulsar.Exclusive, 100, asReader("table", true))
	t.expect(c, "0[10] 3")
	last, err := c.LastID(t.ctx)
	t.ok(err)
	t.equal(last.Entry, "3")
	t.send(update("a", "3"))
	t.expect(c, "6")
	t.expect(t.subscribe(pulsar.Exclusive, 100), "0 3 4 5 6")
}
