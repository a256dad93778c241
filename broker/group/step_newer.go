package group

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
)

// Heartbeat is a call of ConsumerGroupHeartbeat that changes something. Those that do not are answered from the
// leader's memory.
type Heartbeat struct {
	Group, MemberID, InstanceID string
	Epoch                       int32 // 0: joins; -1: leaves; -2: a static member leaves, and will come back
	ClientID, ClientHost        string
	Principal                   string // a regular expression matches only topics that this principal may see
	Rack                        string
	RebalanceMs                 int32 // -1: as before
	Subscription
	// Owned is what the member has; nil: it does not say.
	Owned []api.TopicPartition
	Share bool // the member is one of a share group
}

// Subscription is what a heartbeat says of the member's wishes; nil is "as before".
type Subscription struct {
	Topics   []string // sorted and distinct
	Regex    *string
	Assignor *string
}

// Advance has a member go towards its part of the target as far as it can, after others have made room.
type Advance struct {
	Group, MemberID string
	Owned           []api.TopicPartition // as in Heartbeat
}

// Target sets the target assignment of a newer group, if the group is still at the epoch that the target was worked out
// for. If the group has a target for this epoch already, the topics' partitions have changed and not the members: then
// the epoch rises.
type Target struct {
	Group       string
	Epoch       int32
	Assignor    string
	Assignments []TargetPart
}

// TargetPart is one member's part of a Target.
type TargetPart struct {
	MemberID   string
	Partitions []TargetPartition
}

// TargetPartition is a partition in a TargetPart.
type TargetPartition struct {
	api.TopicPartition
	ID api.PartitionID
}

// RevokeDeadline says that a member has had its rebalance timeout to give partitions up, or, with JoinGroup, to join
// again.
type RevokeDeadline struct {
	Group, MemberID string
	Epoch           int32
}

func (*Heartbeat) kind() eventKind      { return kindHeartbeat }
func (*Advance) kind() eventKind        { return kindAdvance }
func (*Target) kind() eventKind         { return kindTarget }
func (*RevokeDeadline) kind() eventKind { return kindRevokeDeadline }

func (e *Heartbeat) groupID() string      { return e.Group }
func (e *Advance) groupID() string        { return e.Group }
func (e *Target) groupID() string         { return e.Group }
func (e *RevokeDeadline) groupID() string { return e.Group }

func (s *step) heartbeat(e *Heartbeat) {
	if e.Epoch < 0 {
		s.depart(e)
		return
	}
	m, fresh := s.enter(e)
	if m == nil {
		return
	}
	change := m.wants(e)
	if fresh {
		change = "joined"
	}
	if need := topicsBytes(e.Topics) - topicsBytes(m.topics); change != "" && !fresh && need > 0 && s.outOfRoom(need) {
		return
	}
	m.take(e)
	if change != "" {
		s.raise(fmt.Sprintf("member %s %s", m.id, change))
	}
	s.advance(m, e.Owned)
}

func topicsBytes(topics []string) int64 {
	n := int64(0)
	for _, t := range topics {
		n += topicBytes + int64(len(t))
	}
	return n
}

// advance moves a member, and says what the coordinator has to wait for.
func (s *step) advance(m *member, owned []api.TopicPartition) {
	next := s.g.advance(m, owned)
	if len(m.revoking) > 0 && !slices.Equal(m.revoking, next.revoking) {
		s.act(Revoked, m.id, "")
	}
	s.g.move(m, next)
	s.res.MemberID, s.res.Epoch = m.id, s.g.generation
	s.act(MemberTouched, m.id, "")
}

// enter finds who a heartbeat comes from, and lets new members in.
func (s *step) enter(e *Heartbeat) (m *member, fresh bool) {
	g := s.g
	if e.Epoch > 0 {
		m, s.res.Err = g.checkNewer(e.MemberID, e.InstanceID, e.Epoch, e.Owned)
		return m, false
	}
	m, static := g.members[e.MemberID], g.members[g.static[e.InstanceID]]
	fresh = m == nil && static == nil
	switch {
	case static != nil && static != m && !static.classic() && static.epoch != away:
		s.unreleased(static)
		return nil, false
	case m != nil && m.instanceID != e.InstanceID:
		s.res.Err = g.unknown(e.MemberID)
		return nil, false
	case fresh && s.full(int64(memberBytes+2*len(e.MemberID))+topicsBytes(e.Topics)), !s.upgrade(e.Share):
		return nil, false
	case fresh:
		m = s.admit(e.MemberID, e.InstanceID)
	case m == nil:
		m = static
		s.rename(m, e.MemberID)
	}
	s.beginAnew(m)
	m.protocols, m.native, m.newer, m.sessionMs = nil, false, false, 0
	return m, fresh
}

func (s *step) unreleased(m *member) {
	s.fail(api.CodeUnreleasedInstance, "instance %q is member %q, which has not left", m.instanceID, m.id)
}

// beginAnew is for a member that has nothing any more, and may get back what it had.
func (s *step) beginAnew(m *member) {
	now := m.place
	now.epoch, now.previous, now.revoking = 0, 0, nil
	s.g.move(m, now)
}

// admit makes a member, without a place. The caller has looked whether there is room for it.
func (s *step) admit(id, instanceID string) *member {
	g := s.g
	delete(g.pending, id)
	m := &member{id: id, instanceID: instanceID, seq: g.nextSeq}
	g.nextSeq++
	g.members[id] = m
	if instanceID != "" {
		g.static[instanceID] = id
	}
	if g.leader == "" {
		g.leader = id
	}
	g.state = Stable
	return m
}

// wants says what is new in a heartbeat's subscription, if anything.
func (m *member) wants(e *Heartbeat) string {
	switch {
	case e.Topics != nil && !slices.Equal(e.Topics, m.topics), e.Regex != nil && *e.Regex != m.regex:
		return "subscribes to something else"
	case e.Assignor != nil && *e.Assignor != m.assignor:
		return "asks for another assignor"
	}
	return ""
}

// take takes over what a heartbeat says of its member.
func (m *member) take(e *Heartbeat) {
	if e.Topics != nil {
		m.topics = e.Topics
	}
	if e.Regex != nil {
		m.regex = *e.Regex
	}
	if e.Assignor != nil {
		m.assignor = *e.Assignor
	}
	if e.RebalanceMs >= 0 {
		m.rebalanceMs = e.RebalanceMs
	}
	if e.Epoch == 0 {
		m.clientID, m.clientHost, m.principal, m.rack = e.ClientID, e.ClientHost, e.Principal, e.Rack
	}
}

// depart is a heartbeat that says good-bye.
func (s *step) depart(e *Heartbeat) {
	if !s.g.newer {
		s.res.Err = s.g.unknown(e.MemberID)
		return
	}
	m := s.check(e.MemberID, e.InstanceID)
	switch {
	case m == nil:
	case e.Epoch == away && m.instanceID != "":
		now := m.place
		now.epoch, now.revoking = away, nil
		s.g.move(m, now)
		s.act(MemberTouched, m.id, "left for a while")
	default:
		s.remove(m, "left")
	}
}

// raise begins a new epoch, which needs a target.
func (s *step) raise(reason string) {
	s.g.generation++
	s.act(EpochRaised, "", reason)
}

func (s *step) target(e *Target) {
	g := s.g
	if !g.newer || g.state == Empty || g.generation != e.Epoch {
		return
	}
	parts := map[string][]part{}
	need := int64(0)
	for _, a := range e.Assignments {
		for _, p := range a.Partitions {
			parts[a.MemberID] = append(parts[a.MemberID], part{TopicPartition: p.TopicPartition, id: p.ID})
		}
		need += int64(len(a.Partitions)) * partBytes
	}
	for _, m := range g.members {
		need -= int64(len(m.target)) * partBytes
	}
	if need > 0 && s.outOfRoom(2*need) {
		return
	}
	if g.targetEpoch == g.generation {
		g.generation++
	}
	g.targetEpoch, g.protocol = g.generation, e.Assignor
	for _, m := range g.members {
		m.target = parts[m.id]
		slices.SortFunc(m.target, compareParts)
	}
	s.act(Targeted, "", "")
}

func (s *step) revokeDeadline(e *RevokeDeadline) {
	m := s.g.members[e.MemberID]
	if s.g.newer && m != nil && m.epoch == e.Epoch && (len(m.revoking) > 0 || m.classic() && s.g.called(m)) {
		s.remove(m, "did not give up its partitions in time")
	}
}

// upgrade has the group follow the newer protocol. The members of a classic group keep their partitions.
func (s *step) upgrade(share bool) bool {
	g := s.g
	switch {
	case g.newer:
		return true
	case share: // the group is new, or refuses has refused
		g.newer, g.protocolType = true, Share
		return true
	}
	subscriptions := map[string]assign.Member{}
	for _, m := range g.members {
		sub, err := subscription(g.id, m.protocols)
		if g.protocolType != assign.ProtocolType || err != nil {
			s.fail(api.CodeUnknownGroup,
				"it has classic members that are not consumers or cannot be decoded, so it cannot use the consumer "+
					"protocol (KIP-848)")
			return false
		}
		subscriptions[m.id] = sub
	}
	g.newer, g.protocolType, g.protocol = true, assign.ProtocolType, ""
	g.initial, g.newcomer, g.assigned = false, false, 0
	for _, m := range g.sorted() {
		m.topics, m.joined = subscriptions[m.id].Topics, false
		tps, _ := codecOf(g.id).decodeAssignment(m.assignment)
		m.assignment = nil
		at := place{epoch: cmp.Or(m.epoch, g.generation)}
		for _, tp := range tps {
			if g.owners[tp] == nil { // some assignors give a partition to several
				at.parts = append(at.parts, part{TopicPartition: tp, epoch: at.epoch})
			}
		}
		slices.SortFunc(at.parts, compareParts)
		at.parts = slices.Compact(at.parts)
		g.move(m, at)
	}
	if s.limits.Withheld {
		g.withhold(subscriptions)
	}
	if len(g.members) > 0 {
		g.state = Stable
		s.act(Upgraded, "", "a member using it joined")
	}
	return true
}

// withhold has classic members give up the partitions that they had when they last joined, and that nobody is assigned.
// In the middle of a cooperative rebalance (KIP-429) such a member still reads them, and will commit their offsets.
func (g *group) withhold(subscriptions map[string]assign.Member) {
	for _, m := range g.sorted() {
		at := m.place
		for _, tp := range subscriptions[m.id].Owned {
			if g.owners[tp] == nil {
				at.revoking = append(at.revoking, part{TopicPartition: tp, epoch: at.epoch})
			}
		}
		slices.SortFunc(at.revoking, compareParts)
		at.revoking = slices.Compact(at.revoking)
		g.move(m, at)
	}
}

// downgrade gives a group back to the classic protocol when none of its members wants the newer one.
func (s *step) downgrade() {
	g := s.g
	for _, m := range g.members {
		var tps []api.TopicPartition
		for _, p := range slices.Concat(m.parts, m.revoking) {
			tps = append(tps, p.TopicPartition)
		}
		m.assignment = codecOf(g.id).encodeAssignment(tps)
	}
	g.unmakeNewer()
	s.prepare("the last member using the consumer protocol (KIP-848) left")
}

// unmakeNewer forgets what only a newer group has.
func (g *group) unmakeNewer() {
	for _, m := range g.members {
		g.move(m, place{epoch: m.epoch})
		m.topics, m.regex, m.assignor, m.rack, m.principal, m.target = nil, "", "", "", "", nil
		m.profile = nil
	}
	if g.streams() {
		g.protocolType, g.app = "", nil
	}
	g.newer, g.targetEpoch, g.protocol = false, 0, ""
}

// reactNewer is the group's reaction to a member that is gone.
func (s *step) reactNewer(reason string) {
	g := s.g
	switch {
	case len(g.members) == 0:
		g.generation++
		g.state, g.protocol, g.targetEpoch, g.emptySince = Empty, "", g.generation, s.at
		s.act(BecameEmpty, "", "")
	case !g.wantsNewer():
		s.downgrade()
	default:
		s.raise(reason)
	}
}

func (g *group) wantsNewer() bool {
	for _, m := range g.members {
		if m.wantsNewer() {
			return true
		}
	}
	return false
}

// welcome says whether a classic group takes a member that wants the newer protocol. Else it stays what it is.
func (s *step) welcome(e *Join, pending bool) bool {
	if e.MemberID != "" && (!pending || e.InstanceID != "") {
		return s.check(e.MemberID, e.InstanceID) != nil
	}
	return s.g.static[e.InstanceID] != "" || !s.full(joinBytes(e))
}

// joinNewer is JoinGroup in a group that follows the newer protocol: the member gets its part of the target, too, when
// it asks with SyncGroup.
func (s *step) joinNewer(e *Join, pending bool) {
	g := s.g
	sub, err := subscription(e.Group, e.Protocols)
	if err != nil {
		s.fail(api.CodeInconsistentProtocol, "%v", err)
		return
	}
	if !g.newer && (!s.welcome(e, pending) || !s.upgrade(false)) {
		return
	}
	var m *member
	fresh := false
	switch static := g.members[g.static[e.InstanceID]]; {
	case e.MemberID == "" && static != nil && !static.classic() && static.epoch != away:
		s.unreleased(static)
		return
	case e.MemberID == "" && static != nil:
		m = static
		s.rename(m, e.NewID)
		s.beginAnew(m)
	case e.MemberID == "" || pending && e.InstanceID == "":
		if s.full(joinBytes(e)) {
			return
		}
		id := e.MemberID
		if id == "" {
			id = e.NewID
		}
		m, fresh = s.admit(id, e.InstanceID), true
	default:
		if m = s.check(e.MemberID, e.InstanceID); m == nil {
			return
		}
	}
	change := fresh || !slices.Equal(m.topics, sub.Topics) || m.regex != ""
	m.update(e)
	m.joined, m.topics, m.regex, m.assignor, m.rack = false, sub.Topics, "", "", sub.Rack
	if !g.wantsNewer() { // it took the place of the last one of the newer protocol
		s.downgrade()
		m.joined = true
		s.res.MemberID = m.id
		s.completeIfAllJoined()
		return
	}
	if change {
		s.raise(fmt.Sprintf("member %s joined", m.id))
	}
	s.advance(m, append([]api.TopicPartition{}, sub.Owned...))
}
