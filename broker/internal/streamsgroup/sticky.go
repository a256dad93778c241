package streamsgroup

import (
	"cmp"
	"slices"
)

// Sticky is Kafka's name for the assignor.
const Sticky = "sticky"

// offsetsMax bounds the task offsets that one assignment considers. Each member has an equal share. Offsets only say
// where a task recovers soonest, so the others can be ignored.
const offsetsMax = 400_000

// Candidate is a member as the assignor sees it.
type Candidate struct {
	Process  string
	Previous Assignment
	Offsets  []TaskOffset
}

// Assign returns the sorted tasks of each candidate. A plan with a problem gives nobody a task.
//
//  1. Each task is active on one member, and the members' numbers of active tasks differ by at most one.
//  2. Each task with state has so many standbys, or one in each other process if there are fewer processes.
//  3. No process has a task twice, because its members share a state directory.
//  4. Within the balance, a task goes to the member that was running it, then to one that had it as a standby, then to
//     the one with the most recent local state, and only then to the member with the fewest tasks.
func (p *Plan) Assign(candidates []Candidate, standbys int) []Assignment {
	out := make([]Assignment, len(candidates))
	if p.Problem != nil || len(candidates) == 0 {
		return out
	}
	a := newAssignor(p, candidates, out)
	a.setQuota(len(a.tasks))
	a.assignActive()
	a.assignStandbys(min(standbys, a.processes-1))
	for _, assignment := range out {
		slices.SortFunc(assignment.Active, Task.Compare)
		slices.SortFunc(assignment.Standby, Task.Compare)
	}
	return out
}

type assignor struct {
	tasks     []*placement // by subtopology and partition
	workers   []*worker    // adjacent ones are of different processes, as far as possible
	processes int
	// Each worker may have quota tasks, and spare workers may have one more.
	quota, spare int
}

type worker struct {
	process int
	thread  int // how many members of its process come before it
	rank    int // its index in assignor.workers, which decides between equal loads
	out     *Assignment
}

func (w *worker) load() int { return len(w.out.Active) + len(w.out.Standby) }

// placement is a task with the workers that have its state, and the processes that it has been assigned to.
type placement struct {
	Task
	stateful  bool
	claims    []claim // the best first
	processes []int
}

// claim says how much of a task's state a worker has.
type claim struct {
	worker *worker
	role   role
	offset int64
}

type role int8

const (
	wasActive role = iota
	wasStandby
	hasLocalState
)

func newAssignor(p *Plan, candidates []Candidate, out []Assignment) *assignor {
	a, byTask := &assignor{}, map[Task]*placement{}
	for _, s := range p.topology.Subtopologies {
		for n := range p.Tasks(s.ID) {
			t := &placement{Task: Task{s.ID, n}, stateful: len(s.Changelogs) > 0}
			a.tasks, byTask[t.Task] = append(a.tasks, t), t
		}
	}
	last := map[string]*worker{}
	for i, c := range candidates {
		w := &worker{process: len(last), out: &out[i]}
		if before := last[c.Process]; before != nil {
			w.process, w.thread = before.process, before.thread+1
		}
		a.workers, last[c.Process] = append(a.workers, w), w
		c.Offsets = c.Offsets[:min(len(c.Offsets), offsetsMax/len(candidates))]
		w.claim(c, byTask)
	}
	a.processes = len(last)
	slices.SortStableFunc(a.workers, func(v, w *worker) int { return cmp.Compare(v.thread, w.thread) })
	for i, w := range a.workers {
		w.rank = i
	}
	for _, t := range a.tasks {
		slices.SortStableFunc(t.claims, func(c, d claim) int {
			return cmp.Or(cmp.Compare(c.role, d.role), cmp.Compare(d.offset, c.offset))
		})
	}
	return a
}

func (w *worker) claim(c Candidate, byTask map[Task]*placement) {
	add := func(task Task, r role, offset int64) {
		if t := byTask[task]; t != nil {
			t.claims = append(t.claims, claim{w, r, offset})
		}
	}
	offsets := make(map[Task]int64, len(c.Offsets))
	for _, o := range c.Offsets {
		offsets[o.Task] = o.Offset
		add(o.Task, hasLocalState, o.Offset)
	}
	for _, task := range c.Previous.Active {
		add(task, wasActive, 0)
	}
	for _, task := range c.Previous.Standby {
		add(task, wasStandby, offsets[task])
	}
}

// setQuota divides a total number of tasks, including those that the workers have already.
func (a *assignor) setQuota(total int) {
	a.quota, a.spare = total/len(a.workers), total%len(a.workers)
	for _, w := range a.workers {
		if w.load() > a.quota {
			a.spare--
		}
	}
}

func (a *assignor) hasRoom(w *worker) bool {
	return w.load() < a.quota || w.load() == a.quota && a.spare > 0
}

func (a *assignor) give(t *placement, w *worker) {
	if w.load() == a.quota {
		a.spare--
	}
	if len(t.processes) == 0 {
		w.out.Active = append(w.out.Active, t.Task)
	} else {
		w.out.Standby = append(w.out.Standby, t.Task)
	}
	t.processes = append(t.processes, w.process)
}

// keep gives a task to workers that have its state in a role up to worst, until the task has so many copies.
func (a *assignor) keep(t *placement, worst role, copies int) {
	for _, c := range t.claims {
		if len(t.processes) >= copies || c.role > worst {
			return
		}
		if a.hasRoom(c.worker) && !slices.Contains(t.processes, c.worker.process) {
			a.give(t, c.worker)
		}
	}
}

// fill gives each task to the workers with the fewest tasks, until it has so many copies. There must be as many
// processes.
func (a *assignor) fill(tasks []*placement, copies int) {
	idle := newIdlest(a.workers, a.processes)
	var taken []int
	for _, t := range tasks {
		taken = taken[:0]
		for len(t.processes) < copies {
			w := idle.takeProcess()
			taken = append(taken, w.process)
			if !slices.Contains(t.processes, w.process) {
				a.give(t, w)
			}
		}
		for _, process := range taken {
			idle.putBack(process)
		}
	}
}

func (a *assignor) assignActive() {
	// In this order, a member that has too many tasks gives up some of each subtopology.
	byPartition := slices.Clone(a.tasks)
	slices.SortStableFunc(byPartition, func(t, u *placement) int { return cmp.Compare(t.Partition, u.Partition) })
	for _, worst := range []role{wasActive, wasStandby, hasLocalState} {
		for _, t := range byPartition {
			a.keep(t, worst, 1)
		}
	}
	a.fill(a.tasks, 1)
}

func (a *assignor) assignStandbys(standbys int) {
	stateful := slices.DeleteFunc(slices.Clone(a.tasks), func(t *placement) bool { return !t.stateful })
	a.setQuota(len(a.tasks) + standbys*len(stateful))
	for _, worst := range []role{wasStandby, hasLocalState} {
		for _, t := range stateful {
			a.keep(t, worst, 1+standbys)
		}
	}
	a.fill(stateful, 1+standbys)
}
