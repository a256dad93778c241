package group

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// Streams groups (KIP-1071) are newer groups whose members have tasks instead of partitions. A task is stored as a part
// whose Topic is its role and its subtopology, so epochs, targets, revocation and deadlines are those of newer.go.
//
//  1. An active task has at most one owner. Standby tasks are not in group.owners.
//  2. A member gets a task only when no other member of its process has that task in any role.
//  3. A member that is to run a task keeps its standby until the active task is free, so that its state stays current.
//     A member that is to keep only a standby gets that while it gives up the active task.

// The roles contain a space, so that no topic has the name of a task.
const (
	activeRole  = "active "
	standbyRole = "standby "
)

// application is the replicated state that only a streams group has. Its fields are replaced, and never edited.
type application struct {
	topology *streamsgroup.Topology
	basis
	shutdownBy string // the member that has asked all to stop
	// endpointEpoch rises when an endpoint or the tasks behind one change.
	endpointEpoch int32

	// What follows is derived, not stored. No step depends on the plan.

	topics  []string
	readers map[string]string  // the active role and the subtopology that reads each input topic
	plan    *streamsgroup.Plan // nil before the first target
	bytes   int64
}

// basis is what a target was computed from, besides the members.
type basis struct {
	counts   []int32         // the partitions of each of the application's topics; nil before the first target
	next     api.PartitionID // the ID of the cluster's next partition at that time
	standbys int32
}

func newApplication(topology *streamsgroup.Topology) *application {
	a := &application{topology: topology, topics: topology.Topics(), readers: map[string]string{}, bytes: topology.Bytes()}
	for _, s := range topology.Subtopologies {
		name := activeRole + s.ID
		for _, topic := range s.Inputs() {
			a.readers[topic] = name
		}
	}
	return a
}

func (a *application) setBasis(b basis) {
	a.basis, a.plan = b, nil
	if len(b.counts) == len(a.topics) {
		a.plan = streamsgroup.NewPlan(a.topology, b.counts)
	}
}

func (a *application) ready() bool { return a.plan != nil && a.plan.Problem == nil }

// streams reports whether the group is a streams group. It then has an application, and each member has a profile.
func (g *group) streams() bool { return g.newer && g.protocolType == streamsgroup.Type }

// exclusive reports whether only one member may have a part.
func (g *group) exclusive(p part) bool {
	return !g.streams() || !strings.HasPrefix(p.Topic, standbyRole)
}

// inOtherRole returns the standby of an active task, and the reverse.
func inOtherRole(p part) part {
	if id, active := strings.CutPrefix(p.Topic, activeRole); active {
		p.Topic = standbyRole + id
	} else {
		p.Topic = activeRole + strings.TrimPrefix(p.Topic, standbyRole)
	}
	return p
}

func contains(parts []part, p part) bool {
	_, ok := find(parts, p)
	return ok
}

// held finds a part that the member has, or has yet to give up.
func (m *member) held(p part) (part, bool) {
	if found, ok := find(m.parts, p); ok {
		return found, true
	}
	return find(m.revoking, p)
}

// advanceTasks is advance for a streams group, after the member has given up what it was told to. next has the epochs
// of the next place, and has reports whether the member still owns any of some tasks.
func (g *group) advanceTasks(m *member, next place, has func([]part) bool) place {
	var lost []part
	for _, p := range m.parts {
		if contains(m.target, p) || !g.exclusive(p) && contains(m.target, inOtherRole(p)) {
			next.parts = append(next.parts, p)
		} else {
			lost = append(lost, p)
		}
	}
	if has(lost) {
		for _, p := range lost {
			if standby := inOtherRole(p); contains(m.target, standby) {
				next.parts = append(next.parts, standby)
			}
		}
		slices.SortFunc(next.parts, compareParts)
		return place{epoch: m.epoch, previous: m.previous, parts: next.parts, revoking: lost}
	}
	gained := g.freeTasks(m, next.epoch)
	if len(gained) > 0 {
		promoted := func(p part) bool { return contains(gained, inOtherRole(p)) }
		next.parts = append(slices.DeleteFunc(next.parts, promoted), gained...)
		slices.SortFunc(next.parts, compareParts)
	}
	return next
}

// freeTasks returns the tasks of a member's target that it lacks and can get now, in order.
func (g *group) freeTasks(m *member, epoch int32) (free []part) {
	for _, t := range m.target {
		owner := g.owners[t.TopicPartition]
		if !contains(m.parts, t) && (owner == nil || owner == m) {
			free = append(free, part{TopicPartition: t.TopicPartition, epoch: epoch})
		}
	}
	if len(free) == 0 {
		return nil
	}
	inProcess := map[api.TopicPartition]bool{}
	for _, other := range g.members {
		if other == m || other.profile.Process != m.profile.Process {
			continue
		}
		for _, p := range slices.Concat(other.parts, other.revoking) {
			inProcess[p.TopicPartition] = true
		}
	}
	return slices.DeleteFunc(free, func(t part) bool {
		return inProcess[t.TopicPartition] || inProcess[inOtherRole(t).TopicPartition]
	})
}

func sameTasks(a, b []part) bool {
	return slices.EqualFunc(a, b, func(p, q part) bool { return p.TopicPartition == q.TopicPartition })
}

// source finds the part through which a member reads a partition. In a streams group that is an active task, which may
// be under revocation.
func (g *group) source(m *member, tp api.TopicPartition) (part, bool) {
	if !g.streams() {
		return find(m.parts, part{TopicPartition: tp})
	}
	tp.Topic = g.app.readers[tp.Topic]
	return m.held(part{TopicPartition: tp})
}

// inputTopics returns the topics that the members of a streams group read.
func (g *group) inputTopics() map[string]bool {
	topics := map[string]bool{}
	if len(g.members) > 0 {
		for topic := range g.app.readers {
			topics[topic] = true
		}
	}
	return topics
}

// partsOfTasks returns the parts that stand for an assignment, in order. The result is not nil.
func partsOfTasks(a streamsgroup.Assignment) []part {
	parts := make([]part, 0, len(a.Active)+len(a.Standby))
	add := func(role string, tasks []streamsgroup.Task) {
		for _, set := range streamsgroup.BySubtopology(tasks) {
			name := role + set.Subtopology
			for _, n := range set.Partitions {
				parts = append(parts, part{TopicPartition: api.TopicPartition{Topic: name, Partition: n}})
			}
		}
	}
	add(activeRole, a.Active)
	add(standbyRole, a.Standby)
	slices.SortFunc(parts, compareParts)
	return slices.Compact(parts)
}

// tasksOf is the inverse of partsOfTasks.
func tasksOf(parts []part) (a streamsgroup.Assignment) {
	for _, p := range parts {
		if id, active := strings.CutPrefix(p.Topic, activeRole); active {
			a.Active = append(a.Active, streamsgroup.Task{Subtopology: id, Partition: p.Partition})
		} else {
			id = strings.TrimPrefix(p.Topic, standbyRole)
			a.Standby = append(a.Standby, streamsgroup.Task{Subtopology: id, Partition: p.Partition})
		}
	}
	return a
}

// Estimated overheads in memory, in bytes, like those in state.go.
const (
	profileBytes    = 160
	taskOffsetBytes = 48
)

func bytesOfProfile(p *streamsgroup.Profile) int64 {
	if p == nil {
		return 0
	}
	n := profileBytes + int64(len(p.Process)+len(p.Endpoint.Host)) + streamsgroup.PairsBytes(p.Tags)
	for _, offsets := range [][]streamsgroup.TaskOffset{p.Offsets, p.EndOffsets} {
		for _, o := range offsets {
			n += taskOffsetBytes + int64(len(o.Subtopology))
		}
	}
	return n
}

func (m *member) hasEndpoint() bool {
	return m.profile != nil && m.profile.Endpoint != streamsgroup.Endpoint{}
}
