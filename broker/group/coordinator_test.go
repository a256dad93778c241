package group

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
)

var ctx = context.Background()

func wantCode(t *testing.T, err error, code api.Code) {
	t.Helper()
	if err == nil || api.CodeOf(err) != code {
		t.Fatalf("got %v (code %d), want code %d", err, api.CodeOf(err), code)
	}
}

func must[T any](t *testing.T) func(v T, err error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// joinRequest is a Kafka consumer's.
func joinRequest(id string) api.JoinRequest {
	m := assign.Member{Topics: []string{"t"}, Generation: -1}
	return api.JoinRequest{
		MemberRef: api.MemberRef{Group: "g", MemberID: id, Generation: -1}, ClientID: "kafka", ClientHost: "host",
		SessionTimeout: 10 * time.Second, RebalanceTimeout: time.Minute, ProtocolType: assign.ProtocolType,
		Protocols: []api.GroupProtocol{{Name: assign.Range, Metadata: assign.EncodeSubscription(assign.Range, m)}},
	}
}

func nativeRequest(id string) api.NativeJoinRequest {
	return api.NativeJoinRequest{
		MemberRef: api.MemberRef{Group: "g", MemberID: id, Generation: -1}, ClientID: "native",
		SessionTimeout: 10 * time.Second, RebalanceTimeout: time.Minute, Topics: []string{"t"},
		Strategies: []string{assign.Range},
	}
}

// joinAll lets requests run at once and returns their results by position.
func joinAll[Req, Res any](t *testing.T, join func(context.Context, Req) (Res, error), reqs ...Req) []Res {
	t.Helper()
	res, errs := make([]Res, len(reqs)), make([]error, len(reqs))
	var wg sync.WaitGroup
	for i := range reqs {
		wg.Go(func() { res[i], errs[i] = join(ctx, reqs[i]) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return res
}

func (r refOf) sync(t *testing.T, b *fakeBroker) api.SyncResult {
	t.Helper()
	req := api.SyncRequest{MemberRef: api.MemberRef(r.ref), Assignments: r.assignments}
	return must[api.SyncResult](t)(b.SyncGroup(ctx, req))
}

// refOf is a member after its join, with the assignment it makes if it leads (every member gets its own ID for bytes).
type refOf struct {
	ref         api.MemberRef
	assignments map[string][]byte
}

func joinedAs(res api.JoinResult) refOf {
	r := refOf{ref: api.MemberRef{Group: "g", MemberID: res.MemberID, Generation: res.Generation}}
	if res.Leader == res.MemberID {
		r.assignments = map[string][]byte{}
		for _, m := range res.Members {
			r.assignments[m.MemberID] = []byte(m.MemberID)
		}
	}
	return r
}

func syncAll(t *testing.T, b *fakeBroker, joined []api.JoinResult) {
	t.Helper()
	var wg sync.WaitGroup
	for _, j := range joined {
		wg.Go(func() {
			if got := string(joinedAs(j).sync(t, b).Assignment); got != j.MemberID {
				t.Errorf("%s got the assignment of %q", j.MemberID, got)
			}
		})
	}
	wg.Wait()
}

func TestKafkaMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		began := time.Now()
		joined := joinAll(t, b.JoinGroup, joinRequest(""), joinRequest(""), joinRequest(""))
		if took := time.Since(began); took < 100*time.Millisecond || took > 300*time.Millisecond {
			t.Errorf("the first join phase took %v", took)
		}
		leaders := 0
		for _, j := range joined {
			if j.Generation != 1 || j.Protocol != assign.Range {
				t.Errorf("%+v", j)
			}
			leaders += len(j.Members) / 3
		}
		if leaders != 1 {
			t.Errorf("%d leaders", leaders)
		}
		syncAll(t, b, joined)
		d := must[api.GroupDescription](t)(b.Describe(ctx, "g"))
		if d.State != "Stable" || len(d.Members) != 3 || d.Members[0].Topics[0] != "t" {
			t.Errorf("%+v", d)
		}
	})
}

func TestNativeMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		l.topics.Store("t", int32(12))
		b := l.start(0)
		defer l.stop()
		seen := map[api.TopicPartition]bool{}
		began := time.Now()
		results := joinAll(t, b.JoinAndSync, nativeRequest(""), nativeRequest(""), nativeRequest(""))
		ready := time.Now()
		for _, r := range results {
			if len(r.Assignment) != 4 || r.Strategy != assign.Range || r.Generation != 1 {
				t.Errorf("%+v", r)
			}
			for _, tp := range r.Assignment {
				seen[tp] = true
			}
		}
		if len(seen) != 12 {
			t.Errorf("%d partitions", len(seen))
		}
		time.Sleep(time.Second)
		for _, r := range results {
			if err := b.Heartbeat(ctx, api.MemberRef{Group: "g", Generation: 1, MemberID: r.MemberID}); err != nil {
				t.Error(err)
			}
		}
		d := must[api.GroupDescription](t)(b.Describe(ctx, "g"))
		for _, m := range d.Members {
			if m.Since.Before(began.Truncate(time.Millisecond)) || m.Since.After(ready) {
				t.Errorf("joined from %v to %v: %+v", began, ready, m)
			}
		}
		if len(d.Offsets) != 12 || d.Offsets[3].MemberID == "" || d.Offsets[3].Offset != -1 {
			t.Errorf("%+v", d.Offsets)
		}
	})
}

// TestMixedMembers: a native member follows a Kafka leader, and a Kafka member a native one.
func TestMixedMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		l.topics.Store("t", int32(4))
		b := l.start(0)
		defer l.stop()
		kafka := make(chan api.JoinResult, 1)
		join := func(id string) {
			res, err := b.JoinGroup(ctx, joinRequest(id))
			if err != nil {
				t.Error(err)
			}
			kafka <- res
		}
		native := make(chan api.NativeJoinResult, 1)
		joinNative := func(id string) {
			res, err := b.JoinAndSync(ctx, nativeRequest(id))
			if err != nil {
				t.Error(err)
			}
			native <- res
		}
		go join("")
		synctest.Wait()
		time.Sleep(5 * time.Millisecond)
		go joinNative("")
		k := <-kafka
		if k.Leader != k.MemberID || len(k.Members) != 2 {
			t.Fatalf("%+v", k)
		}
		assignments := map[string][]byte{}
		for _, m := range k.Members {
			assignments[m.MemberID] = assign.EncodeAssignment([]api.TopicPartition{{Topic: "t", Partition: 3}})
		}
		must[api.SyncResult](t)(b.SyncGroup(ctx, api.SyncRequest{MemberRef: joinedAs(k).ref, Assignments: assignments}))
		if n := <-native; len(n.Assignment) != 1 || n.Assignment[0].Partition != 3 {
			t.Fatalf("%+v", n)
		} else if err := b.LeaveGroup(ctx, joinedAs(k).ref); err != nil {
			t.Fatal(err)
		} else {
			go joinNative(n.MemberID)
		}
		n := <-native
		go join("")
		time.Sleep(10 * time.Millisecond)
		wantCode(t, b.Heartbeat(ctx, api.MemberRef{Group: "g", MemberID: n.MemberID, Generation: n.Generation}),
			api.CodeRebalanceInProgress)
		go joinNative(n.MemberID)
		k = <-kafka
		if k.Leader == k.MemberID {
			t.Fatalf("%+v", k)
		}
		res := joinedAs(k).sync(t, b)
		if tps, err := assign.DecodeAssignment(res.Assignment); err != nil || len(tps) != 2 {
			t.Fatalf("%v %v", tps, err)
		}
		<-native
	})
}

func TestHeartbeatsKeepMembersAndWriteNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		joined := joinAll(t, b.JoinGroup, joinRequest(""), joinRequest(""))
		syncAll(t, b, joined)
		before := l.count()
		for range 500 {
			time.Sleep(9 * time.Second)
			for _, j := range joined {
				if err := b.Heartbeat(ctx, joinedAs(j).ref); err != nil {
					t.Fatal(err)
				}
			}
		}
		if l.count() != before {
			t.Errorf("heartbeats made %d proposals", l.count()-before)
		}
		// One falls silent.
		for range 3 {
			time.Sleep(4 * time.Second)
			_ = b.Heartbeat(ctx, joinedAs(joined[0]).ref)
		}
		wantCode(t, b.Heartbeat(ctx, joinedAs(joined[0]).ref), api.CodeRebalanceInProgress)
		wantCode(t, b.Heartbeat(ctx, joinedAs(joined[1]).ref), api.CodeUnknownMember)
		again := must[api.JoinResult](t)(b.JoinGroup(ctx, joinRequest(joined[0].MemberID)))
		if again.Generation != 2 || len(again.Members) != 1 {
			t.Errorf("%+v", again)
		}
	})
}

func TestCommitsAreCombined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		const groups = 500
		before := l.count()
		errs := make([]error, groups)
		var wg sync.WaitGroup
		for i := range groups {
			wg.Go(func() {
				ref := api.MemberRef{Group: fmt.Sprintf("g%d", i), Generation: -1}
				if i == 7 {
					ref.Generation = 3
				}
				errs[i] = b.CommitOffsets(ctx, ref, []api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: "t"}, Offset: 1}})
			})
		}
		wg.Wait()
		for i, err := range errs {
			if i == 7 {
				wantCode(t, err, api.CodeIllegalGeneration)
			} else if err != nil {
				t.Fatal(err)
			}
		}
		if n := l.count() - before; n > 3 {
			t.Errorf("%d proposals for %d commits at once", n, groups)
		}
		if all := must[[]api.GroupSummary](t)(b.List(ctx)); len(all) != groups-1 || all[0].State != "Empty" {
			t.Errorf("%d groups", len(all))
		}
		began := time.Now()
		if err := b.CommitOffsets(ctx, api.MemberRef{Group: "g1", Generation: -1}, nil); err != nil ||
			time.Since(began) > l.delay {
			t.Errorf("alone, a commit took %v (%v)", time.Since(began), err)
		}
	})
}

// TestQueueIsBounded: while proposals do not get through, callers are refused instead of filling the memory.
func TestQueueIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{CommandBytesMax: 64 << 10, QueueBytesMax: 128 << 10, SubscriptionBytesMax: 16 << 10,
			OffsetMetadataMax: 40 << 10})
		b := l.start(0)
		defer l.stop()
		l.set(func() { l.hold = make(chan struct{}) })
		commit := func(n int) error {
			return b.CommitOffsets(ctx, api.MemberRef{Group: "g", Generation: -1},
				[]api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: "t"}, Metadata: strings.Repeat("x", n)}})
		}
		var wg sync.WaitGroup
		errs := make(chan error, 20)
		for range 20 {
			wg.Go(func() { errs <- commit(30 << 10) })
		}
		synctest.Wait()
		refused := len(errs)
		for range refused {
			wantCode(t, <-errs, api.CodeThrottled)
		}
		if refused < 10 || refused > 19 {
			t.Errorf("%d of 20 were refused", refused)
		}
		l.set(func() { close(l.hold); l.hold = nil })
		wg.Wait()
		for range 20 - refused {
			if err := <-errs; err != nil {
				t.Error(err)
			}
		}
		wantCode(t, commit(41<<10), api.CodeOffsetMetadataTooLarge)
		tp := api.TopicPartition{Topic: "t"}
		large := []api.OffsetCommit{{TopicPartition: tp, Metadata: strings.Repeat("x", 40<<10)},
			{TopicPartition: tp, Metadata: strings.Repeat("x", 40<<10)}}
		wantCode(t, b.CommitOffsets(ctx, api.MemberRef{Group: "g", Generation: -1}, large), api.CodeMessageTooLarge)
	})
}

// TestCallersGiveUp: who hangs up before the join phase ends leaves nothing behind.
func TestCallersGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{InitialRebalanceDelay: time.Second})
		b := l.start(0)
		defer l.stop()
		short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_, err := b.JoinGroup(short, joinRequest(""))
		wantCode(t, err, api.CodeRequestTimedOut)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v", err)
		}
		time.Sleep(10 * time.Millisecond)
		if d := must[api.GroupDescription](t)(b.Describe(ctx, "g")); len(d.Members) != 0 {
			t.Errorf("%+v", d)
		}
		time.Sleep(time.Second)
		if d := must[api.GroupDescription](t)(b.Describe(ctx, "g")); d.State != "Empty" {
			t.Errorf("%+v", d)
		}
	})
}

func TestMemberIDRequired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		req := joinRequest("")
		req.RequireMemberID = true
		_, err := b.JoinGroup(ctx, req)
		wantCode(t, err, api.CodeMemberIDRequired)
		var e *api.Error
		if !errors.As(err, &e) || !strings.HasPrefix(e.MemberID, "kafka-") {
			t.Fatalf("%+v", err)
		}
		req.MemberID = e.MemberID
		if res := must[api.JoinResult](t)(b.JoinGroup(ctx, req)); res.MemberID != e.MemberID {
			t.Errorf("%+v", res)
		}
		req.MemberID = ""
		_, err = b.JoinGroup(ctx, req)
		if !errors.As(err, &e) {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Second)
		req.MemberID = e.MemberID
		_, err = b.JoinGroup(ctx, req)
		wantCode(t, err, api.CodeUnknownMember)
	})
}

// TestStaticTakeover: the call of the former self that waits is fenced as soon as the new one joins.
func TestStaticTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{InitialRebalanceDelay: time.Second})
		l.topics.Store("t", int32(2))
		b := l.start(0)
		defer l.stop()
		req := nativeRequest("")
		req.InstanceID = "i"
		fenced := make(chan error, 1)
		go func() {
			_, err := b.JoinAndSync(ctx, req)
			fenced <- err
		}()
		time.Sleep(100 * time.Millisecond)
		first := must[api.NativeJoinResult](t)(b.JoinAndSync(ctx, req))
		wantCode(t, <-fenced, api.CodeFencedInstance)
		before := l.count()
		again := must[api.NativeJoinResult](t)(b.JoinAndSync(ctx, req))
		if again.Generation != first.Generation || len(again.Assignment) != 2 || again.MemberID == first.MemberID ||
			l.count() != before+1 {
			t.Errorf("%+v after %+v, %d proposals", again, first, l.count()-before)
		}
		wantCode(t, b.Heartbeat(ctx, api.MemberRef{Group: "g", MemberID: first.MemberID, InstanceID: "i", Generation: 1}),
			api.CodeFencedInstance)
		if err := b.LeaveGroup(ctx, api.MemberRef{Group: "g", InstanceID: "i"}); err != nil {
			t.Error(err)
		}
	})
}

// TestSyncDeadline: a member that joins but never fetches its assignment does not hold partitions for ever.
func TestSyncDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		joined := joinAll(t, b.JoinGroup, joinRequest(""), joinRequest(""))
		for _, j := range joined {
			if j.Leader == j.MemberID {
				joinedAs(j).sync(t, b)
			}
		}
		for range 59 / 5 {
			time.Sleep(5 * time.Second)
			for _, j := range joined {
				if err := b.Heartbeat(ctx, joinedAs(j).ref); err != nil {
					t.Fatal(err)
				}
			}
		}
		time.Sleep(6 * time.Second)
		for _, j := range joined {
			want := api.CodeUnknownMember
			if j.Leader == j.MemberID {
				want = api.CodeRebalanceInProgress
			}
			wantCode(t, b.Heartbeat(ctx, joinedAs(j).ref), want)
		}
	})
}

func TestTopicsChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		first := must[api.NativeJoinResult](t)(b.JoinAndSync(ctx, nativeRequest("")))
		if len(first.Assignment) != 0 {
			t.Fatalf("%+v", first)
		}
		ref := api.MemberRef{Group: "g", MemberID: first.MemberID, Generation: first.Generation}
		for _, n := range []int32{2, 5, 0} {
			l.topics.Store("t", n)
			b.TopicsChanged()
			time.Sleep(10 * time.Millisecond)
			wantCode(t, b.Heartbeat(ctx, ref), api.CodeRebalanceInProgress)
			res := must[api.NativeJoinResult](t)(b.JoinAndSync(ctx, nativeRequest(first.MemberID)))
			if len(res.Assignment) != int(n) {
				t.Errorf("%+v", res)
			}
			ref.Generation = res.Generation
			before := l.count()
			b.TopicsChanged()
			time.Sleep(10 * time.Millisecond)
			if l.count() != before {
				t.Error("a rebalance without a change")
			}
		}
	})
}

// TestTopicsChangeDuringAssignment lets partitions come at every moment of a rebalance: the group ends up with them.
func TestTopicsChangeDuringAssignment(t *testing.T) {
	for step := range 100 {
		after := time.Duration(step)*2*time.Millisecond + 500*time.Microsecond
		synctest.Test(t, func(t *testing.T) {
			l := newFakeLog(t, 1, Settings{})
			l.delay = 10 * time.Millisecond
			b := l.start(0)
			defer l.stop()
			l.topics.Store("t", int32(2))
			changed := make(chan struct{})
			time.AfterFunc(after, func() {
				defer close(changed)
				l.topics.Store("t", int32(3))
				b.TopicsChanged()
			})
			res := must[api.NativeJoinResult](t)(b.JoinAndSync(ctx, nativeRequest("")))
			<-changed
			time.Sleep(300 * time.Millisecond)
			if len(res.Assignment) != 3 {
				wantCode(t, b.Heartbeat(ctx, api.MemberRef{Group: "g", MemberID: res.MemberID, Generation: res.Generation}),
					api.CodeRebalanceInProgress)
				res = must[api.NativeJoinResult](t)(b.JoinAndSync(ctx, nativeRequest(res.MemberID)))
			}
			if len(res.Assignment) != 3 {
				t.Errorf("a partition that came after %v has no owner: %+v", after, res)
			}
		})
	}
}

// TestCoverage: a partition withheld in a cooperative rebalance is no reason for another one; one that nobody has is.
func TestCoverage(t *testing.T) {
	tps := func(ps ...int32) (list []api.TopicPartition) {
		for _, p := range ps {
			list = append(list, api.TopicPartition{Topic: "t", Partition: p})
		}
		return list
	}
	for _, tc := range []struct {
		name             string
		strategy         string
		owned, assigned  []api.TopicPartition
		partitions       int32
		changed, forNews bool
	}{
		{"covered", assign.Range, nil, tps(0, 1), 2, false, false},
		{"grown", assign.Range, nil, tps(0, 1), 3, true, true},
		{"shrunk, or not known yet", assign.Range, nil, tps(0, 1), 1, true, false},
		{"withheld", assign.CooperativeSticky, tps(0, 1), tps(0), 2, false, false},
		{"withheld and grown", assign.CooperativeSticky, tps(0, 1), tps(0), 3, true, true},
		{"owned before", assign.Sticky, tps(0, 1), tps(0), 2, true, true},
		{"not subscribed any more", assign.CooperativeSticky, append(tps(0), api.TopicPartition{Topic: "u", Partition: 1}),
			tps(0), 1, false, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			g := newGroup("g")
			g.protocol = tc.strategy
			sub := assign.EncodeSubscription(tc.strategy, assign.Member{Topics: []string{"t"}, Owned: tc.owned, Generation: 1})
			g.members["m"] = &member{id: "m", protocols: []api.GroupProtocol{{Name: tc.strategy, Metadata: sub}},
				assignment: assign.EncodeAssignment(tc.assigned)}
			count := func(string) (int32, bool) { return tc.partitions, true }
			if got := g.coverage().outdated(count, lookForAll); got != tc.changed {
				t.Errorf("changed: %v", got)
			}
			if got := g.coverage().outdated(count, lookForNew); got != tc.forNews {
				t.Errorf("new: %v", got)
			}
		})
	}
}

func TestCommitRemovesAnOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		tp := api.TopicPartition{Topic: "t"}
		for _, o := range []api.OffsetCommit{{TopicPartition: tp, Offset: 5}, {TopicPartition: tp, Offset: -1}} {
			if err := b.CommitOffsets(ctx, api.MemberRef{Group: "g", Generation: -1}, []api.OffsetCommit{o}); err != nil {
				t.Fatal(err)
			}
			got := must[[]api.OffsetCommit](t)(b.FetchOffsets(ctx, "g", []api.TopicPartition{tp}))
			if got[0].Offset != o.Offset {
				t.Errorf("offset %d after a commit of %d", got[0].Offset, o.Offset)
			}
		}
	})
}

func TestOffsetsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		if err := b.SetOffsets(ctx,
			"g", []api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: "t"}, Offset: 5}}); err != nil {
			t.Fatal(err)
		}
		before := l.count()
		time.Sleep(7*24*time.Hour - time.Minute)
		if got := must[[]api.OffsetCommit](t)(b.FetchOffsets(ctx, "g", nil)); len(got) != 1 || l.count() != before {
			t.Fatalf("%+v, %d proposals", got, l.count()-before)
		}
		time.Sleep(20 * time.Minute)
		if got := must[[]api.GroupSummary](t)(b.List(ctx)); len(got) != 0 {
			t.Fatalf("%+v", got)
		}
	})
}

func TestAdmin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		l.topics.Store("t", int32(1))
		b := l.start(0)
		defer l.stop()
		_, err := b.Describe(ctx, "g")
		wantCode(t, err, api.CodeUnknownGroup)
		wantCode(t, b.Delete(ctx, "g"), api.CodeUnknownGroup)
		tp := api.TopicPartition{Topic: "t"}
		got := must[[]api.OffsetCommit](t)(b.FetchOffsets(ctx, "g", []api.TopicPartition{tp}))
		if len(got) != 1 || got[0].Offset != -1 {
			t.Errorf("%+v", got)
		}
		res := must[api.NativeJoinResult](t)(b.JoinAndSync(ctx, nativeRequest("")))
		wantCode(t, b.Delete(ctx, "g"), api.CodeGroupNotEmpty)
		wantCode(t, b.SetOffsets(ctx, "g", []api.OffsetCommit{{TopicPartition: tp, Offset: 1}}), api.CodeGroupNotEmpty)
		ref := api.MemberRef{Group: "g", MemberID: res.MemberID, Generation: res.Generation}
		if err := b.LeaveGroup(ctx, ref); err != nil {
			t.Fatal(err)
		}
		if err := b.SetOffsets(ctx, "g", []api.OffsetCommit{{TopicPartition: tp, Offset: 1}}); err != nil {
			t.Fatal(err)
		}
		if err := b.Delete(ctx, "g"); err != nil {
			t.Fatal(err)
		}
	})
}

// TestCommitOutsideOfAGeneration: consumers that choose their partitions themselves may say who they are, until the
// group has members.
func TestCommitOutsideOfAGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		ref := api.MemberRef{Group: "g", InstanceID: "i", Generation: -1}
		offsets := []api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: "t"}, Offset: 5}}
		both := func() []error {
			ticket, done, err := b.TxnTicket(7)
			if err != nil {
				t.Fatal(err)
			}
			defer done()
			return []error{b.CommitOffsets(ctx, ref, offsets), b.CommitTxnOffsets(ctx, ticket, 1, ref, offsets)}
		}
		for range 2 { // the group is new, and then there is one without members
			if err := errors.Join(both()...); err != nil {
				t.Error(err)
			}
		}
		joinAll(t, b.JoinGroup, joinRequest(""))
		for _, err := range both() {
			wantCode(t, err, api.CodeUnknownMember)
		}
	})
}

func TestRefusedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		join := func(f func(*api.JoinRequest)) error {
			req := joinRequest("")
			f(&req)
			_, err := b.JoinGroup(ctx, req)
			return err
		}
		commit := func(o api.OffsetCommit) error {
			return b.CommitOffsets(ctx, api.MemberRef{Group: "g", Generation: -1}, []api.OffsetCommit{o})
		}
		native := func(f func(*api.NativeJoinRequest)) error {
			req := nativeRequest("")
			f(&req)
			_, err := b.JoinAndSync(ctx, req)
			return err
		}
		long := strings.Repeat("x", 2000)
		tp := api.TopicPartition{Topic: "t"}
		for name, tc := range map[string]struct {
			err  error
			code api.Code
		}{
			"no group":     {join(func(r *api.JoinRequest) { r.Group = "" }), api.CodeInvalidRequest},
			"group's name": {join(func(r *api.JoinRequest) { r.Group = long }), api.CodeInvalidRequest},
			"member's ID":  {join(func(r *api.JoinRequest) { r.MemberID = long }), api.CodeInvalidRequest},
			"instance ID":  {join(func(r *api.JoinRequest) { r.InstanceID = long }), api.CodeInvalidRequest},
			"short session": {join(func(r *api.JoinRequest) { r.SessionTimeout = time.Second }),
				api.CodeInvalidSessionTimeout},
			"long session": {join(func(r *api.JoinRequest) { r.SessionTimeout = time.Hour }),
				api.CodeInvalidSessionTimeout},
			"no protocol":       {join(func(r *api.JoinRequest) { r.Protocols = nil }), api.CodeInconsistentProtocol},
			"no protocol type":  {join(func(r *api.JoinRequest) { r.ProtocolType = "" }), api.CodeInconsistentProtocol},
			"nameless protocol": {join(func(r *api.JoinRequest) { r.Protocols[0].Name = "" }), api.CodeInvalidRequest},
			"large subscription": {join(func(r *api.JoinRequest) { r.Protocols[0].Metadata = make([]byte, 600<<10) }),
				api.CodeMessageTooLarge},
			"unknown member": {join(func(r *api.JoinRequest) { r.MemberID = "who" }), api.CodeUnknownMember},
			"unknown strategy": {native(func(r *api.NativeJoinRequest) { r.Strategies = []string{"by-colour"} }),
				api.CodeInconsistentProtocol},
			"nameless topic": {native(func(r *api.NativeJoinRequest) { r.Topics = []string{""} }), api.CodeInvalidRequest},
			"owned, no topic": {native(func(r *api.NativeJoinRequest) { r.Owned = []api.TopicPartition{{}} }),
				api.CodeInvalidRequest},
			"too many strategies": {native(func(r *api.NativeJoinRequest) { r.Strategies = make([]string, 100) }),
				api.CodeInvalidRequest},
			"commit, no topic": {commit(api.OffsetCommit{}), api.CodeInvalidRequest},
			"commit, partition": {commit(api.OffsetCommit{TopicPartition: api.TopicPartition{Topic: "t", Partition: -1}}),
				api.CodeInvalidRequest},
			"commit, metadata": {commit(api.OffsetCommit{TopicPartition: tp, Metadata: strings.Repeat("x", 5000)}),
				api.CodeOffsetMetadataTooLarge},
			"heartbeat, no group": {b.Heartbeat(ctx, api.MemberRef{Group: "none", MemberID: "m"}), api.CodeUnknownMember},
			"leave, no group":     {b.LeaveGroup(ctx, api.MemberRef{Group: "none", MemberID: "m"}), api.CodeUnknownMember},
		} {
			if tc.err == nil || api.CodeOf(tc.err) != tc.code {
				t.Errorf("%s: %v, want code %d", name, tc.err, tc.code)
			}
		}
		_, err := b.SyncGroup(ctx, api.SyncRequest{MemberRef: api.MemberRef{Group: "none", MemberID: "m"}})
		wantCode(t, err, api.CodeUnknownMember)
		if b.machine.Stats().Groups != 0 {
			t.Error("refused requests left a group behind")
		}
	})
}

// TestOnlyTextIsKept: what members say of themselves ends up in protobuf strings, which cannot carry anything else.
func TestOnlyTextIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		req := nativeRequest("")
		req.ClientID, req.ClientHost = strings.Repeat("\u00fc", 100)[1:], "host\xff"
		joined := must[api.NativeJoinResult](t)(b.JoinAndSync(ctx, req))
		m := must[api.GroupDescription](t)(b.Describe(ctx, "g")).Members[0]
		for _, s := range []string{joined.MemberID, m.MemberID, m.ClientID, m.ClientHost} {
			if !utf8.ValidString(s) || s == "" {
				t.Errorf("%q is not text", s)
			}
		}
		for _, ref := range []api.MemberRef{{Group: "g\xff"}, {Group: "g", MemberID: "\xff"},
			{Group: "g", InstanceID: "\xff"}} {
			req := nativeRequest("")
			req.MemberRef = ref
			_, err := b.JoinAndSync(ctx, req)
			wantCode(t, err, api.CodeInvalidRequest)
		}
		o := api.OffsetCommit{TopicPartition: api.TopicPartition{Topic: "t"}, Metadata: "\xff"}
		wantCode(t, b.CommitOffsets(ctx, api.MemberRef{Group: "other", Generation: -1}, []api.OffsetCommit{o}),
			api.CodeInvalidRequest)
	})
}

func TestSettings(t *testing.T) {
	if err := (Settings{}).Validate(); err != nil {
		t.Error(err)
	}
	for _, s := range []Settings{
		{SessionTimeoutMin: time.Hour}, {InitialRebalanceDelay: -1}, {MembersMax: -1}, {SessionTimeoutMax: 1000 * time.Hour},
		{CommandBytesMax: 100}, {QueueBytesMax: 100},
	} {
		if s.Validate() == nil {
			t.Errorf("%+v is accepted", s)
		}
	}
	if _, err := NewCoordinator(Config{}); err == nil {
		t.Error("a coordinator without a machine")
	}
}
