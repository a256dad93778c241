package group

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// streamsHeartbeat is a call of StreamsGroupHeartbeat that changes something. Its Owned are tasks, and it has no
// Subscription. It needs feature.StreamsGroups.
type streamsHeartbeat struct {
	Heartbeat
	topology *streamsgroup.Topology // sorted; only of a member that joins
	profile  *streamsgroup.Profile  // nil: unchanged
	// delay has the first member of an empty group wait for more members, until a JoinDeadline.
	delay    bool
	shutdown bool
}

// streamsTarget is the Target of a streams group. It lists every member.
type streamsTarget struct {
	Target
	basis
}

func (*streamsHeartbeat) kind() eventKind { return kindStreamsHeartbeat }
func (*streamsTarget) kind() eventKind    { return kindStreamsTarget }

// separatesStreams keeps streams groups and other groups apart. As in Kafka, an empty classic group can become a
// streams group and the reverse. The offsets stay.
func (g *group) separatesStreams(ev Event) *api.Error {
	switch e := ev.(type) {
	case *Join:
		if g.streams() && g.state != Empty {
			return api.Errorf(api.CodeInconsistentProtocol,
				"group %q is a streams group: stop its members before others join with the classic protocol", g.id)
		}
	case *Heartbeat, *Target:
		if g.streams() {
			return api.Errorf(api.CodeUnknownGroup, "group %q is a streams group: consumers need a group of another name",
				g.id)
		}
	case *streamsHeartbeat:
		switch {
		case g.streams():
			return g.app.refusesTopology(g.id, e.topology)
		case g.newer:
			return api.Errorf(api.CodeUnknownGroup, "group %q is a %s group, not a streams group", g.id, g.kind())
		case g.state != Empty:
			return api.Errorf(api.CodeUnknownGroup,
				"group %q is a classic group: stop its members before others join with the streams protocol", g.id)
		case e.Epoch != 0:
			return g.unknown(e.MemberID)
		}
	}
	return nil
}

// refusesTopology admits the group's own topology, and one with an older epoch, whose member is told that it is stale.
func (a *application) refusesTopology(group string, t *streamsgroup.Topology) *api.Error {
	if t == nil || t.Epoch < a.topology.Epoch || bytes.Equal(putTopology(nil, t), putTopology(nil, a.topology)) {
		return nil
	}
	return api.Errorf(api.CodeInvalidRequest, "group %q has another topology, which cannot be updated: stop all members, "+
		"and run the new topology once with the classic protocol or delete the group", group)
}

func (s *step) streamsHeartbeat(e *streamsHeartbeat) {
	g := s.g
	if e.Epoch < 0 {
		s.depart(&e.Heartbeat)
		s.requestShutdown(e)
		return
	}
	if need := g.streamsBytes(e); need > 0 && s.outOfRoom(need) {
		return
	}
	if !g.streams() { // The group is empty, and there is room, so the member cannot be refused any more.
		g.newer, g.protocolType, g.app = true, streamsgroup.Type, newApplication(e.topology)
	}
	first := len(g.members) == 0
	m, fresh := s.enter(&e.Heartbeat)
	if m == nil {
		return
	}
	if first {
		s.startApplication(e.delay)
	}
	m.take(&e.Heartbeat)
	moved := g.takeProfile(m, e.profile)
	if fresh || moved {
		s.raise(fmt.Sprintf("member %s joined", m.id))
	}
	s.advance(m, e.Owned)
	s.requestShutdown(e)
}

// streamsBytes is at least what a heartbeat adds to the group's bytes, apart from tasks.
func (g *group) streamsBytes(e *streamsHeartbeat) int64 {
	m, known := g.sender(e.MemberID, e.InstanceID)
	var n int64
	if known == 0 {
		n += int64(memberBytes + 2*len(e.MemberID))
	}
	if e.profile != nil {
		n += bytesOfProfile(e.profile) - bytesOfProfile(m.profile)
	}
	if g.app == nil && e.topology != nil {
		n += e.topology.Bytes()
	}
	return n
}

// startApplication forgets what was known about the topics when the group last had members.
func (s *step) startApplication(delay bool) {
	s.g.app.setBasis(basis{})
	s.g.initial = delay
	if delay {
		s.g.round++
		s.act(JoinPhase, "", "the first member waits for more")
	}
}

// endInitialDelay is the JoinDeadline of a streams group.
func (s *step) endInitialDelay(e *JoinDeadline) {
	if s.g.initial && s.g.round == e.Round {
		s.g.initial = false
		s.raise("the initial rebalance delay has passed")
	}
}

// takeProfile reports whether the member is in another process than before.
func (g *group) takeProfile(m *member, p *streamsgroup.Profile) (moved bool) {
	if p == nil {
		return false
	}
	var before streamsgroup.Profile
	if m.profile != nil {
		before = *m.profile
	}
	if p.Endpoint != before.Endpoint {
		g.app.endpointEpoch++
	}
	m.profile = p
	return p.Process != before.Process
}

// requestShutdown notes the first request of a heartbeat that was accepted. It lasts until the group is empty.
func (s *step) requestShutdown(e *streamsHeartbeat) {
	if e.shutdown && s.res.Err == nil && s.g.state != Empty && s.g.app.shutdownBy == "" {
		s.g.app.shutdownBy = e.MemberID
	}
}

// leaveApplication is what a streams group does when a member is gone.
func (g *group) leaveApplication(m *member) {
	if m.hasEndpoint() {
		g.app.endpointEpoch++
	}
	if len(g.members) == 0 {
		g.initial, g.app.shutdownBy = false, ""
	}
}

// streamsTarget ignores a target for other members: a static member may have returned under a new ID, which does not
// raise the epoch. The coordinator then computes another one.
func (s *step) streamsTarget(e *streamsTarget) {
	g := s.g
	if !g.streams() || len(e.counts) != len(g.app.topics) || len(e.Assignments) != len(g.members) {
		return
	}
	if slices.ContainsFunc(e.Assignments, func(a TargetPart) bool { return g.members[a.MemberID] == nil }) {
		return
	}
	before := g.targetEpoch
	s.target(&e.Target)
	if g.targetEpoch != before {
		g.app.setBasis(e.basis)
	}
}
