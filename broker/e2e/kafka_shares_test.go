package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// Share groups (KIP-932) in real clusters, with franz-go's share consumer.

// worker is a member of a share group. It gives each record to do, which says what became of it.
type worker struct {
	cl   *kgo.Client
	stop func()
}

func work(t *testing.T, c *brokertest.Cluster, group, topic string, do func(*kgo.Record) kgo.AckStatus) *worker {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	w := &worker{cl: kafkaClient(t, c, kgo.ShareGroup(group), kgo.ConsumeTopics(topic))}
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			w.cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if status := do(r); status != 0 {
					r.Ack(status)
				}
			})
			_ = w.cl.FlushAcks(ctx)
		}
	})
	w.stop = sync.OnceFunc(func() { cancel(); wg.Wait(); w.cl.Close() })
	t.Cleanup(w.stop)
	return w
}

// tally counts what workers saw, by value.
type tally struct {
	mu   sync.Mutex
	seen map[string]int
}

func (l *tally) add(r *kgo.Record) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen == nil {
		l.seen = map[string]int{}
	}
	l.seen[string(r.Value)]++
	return l.seen[string(r.Value)]
}

// have is nil if n values were seen.
func (l *tally) have(n int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.seen) != n {
		return fmt.Errorf("%d of %d values were seen", len(l.seen), n)
	}
	return nil
}

func earliest(t *testing.T, c *brokertest.Cluster, groups ...string) {
	t.Helper()
	for _, g := range groups {
		if err := c.Broker(1).AlterGroup(t.Context(),
			api.AlterGroupRequest{Group: g, Set: map[string]string{"share.auto.offset.reset": "earliest"}}); err != nil {
			t.Fatal(err)
		}
	}
}

func positions(t *testing.T, c *brokertest.Cluster, group string) (left int64, partitions int) {
	t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	list, err := c.Broker(c.Running()[0]).SharePositions(ctx, group)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range list {
		left += p.Left
	}
	return left, len(list)
}

// Two groups work on the same records. What a member releases comes again, what it rejects does not, and what it
// accepted stays so when leaders change.
func TestShareGroups(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("orders", 3, 3)
	earliest(t, c, "a", "b")
	const n = 60
	send := func(from int) {
		for p := range int32(3) {
			var values []string
			for i := from + int(p); i < from+n; i += 3 {
				values = append(values, fmt.Sprint(i))
			}
			c.Produce("orders", p, values...)
		}
	}
	send(0)
	var a, b tally
	var rejected sync.Map
	do := func(r *kgo.Record) kgo.AckStatus {
		times := a.add(r)
		switch v := string(r.Value); {
		case v[len(v)-1] == '7' && times == 1:
			return kgo.AckRelease
		case v[len(v)-1] == '7' && r.DeliveryCount() != 2:
			t.Errorf("%s comes again as delivery %d", v, r.DeliveryCount())
		case v[len(v)-1] == '9':
			rejected.Store(v, true)
			return kgo.AckReject
		}
		return kgo.AckAccept
	}
	first, second := work(t, c, "a", "orders", do), work(t, c, "a", "orders", do)
	// accepted by the next poll
	third := work(t, c, "b", "orders", func(r *kgo.Record) kgo.AckStatus { b.add(r); return 0 })
	settled := func(group string) func() error {
		return func() error {
			if left, partitions := positions(t, c, group); left != 0 || partitions != 3 {
				return fmt.Errorf("%d records are left in %d partitions", left, partitions)
			}
			return nil
		}
	}
	c.Eventually("group a has settled all", settled("a"))
	c.Eventually("group b has settled all", settled("b"))
	if err := errors.Join(a.have(n), b.have(n)); err != nil {
		t.Error(err)
	}
	for v, times := range a.seen {
		if want := map[bool]int{true: 2, false: 1}[v[len(v)-1] == '7']; times != want {
			t.Errorf("%s was given out %d times, not %d", v, times, want)
		}
	}

	first.stop()
	leader := c.Leader("orders", 0)
	c.Crash(leader)
	c.Eventually("all partitions have leaders", func() error {
		_, partitions := positions(t, c, "a")
		if partitions != 3 {
			return fmt.Errorf("%d", partitions)
		}
		return nil
	})
	send(n)
	c.Eventually("the rest is settled after a crash", func() error { return errors.Join(a.have(2*n), settled("a")()) })
	a.mu.Lock()
	for _, v := range slices.Sorted(maps.Keys(a.seen)) {
		if _, was := rejected.Load(v); was && a.seen[v] > 1 {
			t.Errorf("%s was rejected, and came again", v)
		}
	}
	a.mu.Unlock()
	second.stop()
	third.stop()
}

// A record that nobody can do is given out as often as the group's setting says. What a member had when it died is
// given out again at once, not when the lock ends. In the end the record is a dead letter (KIP-1191).
func TestShareDeliveries(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("orders", 1, 1)
	earliest(t, c, "g")
	c.CreateTopic("dead", 1, 1)
	set := map[string]string{
		"share.delivery.count.limit": "3", "share.record.lock.duration.ms": "3600000",
		"errors.deadletterqueue.topic.name": "dead", "errors.deadletterqueue.copy.record.enable": "true",
	}
	if err := c.Broker(1).AlterGroup(t.Context(), api.AlterGroupRequest{Group: "g", Set: set}); err != nil {
		t.Fatal(err)
	}
	c.Produce("orders", 0, "bad")
	ctx, cancel := c.Context()
	defer cancel()
	for i := range int32(3) {
		cl := kafkaClient(t, c, kgo.ShareGroup("g"), kgo.ConsumeTopics("orders"))
		records := cl.PollFetches(ctx).Records()
		if len(records) != 1 || records[0].DeliveryCount() != i+1 {
			t.Fatalf("member %d gets %v", i+1, records)
		}
		records[0].Ack(kgo.AckRenew) // it is still at work when it ends
		cl.Close()
	}
	c.Produce("orders", 0, "good")
	done := make(chan struct{})
	work(t, c, "g", "orders", func(r *kgo.Record) kgo.AckStatus {
		if string(r.Value) != "good" {
			t.Errorf("%s comes as delivery %d", r.Value, r.DeliveryCount())
		}
		close(done)
		return kgo.AckAccept
	})
	<-done
	c.Eventually("the record is given up", func() error {
		if left, _ := positions(t, c, "g"); left > 0 {
			return fmt.Errorf("%d records are left", left)
		}
		return nil
	})
	dead := c.ReadAll("dead", 0)
	if len(dead) != 1 || string(dead[0].Value) != "bad" {
		t.Fatalf("%v", dead)
	}
	headers := map[string]string{}
	for _, h := range dead[0].Headers {
		headers[h.Key] = string(h.Value)
	}
	if headers["__dlq.errors.topic"] != "orders" || headers["__dlq.errors.offset"] != "0" ||
		headers["__dlq.errors.group"] != "g" || headers["__dlq.errors.delivery.count"] != "3" {
		t.Errorf("%v", headers)
	}
}

// What operators do with share groups (kafka-share-groups.sh): set where they stand, look at it, and delete them.
func TestShareGroupAdmin(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("orders", 1, 1)
	c.Produce("orders", 0, "0", "1", "2", "3", "4")
	alter := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	alter.GroupID = "g"
	alter.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "orders",
		Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 3}}}}
	if r := brokertest.AskKafka[*kmsg.AlterShareGroupOffsetsResponse](c, 1, alter); r.ErrorCode != 0 ||
		r.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v", r)
	}
	describe := func() kmsg.DescribeShareGroupOffsetsResponseGroup {
		req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		req.Version, req.Groups = 1, []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}
		return brokertest.AskKafka[*kmsg.DescribeShareGroupOffsetsResponse](c, 1, req).Groups[0]
	}
	if g := describe(); g.ErrorCode != 0 || len(g.Topics) != 1 || g.Topics[0].Partitions[0].StartOffset != 3 ||
		g.Topics[0].Partitions[0].Lag != 2 {
		t.Errorf("%+v", g)
	}

	var seen tally
	w := work(t, c, "g", "orders", func(r *kgo.Record) kgo.AckStatus { seen.add(r); return kgo.AckAccept })
	c.Eventually("the group goes on from there", func() error { return seen.have(2) })
	if r := brokertest.AskKafka[*kmsg.AlterShareGroupOffsetsResponse](c, 1, alter); r.ErrorCode != 68 {
		t.Errorf("with members: %+v", r)
	}
	list := kmsg.NewPtrListGroupsRequest()
	list.Version, list.TypesFilter = 5, []string{"share"}
	if r := brokertest.AskKafka[*kmsg.ListGroupsResponse](c, 1, list); len(r.Groups) != 1 ||
		r.Groups[0].GroupType != "share" || r.Groups[0].GroupState != "Stable" {
		t.Errorf("%+v", r)
	}
	info := kmsg.NewPtrShareGroupDescribeRequest()
	info.Version, info.GroupIDs = 1, []string{"g", "nobody"}
	groups := brokertest.AskKafka[*kmsg.ShareGroupDescribeResponse](c, 1, info).Groups
	if g := groups[0]; g.ErrorCode != 0 || len(g.Members) != 1 || len(g.Members[0].Assignment.TopicPartitions) != 1 ||
		groups[1].ErrorCode != 69 {
		t.Errorf("%+v", groups)
	}
	w.stop()

	forget := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	forget.GroupID, forget.Topics = "g", []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "orders"}}
	if r := brokertest.AskKafka[*kmsg.DeleteShareGroupOffsetsResponse](c, 1, forget); r.ErrorCode != 0 ||
		r.Topics[0].ErrorCode != 0 {
		t.Errorf("%+v", r)
	}
	if g := describe(); g.ErrorCode != 0 || len(g.Topics) != 0 {
		t.Errorf("%+v", g)
	}
	if err := c.Broker(1).DeleteGroup(t.Context(), "g"); err != nil {
		t.Error(err)
	}
	if g := brokertest.AskKafka[*kmsg.ShareGroupDescribeResponse](c, 1, info).Groups[0]; g.ErrorCode != 69 {
		t.Errorf("%+v", g)
	}
	if g := describe(); g.ErrorCode != 0 || len(g.Topics) != 0 {
		t.Errorf("%+v", g)
	}
}

// TestAlterConfigsSparesQueues: a tool that replaces all settings and knows only Kafka's ends no queue and no
// subscription.
func TestAlterConfigsSparesQueues(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	ctx, cancel := c.Context()
	defer cancel()
	topic := api.TopicAndID("jobs", [16]byte(c.CreateTopic("jobs", 1, 1, "queue", "true").GetTopicId()))
	if err := c.Broker(1).AlterGroup(ctx,
		api.AlterGroupRequest{Group: "billing", Set: map[string]string{api.SubscriptionTopic: topic}}); err != nil {
		t.Fatal(err)
	}
	replace := func(kind kmsg.ConfigResourceType, name, key, value string) error {
		resp, err := brokertest.TryKafkaAt(c.Broker(1).KafkaAddr(), &kmsg.AlterConfigsRequest{
			Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kind, ResourceName: name,
				Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}})
		if err != nil {
			t.Fatal(err)
		}
		return kerr.ErrorForCode(resp.(*kmsg.AlterConfigsResponse).Resources[0].ErrorCode)
	}
	if err := replace(kmsg.ConfigResourceTypeTopic, "jobs", "retention.ms", "1000"); err != kerr.InvalidConfig {
		t.Errorf("a queue: %v", err)
	}
	if err := replace(kmsg.ConfigResourceTypeGroupConfig, "billing", "share.auto.offset.reset",
		"latest"); err != kerr.InvalidConfig {
		t.Errorf("a subscription: %v", err)
	}
	if err := replace(kmsg.ConfigResourceTypeTopic, "jobs", "queue", "false"); err != nil {
		t.Errorf("on purpose: %v", err)
	}
}

// TestShareGroupOfSubscription: a subscription of Pub/Sub outlives its share group, and so does what it has settled.
func TestShareGroupOfSubscription(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	ctx, cancel := c.Context()
	defer cancel()
	b, ref := c.Broker(1), api.QueueRef{Queue: "orders", Subscription: "billing"}
	topic := api.TopicAndID("orders", [16]byte(c.CreateTopic("orders", 1, 1).GetTopicId()))
	c.Produce("orders", 0, "settled")
	if err := b.AlterGroup(ctx,
		api.AlterGroupRequest{Group: "billing", Set: map[string]string{api.SubscriptionTopic: topic}}); err != nil {
		t.Fatal(err)
	}
	if err := b.SeekQueue(ctx, ref, api.QueuePosition{Kind: api.PositionLatest}); err != nil {
		t.Fatal(err)
	}
	for _, epoch := range []int32{0, -1} {
		c.Eventually("a member joins, and leaves", func() error {
			_, err := b.ConsumerHeartbeat(ctx, api.ConsumerHeartbeat{Share: true, Topics: []string{"orders"},
				MemberRef: api.MemberRef{Group: "billing", MemberID: "m", Generation: epoch},
				Owned:     []api.TopicPartition{}})
			return err
		})
	}
	if err := b.DeleteGroup(ctx, "billing"); err != nil {
		t.Fatal(err)
	}
	if err := b.DropSubscription(ctx, ref); api.CodeOf(err) != api.CodePolicyViolation {
		t.Errorf("dropping it: %v", err)
	}
	got, err := b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: ref, Max: 1, Subscribed: true})
	if err != nil || len(got) > 0 {
		t.Errorf("the subscription gets %d messages again, %v", len(got), err)
	}
}

// TestSubscriptionIsOfOneTopic: a group of its name in another topic gets what the subscription would leave out.
func TestSubscriptionIsOfOneTopic(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	ctx, cancel := c.Context()
	defer cancel()
	topic := api.TopicAndID("orders", [16]byte(c.CreateTopic("orders", 1, 1).GetTopicId()))
	c.CreateTopic("refunds", 1, 1)
	if err := c.Broker(1).AlterGroup(ctx, api.AlterGroupRequest{Group: "billing",
		Set: map[string]string{api.SubscriptionTopic: topic, "queue.filter": `attributes.region = "eu"`}}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int{"orders": 0, "refunds": 1} {
		c.Produce(name, 0, "of no region")
		got, err := c.Broker(1).ReceiveMessages(ctx,
			api.ReceiveRequest{QueueRef: api.QueueRef{Queue: name, Subscription: "billing"}, Max: 1})
		if err != nil || len(got) != want {
			t.Errorf("%s: %d messages instead of %d, %v", name, len(got), want, err)
		}
	}
}

// TestShareGroupIsDeletedEverywhere: while a partition is away, nobody knows whether a group has a place there. If the
// group were deleted then, the next one of its name would go on from that place.
func TestShareGroupIsDeletedEverywhere(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	ctx, cancel := c.Context()
	defer cancel()
	b := c.Broker(1)
	_, err := b.CreateTopic(ctx, api.CreateTopicRequest{Name: "orders", Assignment: [][]api.BrokerID{{3}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, epoch := range []int32{0, -1} {
		c.Eventually("a member joins, and leaves", func() error {
			e, err := b.FindCoordinator(ctx, "billing")
			if err == nil {
				_, err = c.Broker(e.ID).ConsumerHeartbeat(ctx, api.ConsumerHeartbeat{Share: true, Topics: []string{"orders"},
					MemberRef: api.MemberRef{Group: "billing", MemberID: "m", Generation: epoch},
					Owned:     []api.TopicPartition{}})
			}
			return err
		})
	}
	c.Eventually("the group has a place", func() error {
		return b.SeekShareGroup(ctx, "billing", api.SharePosition{TopicPartition: api.TopicPartition{Topic: "orders"}})
	})
	c.Stop(3)
	c.Eventually("the group has a coordinator", func() error {
		_, err := b.DescribeGroup(ctx, "billing")
		return err
	})
	if err := b.DeleteGroup(ctx, "billing"); err == nil || !api.CodeOf(err).Retriable() {
		t.Fatalf("deleting it while the partition is away: %v", err)
	}
	c.Restart(3)
	c.Eventually("the group is deleted", func() error { return b.DeleteGroup(ctx, "billing") })
	if names, err := b.ListSubscribers(ctx, "orders"); err != nil || len(names) > 0 {
		t.Errorf("the topic has the subscribers %v, %v", names, err)
	}
}
