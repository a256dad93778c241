package group

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// These tests have the protocol or the topics change at a bad moment.

// withTopic runs a test on a coordinator that knows the topic "t".
func withTopic(t *testing.T, partitions int32, test func(*testing.T, *fakeLog, *fakeBroker)) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		l.create("t", 0, partitions)
		c := l.start(0)
		defer l.stop()
		test(t, l, c)
	})
}

// eventually polls on the virtual clock until something is so. It gives up long before the next sweep over all topics.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not in time: %s", what)
		}
	}
}

// awaitPartitions sends heartbeats of the member "new" until it has so many partitions.
func awaitPartitions(t *testing.T, c *fakeBroker, at api.ConsumerPlace, want int) {
	t.Helper()
	owned := at.Assignment
	eventually(t, fmt.Sprintf("the member has %d partitions", want), func() bool {
		at = must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, beating("new", at.Epoch, owned...)))
		if at.Assignment != nil {
			owned = at.Assignment
		}
		return len(owned) == want
	})
}

// TestStaticMemberChangesProtocol: no member is new and none subscribes to anything else, so the epoch stays.
func TestStaticMemberChangesProtocol(t *testing.T) {
	withTopic(t, 2, func(t *testing.T, _ *fakeLog, c *fakeBroker) {
		classic, newer := nativeRequest(""), joining("new", "t")
		classic.InstanceID, classic.Strategies, newer.InstanceID = "i", []string{"range"}, "i"
		must[api.NativeJoinResult](t)(c.JoinAndSync(ctx, classic))
		awaitPartitions(t, c, must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, newer)), 2)
	})
}

// TestProtocolChangesDuringARebalance: the new member gets what another one gives up, and only afterwards.
func TestProtocolChangesDuringARebalance(t *testing.T) {
	withTopic(t, 6, func(t *testing.T, l *fakeLog, c *fakeBroker) {
		level := feature.Oldest // native members stay classic
		c.cfg.Level = func() feature.Level { l.mu.Lock(); defer l.mu.Unlock(); return level }
		join := nativeRequest("")
		join.Strategies = []string{assign.CooperativeSticky}
		first := must[api.NativeJoinResult](t)(c.JoinAndSync(ctx, join))
		var second sync.WaitGroup
		defer second.Wait()
		newcomer := join
		second.Go(func() { _, _ = c.JoinAndSync(ctx, newcomer) })
		eventually(t, "a second member has come", func() bool { d, _ := c.Describe(ctx, "g"); return len(d.Members) == 2 })
		join.MemberID, join.Owned, join.Generation = first.MemberID, first.Assignment, first.Generation
		half := must[api.NativeJoinResult](t)(c.JoinAndSync(ctx, join))
		l.set(func() { level = feature.Newest })
		at := must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, joining("new", "t")))
		if slices.ContainsFunc(at.Assignment, func(tp api.TopicPartition) bool { return slices.Contains(join.Owned, tp) }) {
			t.Fatalf("the new member has %v, and the first one still has %v", at.Assignment, join.Owned)
		}
		for range 2 { // the second time it has given up all that it was told to
			join.Owned, join.Generation = half.Assignment, half.Generation
			half = must[api.NativeJoinResult](t)(c.JoinAndSync(ctx, join))
		}
		awaitPartitions(t, c, at, 2)
	})
}

// TestCommitOfARecreatedTopic: what a member commits before it gives up the old partition is not for the new one.
func TestCommitOfARecreatedTopic(t *testing.T) {
	withTopic(t, 1, func(t *testing.T, l *fakeLog, c *fakeBroker) {
		at := must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, joining("new", "t")))
		l.remove("t")
		l.create("t", 0, 1)
		beat := beating("new", at.Epoch)
		beat.Owned = nil
		eventually(t, "the member is to give up the old partition", func() bool {
			at = must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, beat))
			return at.Assignment != nil && len(at.Assignment) == 0
		})
		tp := api.TopicPartition{Topic: "t"}
		_ = c.CommitOffsets(ctx, api.MemberRef{Group: "g", MemberID: "new", Generation: at.Epoch},
			[]api.OffsetCommit{{TopicPartition: tp, Offset: 1000}})
		if got, err := c.FetchOffsets(ctx, "g", []api.TopicPartition{tp}); err != nil || got[0].Offset != -1 {
			t.Errorf("%+v, %v", got, err)
		}
	})
}

// TestTopicGrowsBesideATarget: its partitions are assigned, whatever becomes of the target that is on its way.
func TestTopicGrowsBesideATarget(t *testing.T) {
	var failed atomic.Bool
	timeout := func() (error, bool) { failed.Store(true); return api.Errorf(api.CodeRequestTimedOut, "planted"), false }
	for name, grow := range map[string]func(t *testing.T, l *fakeLog, join func()){
		"during a join": func(t *testing.T, l *fakeLog, join func()) {
			time.AfterFunc(1500*time.Microsecond, func() { l.create("t", 1, 3) }) // a proposal takes a millisecond
			join()
		},
		"twice": func(t *testing.T, l *fakeLog, join func()) {
			join()
			l.create("t", 1, 2)
			synctest.Wait() // the first target is proposed, and not applied yet
			l.create("t", 2, 3)
		},
		"the proposal fails": func(t *testing.T, l *fakeLog, join func()) {
			join()
			l.set(func() { l.fail = timeout })
			l.create("t", 1, 3)
			eventually(t, "a proposal fails", failed.Load)
			l.set(func() { l.fail = nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTopic(t, 1, func(t *testing.T, l *fakeLog, c *fakeBroker) {
				time.Sleep(time.Minute + time.Second) // virtual time: the looks with which a term begins are over
				var at api.ConsumerPlace
				grow(t, l, func() { at = must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, joining("new", "t"))) })
				awaitPartitions(t, c, at, 3)
			})
		})
	}
}

// TestSyncAfterTheGroupBecameClassic: a classic member between JoinGroup and SyncGroup is told to join again. To Java's
// consumer INCONSISTENT_GROUP_PROTOCOL is fatal.
func TestSyncAfterTheGroupBecameClassic(t *testing.T) {
	withTopic(t, 2, func(t *testing.T, _ *fakeLog, c *fakeBroker) {
		must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, joining("new", "t")))
		joined := must[api.JoinResult](t)(c.JoinGroup(ctx, joinRequest("")))
		must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, beating("new", -1)))
		_, err := c.SyncGroup(ctx, api.SyncRequest{MemberRef: joinedAs(joined).ref, ProtocolType: joined.ProtocolType,
			Protocol: joined.Protocol})
		wantCode(t, err, api.CodeRebalanceInProgress)
	})
}

// TestSyncAfterTheGroupBecameNewer: a classic member that waits for its assignment hears of the strategy that JoinGroup
// has named, also if it prefers another one. Java's consumer fails if the two differ.
func TestSyncAfterTheGroupBecameNewer(t *testing.T) {
	withTopic(t, 2, func(t *testing.T, _ *fakeLog, c *fakeBroker) {
		both := joinRequest("")
		both.Protocols = slices.Insert(both.Protocols, 0,
			api.GroupProtocol{Name: assign.RoundRobin, Metadata: both.Protocols[0].Metadata})
		var leader sync.WaitGroup
		leader.Go(func() { _, _ = c.JoinGroup(ctx, joinRequest("")) })
		synctest.Wait()
		joined := must[api.JoinResult](t)(c.JoinGroup(ctx, both))
		leader.Wait()
		var follower sync.WaitGroup
		defer follower.Wait()
		follower.Go(func() {
			res, err := c.SyncGroup(ctx, api.SyncRequest{MemberRef: joinedAs(joined).ref, Protocol: joined.Protocol})
			if err != nil || res.Protocol != assign.Range {
				t.Errorf("joined with %s: %+v, %v", joined.Protocol, res, err)
			}
		})
		synctest.Wait()
		must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, joining("new", "t")))
	})
}

// TestStaticMemberComesBackWithOtherWishes: who joins leaves out what it does not want. That does not mean "as before".
func TestStaticMemberComesBackWithOtherWishes(t *testing.T) {
	withTopic(t, 1, func(t *testing.T, l *fakeLog, c *fakeBroker) {
		l.create("u", 0, 1)
		synctest.Wait()
		c.cfg.Topics = func() []string { return []string{"t", "u"} }
		expr, ranged := "t.*", Range
		byRegex, byName := joining("a"), joining("b", "u")
		byRegex.Regex, byRegex.Assignor = &expr, &ranged
		for i, req := range []api.ConsumerHeartbeat{byRegex, byName, byRegex} {
			req.InstanceID = "i"
			place := must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, req))
			d := must[api.GroupDescription](t)(c.Describe(ctx, "g"))
			want := []string{"[{t 0}] range", "[{u 0}] uniform"}[i%2]
			if got := fmt.Sprintf("%v %s", place.Assignment, d.Protocol); got != want {
				t.Errorf("join %d: %s, want %s", i, got, want)
			}
			leave := beating(req.MemberID, away)
			leave.InstanceID = "i"
			must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, leave))
		}
	})
}

// TestNextCoordinatorLacksATopic: an assignment names topics by their IDs, so a coordinator cannot tell one with a
// topic that it has not heard of yet. The member would give up what is left out, and would not be told again.
func TestNextCoordinatorLacksATopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 2, Settings{})
		l.create("t", 0, 1)
		var heard atomic.Bool
		l.brokers[1].cfg.Identify = func(tp api.TopicPartition) (id, next api.PartitionID) {
			if !heard.Load() {
				return 0, 1
			}
			return l.identify(tp)
		}
		defer l.stop()
		place := must[api.ConsumerPlace](t)(l.start(0).ConsumerHeartbeat(ctx, joining("a", "t")))
		next := l.start(1)
		full := joining("a", "t") // after an error a member tells everything
		full.Generation, full.Owned = place.Epoch, place.Assignment
		for range 2 { // on the virtual clock, for longer than a session
			_, err := next.ConsumerHeartbeat(ctx, full)
			wantCode(t, err, api.CodeCoordinatorNotAvailable)
			time.Sleep(25 * time.Second)
		}
		heard.Store(true)
		if again := must[api.ConsumerPlace](t)(next.ConsumerHeartbeat(ctx, full)); len(again.Assignment) != 1 {
			t.Errorf("%+v", again)
		}
	})
}

// TestCommitInAYoungerTopic: a classic member may commit offsets of a topic that it does not subscribe to. No rebalance
// follows when such a topic is made, so to leave them out would lose them for as long as the generation lasts.
func TestCommitInAYoungerTopic(t *testing.T) {
	for _, protocolType := range []string{assign.ProtocolType, "other"} {
		withTopic(t, 1, func(t *testing.T, l *fakeLog, c *fakeBroker) {
			req := joinRequest("")
			req.ProtocolType = protocolType
			ref := joinedAs(must[api.JoinResult](t)(c.JoinGroup(ctx, req))).ref
			all := map[string][]byte{ref.MemberID: assign.EncodeAssignment([]api.TopicPartition{{Topic: "t"}})}
			must[api.SyncResult](t)(c.SyncGroup(ctx, api.SyncRequest{MemberRef: ref, Assignments: all}))
			l.create("u", 0, 1)
			tp := api.TopicPartition{Topic: "u"}
			err := c.CommitOffsets(ctx, ref, []api.OffsetCommit{{TopicPartition: tp, Offset: 7}})
			if got := c.position(t, tp); err != nil || got.Offset != 7 {
				t.Errorf("%s: %+v, %v", protocolType, got, err)
			}
		})
	}
}

// TestOffsetsOfARegexOutliveItsJoin: until a member has a target, the state machine does not know the topics of its
// regular expression. The retention check must not take them for topics that nobody subscribes to.
func TestOffsetsOfARegexOutliveItsJoin(t *testing.T) {
	// A proposal takes a millisecond. The check comes while the join is on its way, or the target is worked out.
	for _, before := range []time.Duration{500 * time.Microsecond, 1500 * time.Microsecond} {
		synctest.Test(t, func(t *testing.T) {
			l := newFakeLog(t, 1, Settings{OffsetsRetention: time.Minute, OffsetsRetentionCheck: 80 * time.Second})
			l.create("t", 0, 1)
			l.brokers[0].cfg.Topics = func() []string { time.Sleep(time.Millisecond); return []string{"t"} }
			c, check := l.start(0), time.Now().Add(80*time.Second)
			defer l.stop()
			expr, req := "t.*", joining("a")
			req.Regex = &expr
			commitFor(t, c, "g")
			commitFor(t, c, "unused")
			must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, req))
			time.Sleep(time.Until(check) - before) // virtual; the session ends meanwhile
			place := must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, req))
			for range 3 {
				time.Sleep(30 * time.Second)
				must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, beating("a", place.Epoch, place.Assignment...)))
			}
			if used, unused := hasOffsets(t, c, "g"), hasOffsets(t, c, "unused"); !used || unused {
				t.Errorf("a join %v before the check: offsets in use are there: %t, unused ones: %t", before, used, unused)
			}
		})
	}
}

// TestOffsetsOfARegexOutliveADeparture: a member leaves, and its topic is in nobody's target until there is a new one.
// The retention check must not come in between.
func TestOffsetsOfARegexOutliveADeparture(t *testing.T) {
	// A proposal takes a millisecond. The member leaves just before the check, or during it.
	for _, before := range []time.Duration{500 * time.Microsecond, -500 * time.Microsecond} {
		synctest.Test(t, func(t *testing.T) {
			l := newFakeLog(t, 1, Settings{OffsetsRetention: 10 * time.Second, OffsetsRetentionCheck: 20 * time.Second})
			l.create("t", 0, 1)
			l.brokers[0].cfg.Topics = func() []string { return []string{"t"} }
			c, check := l.start(0), time.Now().Add(20*time.Second)
			defer l.stop()
			commitFor(t, c, "g")
			commitFor(t, c, "unused")
			for _, id := range []string{"a", "b"} { // the first one keeps the partition
				req := joining(id)
				req.Regex = new("t.*")
				must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, req))
			}
			time.Sleep(time.Until(check) - before) // virtual
			must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, beating("a", -1)))
			time.Sleep(21 * time.Second)
			if used, unused := hasOffsets(t, c, "g"), hasOffsets(t, c, "unused"); !used || unused {
				t.Errorf("leaving %v before the check: offsets in use are there: %t, unused ones: %t", before, used, unused)
			}
		})
	}
}
