package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/kafka"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// restartAll ends all brokers with end and starts them again, at once.
func restartAll(c *brokertest.Cluster, end func(api.BrokerID)) {
	c.T.Helper()
	ids := c.Running()
	for _, id := range ids {
		end(id)
	}
	for _, id := range ids {
		c.Launch(id)
	}
	for _, id := range ids {
		c.AwaitReady(id)
	}
}

// TestCrashAfterReplicasMoved: a broker that crashes starts with the metadata of its last snapshot. In them its replica
// has an older name than on the disk, where it holds acknowledged records and votes.
func TestCrashAfterReplicasMoved(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	restartAll(c, c.Stop) // writes snapshots of the metadata
	for _, target := range [][]int32{{1}, {1, 2, 3}} {
		reassign(c, 1, "t", map[int32][]int32{0: target})
		awaitReplicas(c, "t", 0, target...)
	}
	for i := range 50 {
		c.Produce("t", 0, fmt.Sprint(i))
	}
	restartAll(c, c.Crash)
	if got := len(c.ReadAll("t", 0)); got != 50 {
		t.Fatalf("%d of 50 records are left", got)
	}
	for _, id := range c.Running() {
		if _, ok := c.Broker(id).LocalReplica(api.TopicPartition{Topic: "t"}); !ok {
			t.Errorf("broker %d has lost its replica", id)
		}
	}
	c.WaitReplicated("t", 0, 1, 2, 3)
}

// TestDeletionByIDSparesTheSuccessor: the topic was made anew after the caller had found its name.
func TestDeletionByIDSparesTheSuccessor(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	ctx, cancel := c.Context()
	defer cancel()
	b := c.Broker(1)
	var requests []api.DeleteTopicRequest
	for range 2 {
		d, err := b.CreateTopic(ctx, api.CreateTopicRequest{Name: "t", Partitions: 1, ReplicationFactor: 1})
		if err != nil {
			t.Fatal(err)
		}
		for _, earlier := range requests {
			if err := b.DeleteTopic(ctx, earlier); api.CodeOf(err) != api.CodeUnknownTopicOrPartition {
				t.Fatalf("by the ID of the earlier topic: %v", err)
			}
		}
		own := api.DeleteTopicRequest{Name: "t", ID: d.ID}
		if err := b.DeleteTopic(ctx, own); err != nil {
			t.Fatalf("by its own ID: %v", err)
		}
		requests = append(requests, own)
	}
}

// slowAppends is a broker at which something else happens before each append.
type slowAppends struct {
	api.Broker
	before func()
}

func (b slowAppends) AppendAsync(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	b.before()
	b.Broker.AppendAsync(ctx, req, done)
}

// TestProduceByIDSparesTheSuccessor: the topic is made anew after Kafka's front end has found its name.
func TestProduceByIDSparesTheSuccessor(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	id := c.CreateTopic("t", 1, 1).GetTopicId()
	ctx, cancel := c.Context()
	defer cancel()
	b := c.Broker(1)
	slow := kafka.New(api.Open(slowAppends{b, func() {
		gone := b.DeleteTopic(ctx, api.DeleteTopicRequest{Name: "t"})
		_, err := b.CreateTopic(ctx, api.CreateTopicRequest{Name: "t", Partitions: 1, ReplicationFactor: 1})
		if err := errors.Join(gone, err); err != nil {
			t.Error(err)
		}
	}}), kafka.Options{Self: 1, AppendTimeout: brokertest.Patience})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = slow.Serve(api.DefaultKafkaListener, l) }()
	defer slow.Stop(ctx)
	req := &kmsg.ProduceRequest{Version: 13, Acks: -1, Topics: []kmsg.ProduceRequestTopic{{TopicID: [16]byte(id),
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: recordtest.Batch(1, 10)}}}}}
	resp, err := brokertest.TryKafkaAt(l.Addr().String(), req)
	if err != nil {
		t.Fatal(err)
	}
	code := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	if got := c.ReadAll("t", 0); code != kerr.UnknownTopicOrPartition.Code || len(got) > 0 {
		t.Errorf("error %d, and the later topic has %v", code, got)
	}
}

// TestOldTopicTakesNoRecords: a topic is deleted and made again under its name while the broker of its only replica is
// away. That broker comes back while nobody can tell it so.
func TestOldTopicTakesNoRecords(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 1)
	c.Produce("t", 0, "of the old topic")
	old := c.Leader("t", 0)
	c.Stop(old) // writes a snapshot of the metadata
	others := c.Running()
	ctx, cancel := c.Context()
	defer cancel()
	if err := c.Broker(others[0]).DeleteTopic(ctx, api.DeleteTopicRequest{Name: "t"}); err != nil {
		t.Fatal(err)
	}
	c.CreateTopic("t", 1, 1)
	for _, id := range others {
		c.Crash(id)
	}
	c.Launch(old)
	c.Eventually("the old replica leads", func() error {
		if s, ok := c.Broker(old).LocalReplica(api.TopicPartition{Topic: "t"}); !ok || !s.Ready {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	req := api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "t"}, Batch: batchOf(t, record.None, "for nobody")}
	if res, err := c.Broker(old).Append(ctx, req); api.CodeOf(err) != api.CodeLeaderNotAvailable {
		t.Errorf("a topic that was deleted took a record at offset %d: %v", res.BaseOffset, err)
	}
	for _, id := range others {
		c.Launch(id)
	}
	c.AwaitReady(old)
	c.Produce("t", 0, "of the new topic")
	if got := c.ReadAll("t", 0); len(got) != 1 {
		t.Errorf("the new topic has %v", got)
	}
}

// TestEmptyDiskAsksForNoUpgrade: a broker comes back with an empty disk while nobody can tell it the feature level. Its
// clients are to try again. They give up if they hear that the cluster is too old.
func TestEmptyDiskAsksForNoUpgrade(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	for _, id := range c.Running() {
		c.Crash(id)
	}
	if err := os.RemoveAll(c.Node(1).Dir); err != nil {
		t.Fatal(err)
	}
	c.Launch(1)
	ctx, cancel := c.Context()
	defer cancel()
	b := c.Broker(1)
	_, err := b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: api.QueueRef{Queue: "q"}, Max: 1})
	if api.CodeOf(err) != api.CodeLeaderNotAvailable {
		t.Errorf("a worker: %v", err)
	}
	_, err = b.ReceiveShared(ctx, api.SharedRequest{Group: "g", Max: 1})
	if api.CodeOf(err) != api.CodeLeaderNotAvailable {
		t.Errorf("a member of a share group: %v", err)
	}
	err = b.SeekQueue(ctx, api.QueueRef{Queue: "q"}, api.QueuePosition{Kind: api.PositionLatest})
	if api.CodeOf(err) != api.CodeLeaderNotAvailable {
		t.Errorf("a seek: %v", err)
	}
	_, err = b.InitTransactions(ctx, api.InitTransactionsRequest{TransactionalID: "t"})
	if api.CodeOf(err) != api.CodeCoordinatorNotAvailable {
		t.Errorf("a transactional producer: %v", err)
	}
	_, err = b.ConsumerHeartbeat(ctx, api.ConsumerHeartbeat{MemberRef: api.MemberRef{Group: "g"}})
	if api.CodeOf(err) != api.CodeCoordinatorNotAvailable {
		t.Errorf("a member of a group: %v", err)
	}
}

// TestChangesWaitForCurrentMetadata: a broker has missed changes, and is asked to take them back while nobody can tell
// it of them. It must not find that there is nothing to do.
func TestChangesWaitForCurrentMetadata(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.Stop(3)
	ctx, cancel := c.Context()
	defer cancel()
	entry := api.ACL{Type: api.ResourceTopic, Name: "t", Pattern: api.PatternLiteral, Principal: "User:ada", Host: "*",
		Operation: api.OpRead, Permission: api.Allow}
	const retention, reset = "log.retention.ms", metadata.ShareReset
	b := c.Broker(1)
	err := errors.Join(b.CreateACLs(ctx, []api.ACL{entry})[0],
		b.AlterBroker(ctx, api.AlterBrokerRequest{Broker: api.NoBroker, Set: map[string]string{retention: "60000"}}),
		b.AlterGroup(ctx, api.AlterGroupRequest{Group: "g", Set: map[string]string{reset: metadata.ShareEarliest}}))
	if err != nil {
		t.Fatal(err)
	}
	c.Crash(1)
	c.Crash(2)
	c.Launch(3)
	b = c.Broker(3)
	var changes errgroup.Group
	changes.Go(func() error {
		gone, err := b.DeleteACLs(ctx, []api.ACLFilter{
			{Type: api.ResourceAny, Pattern: api.PatternAny, Operation: api.OpAny, Permission: api.PermissionAny}})
		if err == nil && len(gone[0]) != 1 {
			t.Errorf("the permissions that were removed: %v", gone)
		}
		return err
	})
	changes.Go(func() error {
		return b.AlterBroker(ctx, api.AlterBrokerRequest{Broker: api.NoBroker, Unset: []string{retention}})
	})
	changes.Go(func() error { return b.AlterGroup(ctx, api.AlterGroupRequest{Group: "g", Unset: []string{reset}}) })
	for range 2 { // for longer than a request that only reads would wait
		b.SyncMetadata(ctx)
	}
	c.Launch(1)
	if err := changes.Wait(); err != nil {
		t.Fatal(err)
	}
	if groups, err := b.GroupsWithSettings(ctx); err != nil || len(groups) > 0 {
		t.Errorf("groups with settings: %v, %v", groups, err)
	}
	settings, err := b.BrokerSettings(ctx, api.NoBroker)
	if err != nil || slices.ContainsFunc(settings, func(s api.BrokerSetting) bool { return s.Key == retention }) {
		t.Errorf("the settings of all brokers: %v, %v", settings, err)
	}
}

// TestOverlappingChangesOfATopic: two settings that cannot be had together are set at two brokers at the same time.
func TestOverlappingChangesOfATopic(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	ctx, cancel := c.Context()
	defer cancel()
	alter := func(id api.BrokerID, req api.AlterTopicRequest) error {
		req.Name = "t"
		_, err := c.Broker(id).AlterTopic(ctx, req)
		return err
	}
	for range 20 {
		var queue, compact, tag error
		var all sync.WaitGroup
		all.Go(func() { queue = alter(1, api.AlterTopicRequest{Set: map[string]string{"queue": "true"}}) })
		all.Go(func() { compact = alter(2, api.AlterTopicRequest{Set: map[string]string{"cleanup.policy": "compact"}}) })
		all.Go(func() { tag = alter(3, api.AlterTopicRequest{Set: map[string]string{"tag.a": "b"}}) })
		all.Wait()
		if (queue == nil) == (compact == nil) || api.CodeOf(cmp.Or(queue, compact)) != api.CodeInvalidConfig || tag != nil {
			t.Fatalf("queue: %v; compaction: %v; a tag, which goes with both: %v", queue, compact, tag)
		}
		settings, err := c.Broker(3).TopicSettings(ctx, "t")
		if err != nil || !slices.ContainsFunc(settings, func(s api.TopicSetting) bool { return s.Key == "tag.a" }) {
			t.Fatalf("the tag is not among %v: %v", settings, err)
		}
		if err := alter(1, api.AlterTopicRequest{Unset: []string{"queue", "cleanup.policy", "tag.a"}}); err != nil {
			t.Fatal(err)
		}
	}
}

// TestManyChangesAtOnce: each change that succeeds has all others begin anew. The metadata's log must not grow by the
// square of their number for that.
func TestManyChangesAtOnce(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	ctx := t.Context() // the changes take turns, for as long as this machine needs
	committed := func() int {
		q, err := c.Broker(1).Quorum(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return int(q.Committed)
	}
	const changes = 120
	before := committed()
	var all errgroup.Group
	for i := range changes {
		b, set := c.Broker(api.BrokerID(1+i%3)), map[string]string{"tag.a": strconv.Itoa(i)}
		all.Go(func() error {
			if i%2 == 0 {
				return b.AlterGroup(ctx, api.AlterGroupRequest{Group: "g", Set: set})
			}
			_, err := b.AlterTopic(ctx, api.AlterTopicRequest{Name: "t", Set: set})
			return err
		})
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
	// A change makes two attempts and a last one, and spoils at most one of each broker. Each takes two entries. Then
	// each broker catches up.
	if entries := committed() - before; entries > changes*((3+3)*2+3) {
		t.Errorf("%d changes took %d entries", changes, entries)
	}
}

// TestDryRunsNeedNoQuorum: they change nothing, and an operator looks at them when brokers are away.
func TestDryRunsNeedNoQuorum(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.Crash(2)
	c.Crash(3)
	ctx, cancel := c.Context()
	defer cancel()
	if _, err := c.Broker(1).Rebalance(ctx, true); err != nil {
		t.Errorf("rebalance: %v", err)
	}
	if _, err := c.Broker(1).Decommission(ctx, 1, true); err != nil {
		t.Errorf("decommission: %v", err)
	}
}
