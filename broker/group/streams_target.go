package group

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// streamsSnapshot is what the target of a streams group is computed from, besides the members.
type streamsSnapshot struct {
	application
	delayed bool // the group waits for more members
}

// retargetStreams proposes a target if the group has none, or if its topics or its number of standbys have changed.
func (a *assigner) retargetStreams(s newerGroup) {
	now := a.currentBasis(s)
	if s.behind || now.standbys != s.streams.standbys || !slices.Equal(now.counts, s.streams.counts) {
		a.postTarget(s, s.assignTasks(now), nil)
	}
}

// currentBasis looks the topics up. Early in a term, this broker's metadata may be older than the group's target. The
// target's counts then stay, because a topic that seems to be missing would stop the application.
func (a *assigner) currentBasis(s newerGroup) basis {
	cfg := &a.t.c.cfg
	now := basis{standbys: cfg.StreamsSettings(s.id).Standbys}
	_, now.next = cfg.Identify(api.TopicPartition{})
	if now.next < s.streams.next && time.Since(a.began) < topicsKnownAfter {
		now.counts, now.next = s.streams.counts, s.streams.next
		return now
	}
	now.counts = make([]int32, len(s.streams.topics))
	for i, topic := range s.streams.topics {
		now.counts[i], _ = cfg.Partitions(topic)
	}
	return now
}

func (s newerGroup) assignTasks(b basis) *streamsTarget {
	ev := &streamsTarget{basis: b, Target: Target{Group: s.id, Epoch: s.epoch, Assignor: streamsgroup.Sticky}}
	assignments := make([]streamsgroup.Assignment, len(s.members))
	if !s.streams.delayed {
		candidates := make([]streamsgroup.Candidate, len(s.members))
		for i, m := range s.members {
			candidates[i] = streamsgroup.Candidate{Process: m.profile.Process, Previous: tasksOf(m.target),
				Offsets: m.profile.Offsets}
		}
		assignments = streamsgroup.NewPlan(s.streams.topology, b.counts).Assign(candidates, int(b.standbys))
	}
	for i, m := range s.members {
		target := TargetPart{MemberID: m.id}
		for _, p := range partsOfTasks(assignments[i]) {
			target.Partitions = append(target.Partitions, TargetPartition{TopicPartition: p.TopicPartition})
		}
		ev.Assignments = append(ev.Assignments, target)
	}
	return ev
}
