package streamsgroup

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func planOf(t *Topology, existing map[string]int32) *Plan {
	var counts []int32
	for _, name := range t.Topics() {
		counts = append(counts, existing[name])
	}
	return NewPlan(t, counts)
}

// joinTopology repartitions "orders", and joins the result with "users".
func joinTopology(fixed int32) *Topology {
	return &Topology{Subtopologies: []Subtopology{
		{ID: "0", Sources: []string{"orders"}, RepartitionSinks: []string{"by-user"}},
		{ID: "1", Sources: []string{"users"}, RepartitionSources: []InternalTopic{{Name: "by-user", Partitions: fixed}},
			Changelogs: []InternalTopic{{Name: "log"}}, Copartitions: []Copartition{{[]int16{0}, []int16{0}}}},
	}}
}

func TestPlan(t *testing.T) {
	for _, c := range []struct {
		fixed    int32
		existing map[string]int32
		want     string
	}{
		{0, map[string]int32{"orders": 2}, "1 []"},
		{0, map[string]int32{"orders": 2, "users": 3}, "3 [{by-user 3 0 []} {log 3 0 []}]"},
		{3, map[string]int32{"orders": 2, "users": 3, "by-user": 3}, "3 [{log 3 0 []}]"},
		{0, map[string]int32{"orders": 2, "users": 3, "by-user": 3, "log": 3}, "ready []"},
		{0, map[string]int32{"orders": 2, "users": 3, "log": 2}, "2 []"},
		{2, map[string]int32{"orders": 2, "users": 3}, "2 []"},
		{0, map[string]int32{"orders": TasksMax - 2, "users": 3}, "2 []"},
	} {
		p, status := planOf(joinTopology(c.fixed), c.existing), "ready"
		if p.Problem != nil {
			status = fmt.Sprint(p.Problem.Code)
		}
		if got := fmt.Sprint(status, " ", p.Missing); got != c.want {
			t.Errorf("%+v: %s (%v)", c, got, p.Problem)
		}
	}
}

func TestPartitionsLeavesOutThoseThatDoNotExist(t *testing.T) {
	p := planOf(&Topology{Subtopologies: []Subtopology{{ID: "0", Sources: []string{"a", "b"}}}},
		map[string]int32{"a": 4, "b": 2})
	if got := fmt.Sprint(p.Partitions([]Task{{"0", 1}, {"0", 3}, {"gone", 0}})); got != "[{a [1 3]} {b [1]}]" {
		t.Error(got)
	}
}

// chain has n repartition topics in a row. Its subtopologies are numbered along the chain, or against it.
func chain(n int, backwards bool) *Topology {
	t := &Topology{}
	for i := range n + 1 {
		s := Subtopology{ID: fmt.Sprint(i), Sources: []string{"in"}, RepartitionSinks: []string{fmt.Sprint("r", i)}}
		if i > 0 {
			s.Sources, s.RepartitionSources = nil, []InternalTopic{{Name: fmt.Sprint("r", i-1)}}
		}
		if backwards {
			s.ID = fmt.Sprint(n - i)
		}
		t.Subtopologies = append(t.Subtopologies, s)
	}
	return t
}

func TestValidate(t *testing.T) {
	for _, valid := range []*Topology{{}, joinTopology(0), chain(500, false), chain(roundsMax, true)} {
		if err := valid.Sorted().Validate(); err != nil {
			t.Error(err)
		}
	}
	for name, spoil := range map[string]func(t *Topology){
		"same ID":         func(t *Topology) { t.Subtopologies[1].ID = "0" },
		"long ID":         func(t *Topology) { t.Subtopologies[1].ID = strings.Repeat("1", IDBytesMax+1) },
		"no input":        func(t *Topology) { t.Subtopologies[0].Sources = nil },
		"never written":   func(t *Topology) { t.Subtopologies[0].RepartitionSinks = nil },
		"changelog count": func(t *Topology) { t.Subtopologies[1].Changelogs[0].Partitions = 1 },
		"negative count":  func(t *Topology) { t.Subtopologies[1].RepartitionSources[0].Partitions = -1 },
		"index":           func(t *Topology) { t.Subtopologies[1].Copartitions[0].Sources[0] = 1 },
		"too deep":        func(t *Topology) { *t = *chain(roundsMax+1, true) },
		"too large":       func(t *Topology) { *t = *chain(3000, false) },
	} {
		topology := joinTopology(0)
		spoil(topology)
		if err := topology.Sorted().Validate(); err == nil || api.CodeOf(err) != api.CodeInvalidTopic {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func readyPlan(stateless, stateful int32) *Plan {
	return planOf(joinTopology(0),
		map[string]int32{"orders": stateless, "users": stateful, "by-user": stateful, "log": stateful})
}

// TestAssignKeepsItsRules follows groups through random joins and leaves.
func TestAssignKeepsItsRules(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		p, standbys := readyPlan(1+rng.Int32N(9), 1+rng.Int32N(9)), rng.IntN(3)
		var members []Candidate
		for range 12 {
			if len(members) > 1 && rng.IntN(3) == 0 {
				members = slices.Delete(members, 0, 1)
			} else {
				members = append(members, Candidate{Process: fmt.Sprint(rng.IntN(4))})
			}
			out := p.Assign(members, standbys)
			if err := checkAssignment(p, members, standbys, out); err != nil {
				t.Fatalf("seed %d: %v: %v", seed, err, out)
			}
			for i := range members {
				members[i].Previous = out[i]
			}
			for i, again := range p.Assign(members, standbys) {
				if !slices.Equal(again.Active, out[i].Active) {
					t.Fatalf("seed %d: active tasks move without a change: %v, then %v", seed, out[i], again)
				}
			}
		}
	}
}

func checkAssignment(p *Plan, members []Candidate, standbys int, out []Assignment) error {
	active, standby, processes := map[Task]int{}, map[Task]int{}, map[string]map[Task]bool{}
	var loads []int
	for i, a := range out {
		name := members[i].Process
		if processes[name] == nil {
			processes[name] = map[Task]bool{}
		}
		for _, task := range slices.Concat(a.Active, a.Standby) {
			if processes[name][task] {
				return fmt.Errorf("process %s has %v twice", name, task)
			}
			processes[name][task] = true
		}
		for _, task := range a.Active {
			active[task]++
		}
		for _, task := range a.Standby {
			standby[task]++
		}
		loads = append(loads, len(a.Active))
	}
	if slices.Max(loads)-slices.Min(loads) > 1 {
		return fmt.Errorf("the members have %v active tasks", loads)
	}
	for id, want := range map[string]int{"0": 0, "1": min(standbys, len(processes)-1)} {
		for n := range p.Tasks(id) {
			if task := (Task{id, n}); active[task] != 1 || standby[task] != want {
				return fmt.Errorf("%v has %d owners and %d standbys", task, active[task], standby[task])
			}
		}
	}
	return nil
}

func TestTasksGoWhereTheirStateIs(t *testing.T) {
	got := readyPlan(1, 3).Assign([]Candidate{
		{Process: "new"},
		{Process: "behind", Offsets: []TaskOffset{{Task{"1", 0}, 5}, {Task{"1", 1}, 5}}},
		{Process: "recent", Offsets: []TaskOffset{{Task{"1", 0}, 9}, {Task{"1", 2}, 9}}},
		{Process: "standby", Previous: Assignment{Standby: []Task{{"1", 2}}}},
	}, 0)
	if want := "[{[{0 0}] []} {[{1 1}] []} {[{1 0}] []} {[{1 2}] []}]"; fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
}

func TestPartitionsOfALaterLargerTopic(t *testing.T) {
	p := planOf(&Topology{Subtopologies: []Subtopology{{ID: "0", Sources: []string{"a", "b"}}}},
		map[string]int32{"a": 1, "b": 4})
	if got := fmt.Sprint(p.Partitions([]Task{{"0", 3}})); got != "[{b [3]}]" {
		t.Error(got)
	}
}

// The group has the most members, tasks and standbys. Nearly all members are in one process, which can have only one
// copy of each task, so its members have the fewest tasks and are passed over for each standby.
func TestLargestAssignment(t *testing.T) {
	const standbys = 5
	p, members := readyPlan(1, TasksMax-1), make([]Candidate, 2000)
	for i := range members {
		members[i].Process = fmt.Sprint(min(i, standbys+1))
	}
	if err := checkAssignment(p, members, standbys, p.Assign(members, standbys)); err != nil {
		t.Error(err)
	}
}

func TestAssignorConsidersAShareOfEachMembersOffsets(t *testing.T) {
	members := make([]Candidate, 2000)
	share := offsetsMax / len(members)
	for n := range int32(share + 1) {
		members[0].Offsets = append(members[0].Offsets, TaskOffset{Task{"1", n}, 1})
	}
	claims := 0
	for _, task := range newAssignor(readyPlan(1, 1000), members, make([]Assignment, len(members))).tasks {
		claims += len(task.claims)
	}
	if claims != share {
		t.Errorf("%d offsets were considered, want %d", claims, share)
	}
}
