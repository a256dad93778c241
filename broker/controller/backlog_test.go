package controller

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/scripts/seed"
)

// arrive reports that a partition has its desired voters and its preferred leader.
func (w *world) arrive(p *metadata.Partition) {
	w.do(&metadata.Report{Partitions: []metadata.PartitionReport{{TP: p.TP(), Group: p.Group,
		Leader: p.Replicas[0].Broker, Epoch: p.LeaderEpoch + 1, Voters: p.Replicas, Revision: p.Revision}}})
}

// disturb makes one random change, which the metadata may refuse.
func (w *world) disturb(r *rand.Rand) {
	brokers, parts := w.s.SortedBrokers(), sortedPartitions(w.s)
	id, p := brokers[r.IntN(len(brokers))].ID, parts[r.IntN(len(parts))]
	switch r.IntN(16) {
	case 0:
		w.broker(api.BrokerID(r.IntN(12)), fmt.Sprint("r", r.IntN(3)))
	case 1:
		w.alive[id] = false
	case 2:
		w.kill(id)
	case 3, 4, 5, 6:
		w.revive(id, r.IntN(6) == 0)
	case 7:
		w.do(&metadata.SetDraining{ID: id, Draining: r.IntN(2) == 0, Rebalance: true})
	case 8:
		w.full[id] = r.IntN(2) == 0
	case 9:
		w.now = w.now.Add(6 * time.Minute)
	case 10:
		_ = w.create(fmt.Sprint("t", r.IntN(8)), int32(1+r.IntN(10)), int16(1+r.IntN(3)))
	case 11:
		if w.s.TopicCount() > 1 {
			w.do(&metadata.DeleteTopic{Name: p.Topic})
		}
	case 12:
		w.do(&metadata.QuarantineReplica{TP: p.TP(), Group: p.Group, ServerID: p.Replicas[0].ServerID, Reason: "test"})
	case 13:
		target := []api.BrokerID{id, brokers[0].ID}[:r.IntN(3)]
		_, _ = w.try(&metadata.Reassign{Changes: []metadata.TargetChange{{Group: p.Group, TP: p.TP(), Target: target}}})
	case 14:
		w.do(&metadata.SetRebalance{On: true, Everything: r.IntN(2) == 0})
	case 15:
		_, _ = w.try(&metadata.RemoveBroker{ID: id})
	}
}

func TestIncrementalPlansEqualFullPlans(t *testing.T) {
	r, changes := seed.Rand(t), 0
	for range 20 {
		w, b := randomWorld(t, r, r.IntN(4)), &backlog{}
		w.limits.MaxMoving, w.limits.MaxBuilding = 1+r.IntN(8), r.IntN(3)
		for range 100 {
			for range r.IntN(3) {
				w.disturb(r)
			}
			got, want := b.plan(w.view(), w.limits), MakePlan(w.view(), w.limits)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("incremental: %+v\nfull: %+v", got, want)
			}
			for _, problem := range got.Blocked {
				if b.firstReport(problem); b.firstReport(problem) {
					t.Fatalf("reported twice: %v", problem)
				}
			}
			if changes += len(got.Changes); r.IntN(5) > 0 { // else the proposal is lost
				w.apply(got)
			}
			w.each(func(p *metadata.Partition) {
				if p.Moving() && r.IntN(2) == 0 || r.IntN(50) == 0 {
					w.arrive(p)
				}
			})
		}
	}
	if changes < 100 {
		t.Errorf("only %d changes were compared", changes)
	}
}

// largeWorld has three racks, topics of 100 partitions, and the controller's default limits.
func largeWorld(t testing.TB, brokers, partitions int) (*world, *backlog) {
	w, b := newWorld(t), &backlog{}
	w.limits.MaxMoving, w.limits.MaxBuilding = max(minMoving, brokers), 2
	for id := range brokers {
		w.broker(api.BrokerID(id), fmt.Sprint("r", id%3))
	}
	for i := range partitions / 100 {
		if err := w.create(fmt.Sprint("t", i), 100, 3); err != nil {
			t.Fatal(err)
		}
	}
	w.settle()
	w.converge(b)
	return w, b
}

// converge carries out incremental plans until a whole turn of the backlog yields none. It returns the number of moves
// and the time spent planning.
func (w *world) converge(b *backlog) (moves int, planning time.Duration) {
	for idle := 0; idle <= len(b.tasks)/roundSize; idle++ {
		began := time.Now()
		plan := b.plan(w.view(), w.limits)
		planning += time.Since(began)
		w.apply(plan)
		before := moves
		for _, c := range plan.Changes {
			if w.s.Find(c.TP).Moving() {
				moves++
			}
			w.arrive(w.s.Find(c.TP))
			idle = -1
		}
		if moves-before > w.limits.MaxMoving {
			w.t.Fatalf("%d moves at once", moves-before)
		}
	}
	return moves, planning
}

var operations = []struct {
	name string
	do   func(*world)
}{
	{"join", func(w *world) { w.broker(1000, "r1") }},
	{"drain", func(w *world) { w.do(&metadata.SetDraining{ID: 0, Draining: true}) }},
	{"replace", func(w *world) { w.kill(1); w.now = w.now.Add(time.Hour) }},
	{"wipe", func(w *world) { w.revive(2, true) }},
}

// With long queues and a reused schedule, the order of moves differs from that of full plans. The outcome does not.
func TestLargeBacklog(t *testing.T) {
	w, b := largeWorld(t, 16, 2000)
	for _, op := range operations {
		op.do(w)
		want := len(MakePlan(w.view(), Limits{MaxMoving: 2000, ReplaceAfter: time.Minute}).Changes)
		if moves, _ := w.converge(b); moves != want || want <= roundSize {
			t.Errorf("%s: %d moves, want %d", op.name, moves, want)
		}
		if rest := MakePlan(w.view(), w.limits); len(rest.Changes) > 0 || w.s.Rebalance || len(b.tasks) > 0 {
			t.Errorf("%s is not finished: %+v", op.name, rest)
		}
		w.check()
		w.checkRacks()
	}
}

func TestCostIsIndependentOfPartitions(t *testing.T) {
	allocations := func(partitions int) float64 {
		w, b := largeWorld(t, 6, partitions)
		return testing.AllocsPerRun(5, func() {
			b.plan(w.view(), w.limits)
			_, _ = Place(w.view(), nil, 1, 3)
		})
	}
	if small, large := allocations(100), allocations(2000); large > 1.2*small {
		t.Errorf("%v allocations with 100 partitions, %v with 2,000", small, large)
	}
}

// BenchmarkScale measures the planner on 100 brokers.
func BenchmarkScale(b *testing.B) {
	for _, partitions := range []int{1000, 10_000, 100_000} {
		w, idle := largeWorld(b, 100, partitions)
		b.Run(fmt.Sprint(partitions, "/idle"), func(b *testing.B) {
			for b.Loop() {
				idle.plan(w.view(), w.limits)
			}
		})
		b.Run(fmt.Sprint(partitions, "/place"), func(b *testing.B) {
			for b.Loop() {
				_, _ = Place(w.view(), nil, 12, 3)
			}
		})
		start := w.s
		for _, op := range operations {
			b.Run(fmt.Sprint(partitions, "/", op.name), func(b *testing.B) {
				for b.Loop() {
					w.s, w.alive[1] = start, true
					work := &backlog{}
					work.plan(w.view(), w.limits)
					op.do(w)
					moves, planning := w.converge(work)
					b.ReportMetric(float64(moves), "moves")
					b.ReportMetric(float64(planning.Microseconds())/float64(moves), "µs-planning/move")
				}
			})
		}
	}
}
