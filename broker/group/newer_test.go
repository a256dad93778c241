package group

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
)

// joining is a member's first heartbeat.
func joining(member string, topics ...string) api.ConsumerHeartbeat {
	return api.ConsumerHeartbeat{
		MemberRef: api.MemberRef{Group: "g", MemberID: member}, RebalanceTimeout: time.Minute, Topics: topics,
		Owned: []api.TopicPartition{},
	}
}

// beating is a heartbeat that tells only what the member has.
func beating(member string, epoch int32, owned ...api.TopicPartition) api.ConsumerHeartbeat {
	return api.ConsumerHeartbeat{
		MemberRef: api.MemberRef{Group: "g", MemberID: member, Generation: epoch}, RebalanceTimeout: -1,
		Owned: append([]api.TopicPartition{}, owned...),
	}
}

// TestHeartbeatsAreQuiet: the first answer has the assignment, and what changes nothing is not replicated.
func TestHeartbeatsAreQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		l.create("t", 0, 4)
		b := l.start(0)
		defer l.stop()
		place := must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, joining("a", "t")))
		if place.Epoch != 1 || len(place.Assignment) != 4 || place.Interval != 5*time.Second {
			t.Fatalf("%+v", place)
		}
		before := l.count()
		for range 20 {
			time.Sleep(5 * time.Second)
			if again := must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx,
				beating("a", 1, place.Assignment...))); again.Assignment != nil || again.Epoch != 1 {
				t.Fatalf("%+v", again)
			}
		}
		if l.count() != before {
			t.Errorf("%d heartbeats that change nothing were replicated", l.count()-before)
		}
		waiting := must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, joining("b", "t")))
		if waiting.Epoch != 2 || len(waiting.Assignment) != 0 || waiting.Interval >= 5*time.Second {
			t.Errorf("a member that waits: %+v", waiting)
		}
		time.Sleep(50 * time.Second) // b and a are silent
		if d := must[api.GroupDescription](t)(b.Describe(ctx, "g")); d.State != "Empty" || d.Type != "consumer" {
			t.Errorf("%+v", d)
		}
	})
}

// TestRegex: an expression is for whole names, follows the topics that there are, and shows nobody what he may not see.
func TestRegex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.brokers[0]
		b.cfg.Topics = func() (names []string) {
			l.topics.Range(func(name, _ any) bool { names = append(names, name.(string)); return true })
			slices.Sort(names)
			return names
		}
		b.cfg.MayDescribe = func(principal, _, topic string) bool {
			return principal != "User:ada" || topic != "orders-secret"
		}
		l.create("orders-eu", 0, 1)
		l.create("orders-secret", 0, 1)
		l.create("old-orders-eu", 0, 1)
		l.start(0)
		defer l.stop()
		for expr, code := range map[string]api.Code{"orders-(": api.CodeInvalidRegexp, ")(": api.CodeInvalidRegexp,
			"orders-.*": 0} {
			req := joining("a")
			req.Topics, req.Regex, req.Principal = []string{}, &expr, api.Principal{Type: "User", Name: "ada"}
			place, err := b.ConsumerHeartbeat(ctx, req)
			if code != 0 {
				wantCode(t, err, code)
			} else if err != nil || fmt.Sprint(place.Assignment) != "[{orders-eu 0}]" {
				t.Errorf("%+v, %v", place, err)
			}
		}
		l.create("orders-us", 0, 1)
		time.Sleep(time.Second)
		place := must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, beating("a", 1, api.TopicPartition{Topic: "orders-eu"})))
		if place.Epoch != 2 || fmt.Sprint(place.Assignment) != "[{orders-eu 0} {orders-us 0}]" {
			t.Errorf("after a new topic: %+v", place)
		}
	})
}

// TestTopicMadeAnew: the partitions of a topic that was deleted and made anew are others, also under the same name.
func TestTopicMadeAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		l.create("t", 0, 1)
		b := l.start(0)
		defer l.stop()
		must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, joining("a", "t")))
		l.remove("t")
		l.create("t", 0, 1)
		place := api.ConsumerPlace{Epoch: 1}
		eventually(t, "the member gets the new partition, at a later epoch", func() bool {
			place = must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, beating("a", place.Epoch))) // it has nothing
			return place.Epoch >= 2 && len(place.Assignment) == 1
		})
	})
}

// TestFailoverForcesNoRebalance: the next coordinator knows all members, with their epochs and partitions.
func TestFailoverForcesNoRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 2, Settings{})
		l.create("t", 0, 4)
		b := l.start(0)
		defer l.stop()
		place := must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, joining("a", "t")))
		next := l.start(1)
		b.LeaderStop()
		time.Sleep(2 * time.Minute / 4)
		again := must[api.ConsumerPlace](t)(next.ConsumerHeartbeat(ctx, beating("a", place.Epoch, place.Assignment...)))
		if again.Epoch != place.Epoch || again.Assignment != nil {
			t.Errorf("%+v became %+v", place, again)
		}
		_, err := b.ConsumerHeartbeat(ctx, beating("a", place.Epoch, place.Assignment...))
		wantCode(t, err, api.CodeNotCoordinator)
	})
}

func TestCoordinatorLearnsTheSessionTimeoutLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 2, Settings{})
		var current atomic.Bool
		l.brokers[1].cfg.GroupSettings = func(string) GroupSettings {
			if current.Load() {
				return GroupSettings{Session: 10 * time.Minute, Heartbeat: time.Minute}
			}
			return DefaultGroupSettings
		}
		l.create("t", 0, 4)
		b := l.start(0)
		defer l.stop()
		must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, joining("a", "t")))
		next := l.start(1)
		b.LeaderStop()
		current.Store(true)
		began := time.Now()
		for len(must[api.GroupDescription](t)(next.Describe(ctx, "g")).Members) > 0 && time.Since(began) < time.Hour {
			<-time.After(time.Second)
		}
		if lasted := time.Since(began); lasted.Truncate(5*time.Second) != 10*time.Minute {
			t.Errorf("the session lasted %s", lasted)
		}
	})
}

// TestMigrationWhileJoining: a classic member that waits for the end of a join phase gets its assignment also if the
// group changes to the newer protocol meanwhile.
func TestMigrationWhileJoining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{InitialRebalanceDelay: 10 * time.Second})
		l.create("t", 0, 4)
		b := l.start(0)
		defer l.stop()
		done := make(chan api.NativeJoinResult, 1)
		go func() {
			req := nativeRequest("")
			req.Strategies = []string{assign.CooperativeSticky}
			res, err := b.JoinAndSync(ctx, req)
			if err != nil {
				t.Error(err)
			}
			done <- res
		}()
		time.Sleep(time.Second)
		place := must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, joining("new", "t")))
		old := <-done
		place = must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, beating("new", place.Epoch, place.Assignment...)))
		if len(old.Assignment)+len(place.Assignment) == 0 || old.Generation == 0 {
			t.Errorf("%+v and %+v", old, place)
		}
		if d := must[api.GroupDescription](t)(b.Describe(ctx, "g")); d.Type != "consumer" || len(d.Members) != 2 {
			t.Errorf("%+v", d)
		}
	})
}

// TestWrongHeartbeats are refused before anything is replicated.
func TestWrongHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		b := l.start(0)
		defer l.stop()
		with := func(change func(*api.ConsumerHeartbeat)) api.ConsumerHeartbeat {
			req := joining("a", "t")
			change(&req)
			return req
		}
		other := "by-colour"
		for name, tc := range map[string]struct {
			req  api.ConsumerHeartbeat
			code api.Code
		}{
			"joins with partitions": {with(func(r *api.ConsumerHeartbeat) { r.Owned = []api.TopicPartition{{Topic: "t"}} }),
				api.CodeInvalidRequest},
			"takes itself for a member": {with(func(r *api.ConsumerHeartbeat) { r.RebalanceTimeout, r.Owned = -1, nil }),
				api.CodeUnknownMember},
			"joins without topics": {with(func(r *api.ConsumerHeartbeat) { r.Topics = nil }), api.CodeInvalidRequest},
			"no timeout":           {with(func(r *api.ConsumerHeartbeat) { r.RebalanceTimeout = -1 }), api.CodeInvalidRequest},
			"no such epoch":        {with(func(r *api.ConsumerHeartbeat) { r.Generation = -3 }), api.CodeInvalidRequest},
			"away, but not static": {with(func(r *api.ConsumerHeartbeat) { r.Generation = away }), api.CodeInvalidRequest},
			"unknown assignor":     {with(func(r *api.ConsumerHeartbeat) { r.Assignor = &other }), api.CodeUnsupportedAssignor},
			"no member":            {beating("a", 3), api.CodeUnknownMember},
			"a topic without name": {joining("a", ""), api.CodeInvalidRequest},
		} {
			_, err := b.ConsumerHeartbeat(ctx, tc.req)
			if api.CodeOf(err) != tc.code || err == nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		if l.count() != 0 {
			t.Errorf("%d proposals", l.count())
		}
	})
}

// behindTarget returns the place of member a, which has not heard yet that the target gives it the new topic "late".
func behindTarget(t *testing.T, l *fakeLog, c *Coordinator, topics ...string) api.ConsumerPlace {
	t.Helper()
	place := must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, joining("a", append(topics, "late")...)))
	l.create("late", 0, 1)
	must[api.ConsumerPlace](t)(c.ConsumerHeartbeat(ctx, joining("b", "other")))
	return place
}

// TestUntoldPartitionsAreNotRevoked: a member cannot give up a partition that it has never heard of.
func TestUntoldPartitionsAreNotRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		l.create("u", 0, 1)
		b := l.start(0)
		defer l.stop()
		req := beating("a", behindTarget(t, l, b.Coordinator).Epoch)
		req.Topics, req.Owned = []string{"u"}, nil
		if place := must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, req)); fmt.Sprint(place.Assignment) != "[{u 0}]" {
			t.Errorf("%+v", place)
		}
	})
}

// TestLostAnswerToNewSubscription: a member may repeat a heartbeat that took it two steps, also at the next
// coordinator. It is fenced if it claims a partition that it did not have at its epoch.
func TestLostAnswerToNewSubscription(t *testing.T) {
	for name, topics := range map[string][]string{"two epochs": {"t", "u"}, "an epoch and a revocation": {"u"}} {
		synctest.Test(t, func(t *testing.T) {
			l := newFakeLog(t, 2, Settings{})
			l.create("t", 0, 1)
			l.create("u", 0, 1)
			b := l.start(0)
			defer l.stop()
			place := behindTarget(t, l, b.Coordinator, "t")
			req := beating("a", place.Epoch, place.Assignment...)
			req.Topics = topics
			lost := must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, req))
			next := l.start(1)
			b.LeaderStop()
			again, err := next.ConsumerHeartbeat(ctx, req)
			if err != nil || again.Epoch != lost.Epoch || !slices.Equal(again.Assignment, lost.Assignment) {
				t.Errorf("%s: %+v became %+v, %v", name, lost, again, err)
			}
			req.Owned = append(req.Owned, api.TopicPartition{Topic: "u"})
			_, err = next.ConsumerHeartbeat(ctx, req)
			wantCode(t, err, api.CodeFencedMemberEpoch)
		})
	}
}

// TestEachRevocationHasItsDeadline: the rebalance timeout begins anew when a member has given up what it was told to,
// and has to give up more.
func TestEachRevocationHasItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{})
		l.create("t", 0, 6)
		b := l.start(0)
		defer l.stop()
		beat := func(req api.ConsumerHeartbeat) []api.TopicPartition {
			t.Helper()
			return must[api.ConsumerPlace](t)(b.ConsumerHeartbeat(ctx, req)).Assignment
		}
		six := beat(joining("a", "t"))
		beat(joining("b", "t"))
		three := beat(beating("a", 1, six...))
		beat(joining("c", "t"))
		time.Sleep(40 * time.Second) // on the virtual clock; a has a minute
		if two := beat(beating("a", 1, three...)); len(two) != 2 {
			t.Fatalf("a keeps %v of %v", two, three)
		}
		time.Sleep(40 * time.Second)
		beat(beating("a", 1, three...))
		time.Sleep(21 * time.Second)
		_, err := b.ConsumerHeartbeat(ctx, beating("a", 1, three...))
		wantCode(t, err, api.CodeUnknownMember)
	})
}
