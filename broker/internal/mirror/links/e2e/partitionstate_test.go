package e2e

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

var (
	ordersPartition = api.TopicPartition{Topic: "orders"}
	ordersQueue     = api.QueueRef{Queue: "orders"}
)

// twoSites returns two clusters whose partitions have different IDs.
func twoSites(t *testing.T, brokers int) (from, to *site) {
	t.Parallel()
	from, to = start(t, brokers), start(t, brokers)
	for _, s := range []*site{from, to} {
		s.until("the copiers", func() bool { return s.b().Metadata(nil).Level >= feature.MirroredState })
	}
	for i := range 3 {
		to.topic(fmt.Sprint("local", i), nil)
	}
	return from, to
}

func (s *site) lock(ref api.QueueRef, count int) []api.Delivery {
	s.t.Helper()
	req := api.ReceiveRequest{QueueRef: ref, Max: count, Wait: 20 * time.Second, Lock: time.Hour}
	got := try(s.b().ReceiveMessages(s.ctx, req)).must(s.t)
	equal(s.t, len(got), count)
	return got
}

func (s *site) settleOne(ref api.QueueRef, d api.Delivery, how api.Settlement) error {
	s.t.Helper()
	how.Token = d.Token
	return try(s.b().SettleMessages(s.ctx, ref, []api.Settlement{how})).must(s.t)[0]
}

func (s *site) awaitSubscribers(want string) {
	s.t.Helper()
	s.until("the subscriptions "+want, func() bool {
		names, err := s.b().ListSubscribers(s.ctx, "orders")
		return err == nil && strings.Join(names, " ") == want
	})
}

func (s *site) lastIndex() any {
	replica, _ := s.b().LocalReplica(ordersPartition)
	return replica.LastIndex
}

var accepted = api.Settlement{Verb: api.SettleAccept, Strict: true}

func TestSwitchoverMovesTheStateOfAQueue(t *testing.T) {
	from, to := twoSites(t, 3)
	from.topic("orders", settings{"queue": "true"})
	from.Produce("orders", 0, "locked", "settled", "delayed", "returned", "new")
	held := from.lock(ordersQueue, 4)
	equal(t, from.settleOne(ordersQueue, held[1], accepted), nil)
	equal(t, from.settleOne(ordersQueue, held[2], api.Settlement{Verb: api.SettleRelease, Delay: time.Hour}), nil)
	equal(t, from.settleOne(ordersQueue, held[3], api.Settlement{Verb: api.SettleRelease}), nil)
	from.rewind("orders", "dropped")
	try(to.mirror(from, "orders")).must(t)
	try(to.promote(switchover)).must(t)

	try(0, from.settleOne(ordersQueue, held[0], accepted)).fails(t, "read-only")
	try(0, from.b().PurgeQueue(from.ctx, ordersQueue)).fails(t, "read-only")
	counts := try(to.b().CountMessages(to.ctx, ordersQueue)).must(t)
	equal(t, fmt.Sprint(counts.Ready, counts.Locked, counts.Waiting), "2 1 1")
	equal(t, to.settleOne(ordersQueue, held[0], accepted), nil)
	again := to.lock(ordersQueue, 2)
	equal(t, fmt.Sprintf("%s %d", again[0].Value, again[0].Count), "returned 2")
	equal(t, fmt.Sprintf("%s %d", again[1].Value, again[1].Count), "new 1")
	equal(t, to.b().DropSubscription(to.ctx, api.QueueRef{Queue: "orders", Subscription: "dropped"}), nil)

	try(from.promote(switchover)).must(t)
	from.awaitSubscribers("")
	for _, d := range again {
		equal(t, from.settleOne(ordersQueue, d, accepted), nil)
	}
	counts = try(from.b().CountMessages(from.ctx, ordersQueue)).must(t)
	equal(t, fmt.Sprint(counts.Ready, counts.Locked, counts.Waiting), "0 0 1")
}

func TestMirrorLeavesItsOwnSubscriptionsAndRestsWithoutChanges(t *testing.T) {
	from, to := twoSites(t, 1)
	from.topic("orders", settings{"queue": "true"})
	from.Produce("orders", 0, "a")
	for _, name := range []string{"app-kept", "app-gone", "excluded"} {
		from.rewind("orders", name)
	}
	from.changeCursor("app-cursor", pulsar.Create, 0)
	from.lock(ordersQueue, 1)
	try(to.b().CreateMirror(to.ctx,
		mirror.CreateRequest{Name: link.Name, Source: from.source(), Topics: "orders", Groups: "app.*"})).must(t)
	to.awaitSubscribers("app-gone app-kept")
	to.rewind("orders", "app-own")
	to.changeCursor("app-reader", pulsar.Create, 0)
	equal(t, from.b().DropSubscription(from.ctx, api.QueueRef{Queue: "orders", Subscription: "app-gone"}), nil)
	to.awaitSubscribers("app-kept app-own")
	to.awaitBacklogs("app-cursor:1 app-reader:1")
	from.changeCursor("app-reader", pulsar.Create, 0)
	from.changeCursor("app-reader", pulsar.Skip, 1)
	from.changeCursor("uncovered", pulsar.Create, 0)
	to.awaitWarning("has a subscription or reader of that name")
	to.awaitWarning(`subscription "uncovered"`)
	to.awaitBacklogs("app-cursor:1 app-reader:1")
	to.until("three rounds without a write", func() bool {
		before := to.lastIndex()
		to.awaitRounds(3)
		return to.lastIndex() == before
	})
}

func TestFailoverSkipsNoMessageOfAQueue(t *testing.T) {
	from, to := twoSites(t, 1)
	from.topic("orders", settings{"queue": "true"})
	from.Produce("orders", 0, "a", "b")
	held := from.lock(ordersQueue, 2)
	from.changeCursor("billing", pulsar.Create, 0)
	// The first large batch uses up the bandwidth, so that the state of the source is ahead of the mirror.
	try(to.b().CreateMirror(to.ctx,
		mirror.CreateRequest{Name: link.Name, Source: from.source(), Topics: "orders", BytesPerSecond: 1 << 10})).must(t)
	from.Produce("orders", 0, strings.Repeat("c", 512<<10))
	to.awaitEnd("orders", 3)
	from.Produce("orders", 0, "lost")
	equal(t, from.settleOne(ordersQueue, from.lock(ordersQueue, 1)[0], accepted), nil)
	lost := from.lock(ordersQueue, 1)[0]
	from.changeCursor("billing", pulsar.Skip, 4)
	to.awaitRounds(2)
	try(to.promote(mirror.PromoteRequest{Force: true})).must(t)

	equal(t, to.Produce("orders", 0, "d"), 3)
	equal(t, string(to.lock(ordersQueue, 1)[0].Value), "d")
	try(0, to.settleOne(ordersQueue, lost, accepted)).fails(t, "lock has expired")
	equal(t, to.settleOne(ordersQueue, held[0], accepted), nil)
	to.awaitBacklogs("billing:1")
}

func TestMirrorUserNeedsToDescribeSubscriptions(t *testing.T) {
	from, to, source := securedPair(t)
	from.topic("orders", settings{"queue": "true"})
	from.rewind("orders", "secret")
	from.changeCursor("private", pulsar.Create, 0)
	bob := api.NewCredential{Mechanism: api.ScramSHA256, Iterations: 4096, Salt: []byte("salt")}
	bob.SaltedPassword = try(pbkdf2.Key(sha256.New, source.Password, bob.Salt, 4096, sha256.Size)).must(t)
	equal(t, from.b().AlterUser(from.ctx, api.AlterUserRequest{Name: "bob", Set: []api.NewCredential{bob}}), nil)
	grant := func(kind api.ResourceType, name string) {
		equal(t, from.b().CreateACLs(from.ctx, []api.ACL{{Type: kind, Name: name, Pattern: api.PatternLiteral,
			Principal: "User:bob", Host: "*", Operation: api.OpAll, Permission: api.Allow}})[0], nil)
	}
	grant(api.ResourceTopic, "orders")
	grant(api.ResourceCluster, api.ClusterName)
	req := mirror.PromoteRequest{Switchover: true, Reverse: source}
	req.Reverse.Brokers, source.User = nil, "bob"
	try(to.b().CreateMirror(to.ctx, mirror.CreateRequest{Name: link.Name, Source: source, Topics: "orders"})).must(t)
	to.awaitWarning(`subscription "secret"`)
	to.awaitWarning(`subscription "private"`)
	to.awaitSubscribers("")
	to.awaitBacklogs("")
	try(to.promote(req)).fails(t, "may not describe")
	try(to.promote(mirror.PromoteRequest{})).fails(t, "may not describe")
	grant(api.ResourceGroup, "*")
	try(to.promote(req)).must(t)
	to.awaitSubscribers("secret")
}

func (s *site) changeCursor(name string, action pulsar.Action, count int64) {
	s.t.Helper()
	ref := pulsar.Ref{TopicPartition: ordersPartition, Subscription: name}
	try(s.b().AlterPulsarSubscription(s.ctx, pulsar.AlterRequest{Ref: ref, Action: action, Count: count,
		To: pulsar.Position{Entry: pulsar.Earliest}, Properties: map[string]string{"team": name}})).must(s.t)
}

func (s *site) awaitBacklogs(want string) {
	s.t.Helper()
	s.Eventually("the Pulsar backlogs "+want, func() error {
		stats, err := s.b().DescribePulsarTopic(s.ctx, ordersPartition)
		var got []string
		for _, sub := range stats.Subscriptions {
			got = append(got, fmt.Sprint(sub.Properties["team"], ":", sub.Backlog))
		}
		if err == nil && strings.Join(got, " ") != want {
			return fmt.Errorf("got %v", got)
		}
		return err
	})
}

func (s *site) consumePulsar(name string) (pulsar.Consumer, error) {
	return s.b().SubscribePulsar(s.ctx, pulsar.SubscribeRequest{Type: pulsar.Shared, Durable: true,
		Ref: pulsar.Ref{TopicPartition: ordersPartition, Subscription: name}, Client: pulsar.Client{Name: "c"}})
}

func (s *site) entriesOf(c pulsar.Consumer, count int) (ids []record.Offset) {
	s.t.Helper()
	c.Flow(100)
	for len(ids) < count {
		for _, e := range try(c.Next(s.ctx)).must(s.t).Entries {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

func TestSwitchoverMovesPulsarSubscriptions(t *testing.T) {
	from, to := twoSites(t, 1)
	from.topic("orders", nil)
	for _, value := range []string{"a", "b", "c"} {
		from.Produce("orders", 0, value)
	}
	from.changeCursor("billing", pulsar.Create, 0)
	from.changeCursor("dropped", pulsar.Create, 0)
	try(to.mirror(from, "orders")).must(t)
	to.awaitBacklogs("billing:3 dropped:3")
	try(to.consumePulsar("billing")).fails(t, "mirror")
	c := try(from.consumePulsar("billing")).must(t)
	from.entriesOf(c, 3)
	c.Ack([]pulsar.Ack{{Entry: 1}}, false, nil)
	try(to.promote(switchover)).must(t)

	try(c.Next(from.ctx)).fails(t, "closed")
	try(from.consumePulsar("billing")).fails(t, "mirror")
	c = try(to.consumePulsar("billing")).must(t)
	equal(t, fmt.Sprint(to.entriesOf(c, 2)), "[0 2]")
	c.Ack([]pulsar.Ack{{Entry: 0}}, false, nil)
	to.changeCursor("dropped", pulsar.Delete, 0)

	try(from.promote(switchover)).must(t)
	from.awaitBacklogs("billing:1")
	equal(t, fmt.Sprint(from.entriesOf(try(from.consumePulsar("billing")).must(t), 1)), "[2]")
}

// TestSwitchBackOutdatesThePulsarProducers: the listener keeps the state of producers for as long as a term lasts.
func TestSwitchBackOutdatesThePulsarProducers(t *testing.T) {
	const first, second = "\x08\x01\x10\x00", "\x08\x02\x10\x00" // two epochs of exclusive access
	from, to := twoSites(t, 1)
	from.topic("orders", nil)
	from.Produce("orders", 0, "a")
	producers := func(s *site) pulsar.Leader { return try(s.b().ProducePulsar(s.ctx, ordersPartition)).must(t) }
	old := producers(from)
	equal(t, len(old.ProducerState()), 0)
	equal(t, old.SaveProducerState(from.ctx, []byte(first)), nil)
	try(to.mirror(from, "orders")).must(t)
	try(to.promote(switchover)).must(t)
	try(0, old.SaveProducerState(from.ctx, []byte(first))).fails(t, "read-only")
	equal(t, string(producers(to).ProducerState()), first)
	equal(t, producers(to).SaveProducerState(to.ctx, []byte(second)), nil)
	try(from.promote(switchover)).must(t)
	equal(t, string(producers(from).ProducerState()), second)
	equal(t, producers(from) == old, false)
}

// awaitShards returns the stream clicks when it has that many shards, and no change is in progress.
func (s *site) awaitShards(count int, mirrored bool) (stream *streams.Stream) {
	s.t.Helper()
	s.until(fmt.Sprint(count, " shards"), func() bool {
		stream, _ = streams.Describe(s.ctx, s.b(), "clicks")
		return stream != nil && !stream.Plain && len(stream.Shards) == count && !stream.Updating() &&
			stream.Copied == mirrored
	})
	return stream
}

func (s *site) putClick(stream *streams.Stream) string {
	s.t.Helper()
	res := streams.Put(s.ctx, s.b(), stream, []streams.Entry{{Key: []byte("k"), Value: []byte("v")}})[0]
	equal(s.t, res.Err, nil)
	return fmt.Sprint(int(res.Shard), "/", res.Offset)
}

func TestSwitchoverMovesShards(t *testing.T) {
	from, to := twoSites(t, 1)
	equal(t, streams.Create(from.ctx, from.b(), streams.CreateRequest{Name: "clicks", Shards: 1}), nil)
	equal(t, from.putClick(from.awaitShards(1, false)), "0/0")
	try(to.mirror(from, "clicks")).must(t)
	to.awaitShards(1, true)
	equal(t, streams.Resize(from.ctx, from.b(), "clicks", 2), nil)
	before := from.awaitShards(3, false)
	equal(t, from.putClick(before), "1/0")
	try(0, streams.SetOnDemand(to.ctx, to.b(), "clicks", true)).fails(t, "mirror")
	try(to.promote(switchover)).must(t)

	after := to.awaitShards(3, false)
	equal(t, fmt.Sprint(after.CreatedMs, after.Shards), fmt.Sprint(before.CreatedMs, before.Shards))
	equal(t, after.HasID(before.TopicID), true)
	equal(t, to.putClick(after), "1/1")
	try(to.TryProduce(to.ctx, "clicks", 0, "refused")).fails(t, "sealed")
	equal(t, streams.Merge(to.ctx, to.b(), "clicks", 1, 2), nil)
	equal(t, to.putClick(to.awaitShards(4, false)), "3/0")

	try(from.promote(switchover)).must(t)
	equal(t, from.putClick(from.awaitShards(4, false)), "3/1")
}

func TestFailoverEndsAClosedShardWhereItsCopyEnds(t *testing.T) {
	from, to := twoSites(t, 1)
	equal(t, streams.Create(from.ctx, from.b(), streams.CreateRequest{Name: "clicks", Shards: 1}), nil)
	from.Produce("clicks", 0, strings.Repeat("c", 512<<10))
	try(to.b().CreateMirror(to.ctx,
		mirror.CreateRequest{Name: link.Name, Source: from.source(), Topics: "clicks", BytesPerSecond: 1 << 10})).must(t)
	to.awaitEnd("clicks", 1)
	equal(t, from.putClick(from.awaitShards(1, false)), "0/1")
	equal(t, streams.Resize(from.ctx, from.b(), "clicks", 2), nil)
	equal(t, to.awaitShards(3, true).Find(0).End, 2)
	try(to.promote(mirror.PromoteRequest{Force: true})).must(t)
	after := to.awaitShards(3, false)
	equal(t, after.HasID(from.awaitShards(3, false).TopicID), false)
	equal(t, try(streams.Read(to.ctx, to.b(), after, streams.ReadRequest{Offset: 2})).must(t).Ended, true)
	read := try(streams.Read(to.ctx, to.b(), after, streams.ReadRequest{})).must(t)
	equal(t, fmt.Sprint(len(read.Records), read.Ended), "1 true")
	equal(t, slices.ContainsFunc(read.Children, func(s shard.Shard) bool { return s.ID == 2 }), true)
}

func (s *site) appendAs(producer api.ProducerID, sequence int32) record.Offset {
	s.t.Helper()
	builder := record.NewBuilder(record.BuilderOptions{ProducerID: producer.ID, BaseSequence: sequence})
	equal(s.t, builder.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")}), nil)
	req := api.AppendRequest{TopicPartition: ordersPartition, Batch: try(builder.Take()).must(s.t)}
	return try(s.b().Append(s.ctx, req)).must(s.t).BaseOffset
}

func TestIdempotentProducersContinueAcrossSwitchovers(t *testing.T) {
	from, to := twoSites(t, 1)
	from.topic("orders", nil)
	moving, local := try(from.b().InitProducer(from.ctx)).must(t), try(to.b().InitProducer(to.ctx)).must(t)
	equal(t, from.appendAs(moving, 0), 0)
	try(to.mirror(from, "orders")).must(t)
	try(to.promote(switchover)).must(t)
	equal(t, to.appendAs(moving, 0), 0)
	equal(t, to.appendAs(local, 0), 1)
	equal(t, to.appendAs(moving, 1), 2)
	try(from.promote(switchover)).must(t)
	equal(t, from.appendAs(moving, 1), 2)
	equal(t, from.appendAs(local, 1), 3)
}
