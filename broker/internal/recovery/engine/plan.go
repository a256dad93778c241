package engine

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// This file has the decisions. They are pure functions of the metadata and of the survivors' answers.

// logCopy is one survivor's copy of a Raft group's log.
type logCopy struct {
	Member   metadata.Member
	ServerID string
	// Term is the current term, which may be above LastTerm.
	Term, LastIndex, LastTerm uint64
	NextOffset                int64
	// Voters are the server IDs of the voters in the log's latest configuration.
	Voters []string
	// Committed and LastAppended are those of partition.Tail. The metadata has neither.
	Committed    int64     `json:",omitempty"`
	LastAppended time.Time `json:",omitzero"`
}

func compareLogs(a, b logCopy) int {
	return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex))
}

func (c logCopy) votes() bool { return slices.Contains(c.Voters, c.ServerID) }

// electable reports whether one of the copies can win an election among them: a majority of the voters in its own
// configuration has survived, and has no longer log.
func electable(copies []logCopy) bool {
	return slices.ContainsFunc(copies, func(candidate logCopy) bool {
		votes := 0
		for _, c := range copies {
			if slices.Contains(candidate.Voters, c.ServerID) && compareLogs(c, candidate) <= 0 {
				votes++
			}
		}
		return candidate.votes() && 2*votes > len(candidate.Voters)
	})
}

// best returns the copy with the most recent log, or false if all are empty. Among equal logs it prefers one that was
// chosen before, then a voter, then the lowest broker ID.
func best(copies []logCopy, chosen func(logCopy) bool) (logCopy, bool) {
	if len(copies) == 0 {
		return logCopy{}, false
	}
	c := slices.MaxFunc(copies, func(a, b logCopy) int {
		return cmp.Or(compareLogs(a, b), compareBools(chosen(a), chosen(b)), compareBools(a.votes(), b.votes()),
			cmp.Compare(b.Member.Broker, a.Member.Broker))
	})
	return c, c.LastIndex > 0
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// forcedTerm is termJump above the known term and all terms of the copies.
func forcedTerm(known uint64, copies []logCopy) uint64 {
	for _, c := range copies {
		known = max(known, c.Term, c.LastTerm)
	}
	return known + termJump
}

// membersOf returns the data directories that have a replica or a place in the metadata group, or that are registered
// and not drained. They are sorted.
func membersOf(s *metadata.State, servers []metadata.Server) []metadata.Member {
	set := map[metadata.Member]bool{}
	for _, server := range servers {
		set[server.Member()] = true
	}
	for id, b := range s.Brokers {
		if !s.Drained(id) {
			set[b.Member()] = true
		}
	}
	for p := range s.AllPartitions() {
		for _, r := range slices.Concat(p.Replicas, p.Voters) {
			set[r.Member()] = true
		}
	}
	return slices.SortedFunc(maps.Keys(set), compareMembers)
}

func compareMembers(a, b metadata.Member) int {
	return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Incarnation, b.Incarnation))
}

func brokersOf(members []metadata.Member) []api.BrokerID {
	ids := make([]api.BrokerID, len(members))
	for i, m := range members {
		ids[i] = m.Broker
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// lostMembers checks invariant 1, and returns the lost data directories of the named brokers, sorted. They include
// those that are banned already.
func lostMembers(
	s *metadata.State, members []metadata.Member, named []api.BrokerID, probes []probe,
) ([]metadata.Member, error) {
	var answering, reached, lost []metadata.Member
	for _, p := range probes {
		answering = append(answering, p.Member)
		reached = append(append(reached, p.Member), p.Reaches...)
	}
	for _, m := range members {
		switch isNamed := slices.Contains(named, m.Broker); {
		case s.IsLost(m) || slices.Contains(answering, m):
		case isNamed && slices.Contains(reached, m):
			return nil, errAnswers(m.Broker)
		case isNamed && isReplacement(s, members, m) && !slices.Contains(brokersOf(answering), m.Broker):
			return nil, refusal("broker %d was replaced, and the replacement does not answer: start it, with an empty "+
				"data directory if its own is lost too", m.Broker)
		case isNamed:
			lost = append(lost, m)
		case slices.Contains(brokersOf(answering), m.Broker):
			return nil, refusal("broker %d has a new data directory, so its old one is lost: name it as lost", m.Broker)
		default:
			return nil, refusal("broker %d does not answer: start it, or name it as lost if its data is gone", m.Broker)
		}
	}
	for _, m := range s.Lost {
		if slices.Contains(named, m.Broker) {
			lost = append(lost, m)
		}
	}
	for _, id := range named {
		switch {
		case slices.Contains(brokersOf(lost), id):
		case slices.Contains(brokersOf(reached), id):
			return nil, errAnswers(id)
		default:
			return nil, api.Errorf(api.CodeUnknownBroker, "the survivors know no broker %d that holds data or a vote: "+
				"leave it out; if it joined without their knowledge, it is banned when it returns", id)
		}
	}
	slices.SortFunc(lost, compareMembers)
	return lost, nil
}

// checkSilent keeps a broker that is merely too busy for a probe from being banned. The error is retriable, because the
// gossip needs some seconds to notice a failure.
func checkSilent(s *metadata.State, lost []metadata.Member, seemsAlive func(metadata.Member) bool) error {
	for _, m := range lost {
		if !s.IsLost(m) && seemsAlive(m) {
			return retriable("broker %d is named as lost, but the gossip shows it as alive: leave it out, or turn it off "+
				"and repeat the command", m.Broker)
		}
	}
	return nil
}

// Forgotten reports whether a data directory that has had the cluster's metadata joined among the entries that a
// recovery has lost. Its metadata has diverged, and it may have the only copies of lost topics. s must be current.
func Forgotten(s *metadata.State, servers []metadata.Server, m metadata.Member) bool {
	if s.Recovery == nil || !s.Recovery.EverForced || s.IsRetired(m.Broker, m.Incarnation) {
		return false
	}
	if b := s.Brokers[m.Broker]; b != nil && b.Member() == m {
		return false
	}
	return !slices.Contains(membersOf(s, servers), m)
}

// isReplacement reports whether a member has taken the ID of a data directory that is still being replaced. The
// operator probably means that one, and a repeated command must not ban a replacement that is merely restarting.
func isReplacement(s *metadata.State, members []metadata.Member, m metadata.Member) bool {
	if s.Recovery.Unfinished() {
		members = slices.Concat(members, s.Recovery.Lost)
	}
	b := s.Brokers[m.Broker]
	return b != nil && b.Member() == m &&
		slices.ContainsFunc(members, func(o metadata.Member) bool { return o.Broker == m.Broker && o != m })
}

func errAnswers(id api.BrokerID) error {
	return refusal("broker %d is named as lost, but it answers with its data directory", id)
}

// holdings are the survivors' copies of the partitions.
type holdings struct {
	survivors []metadata.Member
	copies    map[transport.GroupID][]logCopy
	corruptOn map[transport.GroupID][]api.BrokerID
}

func holdingsOf(surveys []survey) holdings {
	all := holdings{copies: map[transport.GroupID][]logCopy{}, corruptOn: map[transport.GroupID][]api.BrokerID{}}
	for _, s := range surveys {
		all.survivors = append(all.survivors, s.Member)
		for _, h := range s.Holdings {
			if h.Corrupt {
				all.corruptOn[h.Group] = slices.Compact(append(all.corruptOn[h.Group], s.Member.Broker))
				continue
			}
			c := logCopy{Member: s.Member, ServerID: h.ServerID, Term: h.Term, LastIndex: h.LastIndex,
				LastTerm: h.LastTerm, NextOffset: int64(h.NextOffset), Committed: int64(h.Committed),
				LastAppended: h.LastAppended}
			for _, server := range h.Servers {
				if server.Suffrage == raft.Voter {
					c.Voters = append(c.Voters, string(server.ID))
				}
			}
			all.copies[h.Group] = append(all.copies[h.Group], c)
		}
	}
	return all
}

// unknown lists the groups that the metadata has never assigned, sorted.
func (h holdings) unknown(s *metadata.State) (groups []transport.GroupID) {
	groups = slices.AppendSeq(slices.Collect(maps.Keys(h.copies)), maps.Keys(h.corruptOn))
	slices.Sort(groups)
	return slices.DeleteFunc(slices.Compact(groups), func(g transport.GroupID) bool { return g < s.NextGroup })
}

// plan decides on each partition that has lost its majority, in the order of their groups.
func (h holdings) plan(s *metadata.State, recreateEmpty bool) (out []metadata.RecoveredPartition) {
	hosts := h.hosts(s)
	for p := range s.AllPartitions() {
		copies := slices.DeleteFunc(slices.Clone(h.copies[p.Group]),
			func(c logCopy) bool { return p.IsQuarantined(c.ServerID) })
		// A surplus replica stays closed, whatever the configuration in its own log says. It can only be forced.
		open := slices.DeleteFunc(slices.Clone(copies), func(c logCopy) bool { return p.Surplus(c.ServerID) })
		if electable(open) || h.canBootstrap(p) {
			continue
		}
		e := metadata.RecoveredPartition{TP: p.TP(), Group: p.Group, Term: forcedTerm(uint64(p.LeaderEpoch), copies),
			CorruptOn: h.corruptOn[p.Group]}
		c, found := best(copies, func(c logCopy) bool { return p.Forced != nil && p.Forced.ServerID == c.ServerID })
		switch {
		case found && awaitsForce(s, p, c):
			continue
		case found:
			e.Action, e.NextOffset = metadata.PartitionForced, c.NextOffset
			e.Survivor = metadata.Replica{Broker: c.Member.Broker, ServerID: c.ServerID}
			e.Behind = !c.votes() || c.LastTerm < uint64(p.LeaderEpoch)
		case h.awaitsRecreation(p):
			continue
		case recreateEmpty && len(hosts) > 0:
			e.Action, e.Survivor.Broker = metadata.PartitionRecreated, hosts[len(out)%len(hosts)]
		default:
			e.Action, e.Term = metadata.PartitionOffline, 0
		}
		out = append(out, e)
	}
	return out
}

// hosts lists the survivors that may get a recreated partition.
func (h holdings) hosts(s *metadata.State) (ids []api.BrokerID) {
	for _, m := range h.survivors {
		if b := s.Brokers[m.Broker]; b != nil && b.Member() == m && !b.Draining {
			ids = append(ids, m.Broker)
		}
	}
	return ids
}

// canBootstrap reports whether a partition that has never had a leader has a majority of its first replicas, which may
// not have their files yet.
func (h holdings) canBootstrap(p *metadata.Partition) bool {
	intact := 0
	for _, r := range p.Initial {
		if slices.Contains(h.survivors, r.Member()) && !p.IsQuarantined(r.ServerID) {
			intact++
		}
	}
	return p.LeaderEpoch == 0 && p.Revision == 0 && 2*intact > len(p.Initial)
}

// awaitsForce reports whether the unfinished recovery has chosen a copy that has yet to lead. The copy may do so at any
// moment, and a leader would ignore a higher term.
func awaitsForce(s *metadata.State, p *metadata.Partition, c logCopy) bool {
	return s.Recovering(p.Group) && p.Forced != nil && p.Forced.ServerID == c.ServerID && c.LastTerm <= p.Forced.Term &&
		p.LeaderEpoch == int32(p.Forced.Term)
}

// awaitsRecreation reports whether an earlier recovery has given the partition to a survivor that has yet to begin it.
func (h holdings) awaitsRecreation(p *metadata.Partition) bool {
	return p.Forced != nil && p.Forced.Term == p.RecreatedTerm && p.LeaderEpoch == int32(p.Forced.Term) &&
		slices.Contains(h.survivors, p.Voters[0].Member()) && !p.IsQuarantined(p.Forced.ServerID)
}

// covers reports whether the latest recovery has done, or will do, all that a plan asks for.
func covers(s *metadata.State, plan *metadata.Recovery) bool {
	last := s.Recovery
	if last == nil || plan.MetadataForced {
		return false
	}
	if slices.ContainsFunc(plan.Lost, func(m metadata.Member) bool { return !s.IsLost(m) }) {
		return false
	}
	if last.Unfinished() {
		return (last.RecreateEmpty || !plan.RecreateEmpty) && !survivorCorrupt(s) && !leavesOut(last, plan)
	}
	return !slices.ContainsFunc(plan.Partitions,
		func(p metadata.RecoveredPartition) bool { return p.Action != metadata.PartitionOffline })
}

// leavesOut reports whether a recovery has chosen its survivors without a partition that has lost its majority since,
// or without a survivor that has appeared since.
func leavesOut(r, plan *metadata.Recovery) bool {
	return r.Phase == metadata.RecoveryReconciling &&
		slices.ContainsFunc(plan.Partitions, func(p metadata.RecoveredPartition) bool {
			e := r.Find(p.Group)
			return e == nil || e.Action == metadata.PartitionOffline && p.Action != metadata.PartitionOffline
		})
}

// survivorCorrupt reports whether a replica that the unfinished recovery has chosen was quarantined since.
func survivorCorrupt(s *metadata.State) bool {
	return slices.ContainsFunc(s.Recovery.Partitions, func(e metadata.RecoveredPartition) bool {
		p := s.PartitionOf(e.Group)
		return p != nil && p.IsQuarantined(e.Survivor.ServerID)
	})
}

// planID is the same in every attempt at one recovery, and differs from the IDs of all earlier ones.
func planID(s *metadata.State, plan *metadata.Recovery) string {
	previous := ""
	if s.Recovery != nil {
		previous = s.Recovery.ID
	}
	sum := sha256.Sum256(fmt.Append(nil, s.ClusterID, previous, plan.Lost, plan.RecreateEmpty))
	return fmt.Sprintf("%x", sum[:6])
}
