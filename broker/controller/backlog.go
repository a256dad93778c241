package controller

import (
	"cmp"
	"container/list"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// The queues of a backlog, after one for each urgency of a repair.
const (
	reassignQueue = int(urgencies) + iota
	noQuorumQueue
	movingQueue
	queueCount
)

// roundSize is how many partitions of each queue one plan considers, beyond those that may move at once.
const roundSize = 256

// backlog keeps the partitions that need the planner, so that the cost of a plan follows the changes since the last
// one. Its plans equal those of MakePlan while no queue exceeds roundSize. Partitions in longer queues take turns. The
// zero value is empty.
type backlog struct {
	state      *metadata.State // of the last plan
	conditions map[api.BrokerID]condition
	queues     [queueCount]list.List // of *task
	tasks      map[transport.GroupID]*list.Element
	schedule   schedule
}

type task struct {
	part     *metadata.Partition
	queue    int
	reported []string // problems that have been logged
}

// condition is everything about a broker that decides the queues of its partitions, or the outcome of a rebalance.
type condition struct {
	incarnation, rack           string
	alive, away, gone, draining bool
}

// plan is MakePlan for successive views of a cluster.
func (b *backlog) plan(v View, lim Limits) Plan {
	p := newPlanner(v, lim)
	b.update(p)
	return p.run(b.take(roundSize+lim.MaxMoving), &b.schedule)
}

// idle reports whether no partition moves, or needs a repair or a reassignment.
func (b *backlog) idle(v View, lim Limits) bool {
	b.update(newPlanner(v, lim))
	return len(b.tasks) == 0
}

// update classifies the partitions that have changed, and those whose brokers have.
func (b *backlog) update(p *planner) {
	if b.tasks == nil {
		b.tasks = map[transport.GroupID]*list.Element{}
	}
	for before, after := range p.State.ChangedPartitions(b.state) {
		switch {
		case after == nil:
			b.remove(before.Group)
		case before != nil && samePlacement(before, after):
			continue
		default:
			b.classify(p, after)
		}
		b.schedule.age++
	}
	conditions := make(map[api.BrokerID]condition, len(p.State.Brokers))
	for id, r := range p.State.Brokers {
		conditions[id] = condition{r.Incarnation, r.Rack, p.Alive[id], r.AwaySinceMs != 0, p.gone(r), r.Draining}
	}
	if b.state != nil && !maps.Equal(conditions, b.conditions) {
		b.schedule = schedule{}
		all := maps.Clone(conditions)
		maps.Copy(all, b.conditions)
		for _, id := range slices.Sorted(maps.Keys(all)) {
			if conditions[id] != b.conditions[id] {
				for part := range p.State.PartitionsOn(id) {
					b.classify(p, part)
				}
			}
		}
	}
	b.state, b.conditions = p.State, conditions
}

// samePlacement reports whether two versions of a partition are the same to the planner, as after a change of leader.
func samePlacement(a, b *metadata.Partition) bool {
	return a.Revision == b.Revision && a.Topic == b.Topic && a.ByHand == b.ByHand && a.Reassignment == b.Reassignment &&
		slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.Voters, b.Voters) && slices.Equal(a.Former, b.Former) &&
		slices.Equal(a.Quarantined, b.Quarantined)
}

func (b *backlog) classify(p *planner, part *metadata.Partition) {
	reported := b.remove(part.Group)
	if queue, needed := p.queueOf(part); needed {
		b.tasks[part.Group] = b.queues[queue].PushFront(&task{part, queue, reported})
	}
}

func (b *backlog) remove(group transport.GroupID) (reported []string) {
	e := b.tasks[group]
	if e == nil {
		return nil
	}
	t := e.Value.(*task)
	b.queues[t.queue].Remove(e)
	delete(b.tasks, group)
	return t.reported
}

// queueOf depends only on the partition and on the conditions of its brokers.
func (p *planner) queueOf(part *metadata.Partition) (queue int, needed bool) {
	queue, needed = reassignQueue, part.Reassignment != nil
	for _, r := range part.Replicas {
		if u, _, bad := p.fault(part, r); bad {
			queue, needed = min(queue, int(u)), true
		}
	}
	if part.Moving() {
		queue, needed = movingQueue, true
	}
	if needed && !p.hasQuorum(part) {
		queue = noQuorumQueue
	}
	return queue, needed
}

// take returns all moving partitions and the next n of each other queue, sorted.
func (b *backlog) take(n int) (parts []*metadata.Partition) {
	for i := range b.queues {
		q := &b.queues[i]
		for taken := 0; taken < q.Len() && (taken < n || i == movingQueue); taken++ {
			parts = append(parts, q.Front().Value.(*task).part)
			q.MoveToBack(q.Front())
		}
	}
	slices.SortFunc(parts, func(x, y *metadata.Partition) int {
		return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Partition, y.Partition))
	})
	return parts
}

// firstReport notes a problem of the last plan. It returns true once while the partition stays in the backlog.
func (b *backlog) firstReport(problem api.PartitionProblem) bool {
	t := b.tasks[b.state.Find(problem.TopicPartition).Group].Value.(*task)
	if slices.Contains(t.reported, problem.Problem) {
		return false
	}
	t.reported = append(t.reported, problem.Problem)
	return true
}
