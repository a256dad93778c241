package group

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// Kafka's newer consumer protocol (KIP-848). The broker assigns, and each member goes towards its part of the
// assignment on its own:
//
//	stable        has what the target gives it, at the target's epoch
//	must revoke   was told of less than it has; it keeps its epoch until its heartbeat no longer lists what it lost
//	waits         is at the target's epoch, and gets each partition that is missing when its former owner has let go
//
// Which of these a member is in follows from its place and from its part of the target; advance is the whole of it.

// place is where a member stands.
type place struct {
	epoch    int32 // of the target that it has reached; 0: none yet; away: left for a while
	previous int32 // the one before, with which it may repeat a heartbeat whose answer was lost
	parts    []part
	revoking []part // taken from it, and not given up yet; only it may have them
}

// away is the epoch of a static member that has left and will come back.
const away = -2

// part is a partition in an assignment. Lists of parts are sorted by topic and partition.
type part struct {
	api.TopicPartition
	id    api.PartitionID // 0: whichever has the name; from assignments of classic members
	epoch int32           // the member's when it got the partition (KIP-1251)
}

func compareParts(a, b part) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// find returns the part of the same partition, unless the topic was made anew in between.
func find(parts []part, p part) (part, bool) {
	i, ok := slices.BinarySearchFunc(parts, p, compareParts)
	if !ok || parts[i].id != p.id && parts[i].id != 0 && p.id != 0 {
		return part{}, false
	}
	return parts[i], true
}

func holdsAny(owned []api.TopicPartition, parts []part) bool {
	return slices.ContainsFunc(owned, func(tp api.TopicPartition) bool {
		_, ok := find(parts, part{TopicPartition: tp})
		return ok
	})
}

func (p *place) same(q place) bool {
	return p.epoch == q.epoch && p.previous == q.previous && slices.Equal(p.parts, q.parts) &&
		slices.Equal(p.revoking, q.revoking)
}

// classic says that the member uses JoinGroup and its like.
func (m *member) classic() bool { return len(m.protocols) > 0 }

// wantsNewer says that the group follows the newer protocol for as long as it has this member.
func (m *member) wantsNewer() bool { return !m.classic() || m.newer }

// advance returns the member's next place. owned has the partitions that the member says it has. nil: it does not say,
// and is taken to have all that it was given.
func (g *group) advance(m *member, owned []api.TopicPartition) place {
	now := m.place
	if g.share() {
		return g.shareTarget(m)
	}
	has := func(parts []part) bool { return len(parts) > 0 && (owned == nil || holdsAny(owned, parts)) }
	if now.epoch == away || has(now.revoking) {
		return now
	}
	next := place{epoch: g.targetEpoch, previous: now.epoch}
	if next.epoch == now.epoch {
		next.previous = now.previous
	}
	if g.streams() {
		return g.advanceTasks(m, next, has)
	}
	var lost []part
	for _, p := range now.parts {
		if t, ok := find(m.target, p); ok {
			next.parts = append(next.parts, part{p.TopicPartition, t.id, p.epoch})
		} else {
			lost = append(lost, p)
		}
	}
	if has(lost) {
		now.parts, now.revoking = next.parts, lost
		return now
	}
	for _, t := range m.target {
		if _, had := find(now.parts, t); !had && (g.owners[t.TopicPartition] == nil || g.owners[t.TopicPartition] == m) {
			next.parts = append(next.parts, part{t.TopicPartition, t.id, next.epoch})
		}
	}
	slices.SortFunc(next.parts, compareParts)
	return next
}

// settled says that the member has all that the target gives it, and no more.
func (g *group) settled(m *member) bool {
	if g.streams() && !sameTasks(m.parts, m.target) { // it may have a standby in place of an active task
		return false
	}
	return m.epoch == g.targetEpoch && len(m.revoking) == 0 && len(m.parts) == len(m.target)
}

// waits says that the member gets more partitions when others have let them go.
func (g *group) waits(m *member) bool { return len(m.revoking) == 0 && !g.settled(m) }

// move puts a member into a place. No two members are ever the owner of a partition. In share groups, partitions have
// no owners.
func (g *group) move(m *member, to place) {
	if g.share() {
		m.place = to
		return
	}
	for _, parts := range [][]part{m.parts, m.revoking} {
		for _, p := range parts {
			if g.owners[p.TopicPartition] == m {
				delete(g.owners, p.TopicPartition)
			}
		}
	}
	if m.hasEndpoint() && !sameTasks(m.parts, to.parts) {
		g.app.endpointEpoch++
	}
	m.place = to
	for _, parts := range [][]part{m.parts, m.revoking} {
		for _, p := range parts {
			if g.exclusive(p) {
				g.owners[p.TopicPartition] = m
			}
		}
	}
}

// status is the group's state by Kafka's names.
func (g *group) status() string {
	if !g.newer || g.state == Empty || g.share() {
		return g.state.String()
	}
	if g.streams() && !g.app.ready() {
		return "NotReady"
	}
	if g.targetEpoch < g.generation || g.initial {
		return "Assigning"
	}
	for _, m := range g.members {
		if !g.settled(m) {
			return "Reconciling"
		}
	}
	return g.state.String()
}

// kind is the group's type by Kafka's names.
func (g *group) kind() string {
	switch {
	case g.share():
		return Share
	case g.streams():
		return streamsgroup.Type
	case g.newer:
		return "consumer"
	}
	return "classic"
}

// checkNewer validates who a heartbeat of the newer protocol comes from.
func (g *group) checkNewer(memberID, instanceID string, epoch int32, owned []api.TopicPartition) (*member, *api.Error) {
	if !g.newer {
		return nil, g.unknown(memberID)
	}
	m, err := g.check(memberID, instanceID)
	if err != nil {
		return nil, err
	}
	had := func(tp api.TopicPartition) bool { _, ok := find(m.parts, part{TopicPartition: tp}); return ok }
	repeated := epoch == m.previous && (owned != nil || g.share()) &&
		!slices.ContainsFunc(owned, func(tp api.TopicPartition) bool { return !had(tp) })
	if m.classic() || epoch != m.epoch && !repeated {
		return nil, api.Errorf(api.CodeFencedMemberEpoch,
			"group %q: member %q has epoch %d, not %d: give up all partitions and join again", g.id, memberID, m.epoch, epoch)
	}
	return m, nil
}

// checkEpoch validates the epoch of a member that commits or reads offsets, or says that it is alive. An older epoch is
// good enough for partitions that the member has had since then (KIP-1251).
func (g *group) checkEpoch(m *member, epoch int32, offsets []api.OffsetCommit) *api.Error {
	since := func(o api.OffsetCommit) bool {
		p, ok := g.source(m, o.TopicPartition)
		return ok && p.epoch <= epoch
	}
	switch {
	case epoch == m.epoch:
		return nil
	case epoch >= 0 && epoch < m.epoch && len(offsets) > 0 &&
		!slices.ContainsFunc(offsets, func(o api.OffsetCommit) bool { return !since(o) }):
		return nil
	case m.classic():
		return api.Errorf(api.CodeIllegalGeneration, "group %q: member %q is in generation %d, not %d: join again", g.id,
			m.id, m.epoch, epoch)
	}
	return api.Errorf(api.CodeStaleMemberEpoch, "group %q: member %q has epoch %d, not %d", g.id, m.id, m.epoch, epoch)
}

// checkClassic validates the epoch that a member of a newer group gives as its generation in JoinGroup's protocol.
func (g *group) checkClassic(m *member, generation int32) *api.Error {
	if !m.classic() {
		return g.unknown(m.id)
	}
	return g.checkEpoch(m, generation, nil)
}

// called says that a classic member of a newer group has to join again: there is something to give up, or to be had.
func (g *group) called(m *member) bool {
	next := g.advance(m, nil)
	return len(m.revoking) > 0 || !next.same(m.place)
}

// subscribes adds a member's topics to a set. Topics that only match its regular expression count while they are
// assigned to it: the state machine does not resolve expressions, the coordinator does.
func (m *member) subscribes(to map[string]bool) {
	for _, t := range m.topics {
		to[t] = true
	}
	for _, p := range m.target {
		to[p.Topic] = true
	}
}

// unresolved says that a member has a regular expression, and the group waits for its target.
func (g *group) unresolved() bool {
	if g.targetEpoch < g.generation {
		for _, m := range g.members {
			if m.regex != "" {
				return true
			}
		}
	}
	return false
}

// subscription reads what a classic member sent.
func subscription(group string, protocols []api.GroupProtocol) (assign.Member, error) {
	if len(protocols) == 0 {
		return assign.Member{}, assign.ErrMalformed
	}
	return codecOf(group).decodeSubscription(protocols[0].Name, protocols[0].Metadata)
}
