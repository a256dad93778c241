package election

import (
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/transport"
)

// position is the end of a log.
type position struct{ index, term uint64 }

// ahead is the comparison of section 5.4.1 of the Raft paper.
func (p position) ahead(of position) bool {
	return p.term > of.term || p.term == of.term && p.index > of.index
}

// situation is what a replica sees of its group.
type situation struct {
	state  raft.RaftState
	term   uint64
	leader raft.ServerAddress // "": none known
	stale  bool               // raft believes in a leader although it stands for election: see known
	vacant bool               // no leader is known, or its broker is gone, or says that it does not lead
	voters []raft.Server      // in the configuration's order
	others []raft.Server      // voters but for this one
	quorum int
	ranks  []int    // by index in voters: whose turn it is to try, 0 first; -1: its broker is gone
	rank   int      // this replica's; -1: it has no vote
	last   position // only lookWithLog's
}

func (s *situation) rankOf(voter int) int { return s.ranks[voter] }

// look reads raft's state, one part after the other. The parts may not fit together, so a try checks the situation
// again, and raft has the last word.
func (e *Elector) look() *situation {
	s := &situation{state: e.raft.State(), term: e.raft.CurrentTerm(), rank: -1}
	s.leader, s.stale = e.known(s.state)
	s.vacant = s.state != raft.Leader && e.lost(s.leader, s.term)
	if !s.vacant {
		return s
	}
	s.takeTurns(e)
	return s
}

// lookWithLog is look with the end of the log.
func (e *Elector) lookWithLog() *situation {
	s := e.look()
	if s.vacant {
		s.last.index, s.last.term = e.raft.LastEntry()
	}
	return s
}

// known returns the leader that raft believes in, given its state. A candidate follows nobody.
//
// There is one exception. A raft that was told to stand (TimeoutNow) may handle a heartbeat of its old leader before
// its term is raised. It then believes in that leader again, and refuses pre-votes until somebody is elected. Such a
// leader is stale.
func (e *Elector) known(state raft.RaftState) (leader raft.ServerAddress, stale bool) {
	leader, _ = e.raft.LeaderWithID()
	if state == raft.Candidate {
		return "", leader != ""
	}
	return leader, false
}

// takeTurns ranks the voters whose brokers are not gone. Those that are set aside come last.
func (s *situation) takeTurns(e *Elector) {
	next, servers := 0, e.raft.GetConfiguration().Configuration().Servers
	s.voters, s.others = make([]raft.Server, 0, len(servers)), make([]raft.Server, 0, len(servers))
	s.ranks = make([]int, 0, len(servers))
	for _, server := range servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		s.voters = append(s.voters, server)
		self := server.ID == e.id
		rank := -1
		lost := server.Address == s.leader || e.group.Gone(server.Address) // a leader that is lost has no first claim
		if self || !lost {
			rank = next
			next++
			standing := e.standingOf(server.Address)
			if standing != transport.InService {
				rank += len(servers)
			}
			if standing == transport.Hung {
				rank += int(hungDelay / Stagger)
			}
		}
		s.ranks = append(s.ranks, rank)
		if self {
			s.rank = rank
		} else {
			s.others = append(s.others, server)
		}
	}
	s.quorum = len(s.voters)/2 + 1
}

// standingOf returns the standing of a broker, if the Group knows of standings.
func (e *Elector) standingOf(broker raft.ServerAddress) transport.Standing {
	if g, ok := e.group.(standings); ok {
		return g.Standing(broker)
	}
	return transport.InService
}

// standings is an optional part of a Group.
type standings interface {
	Standing(raft.ServerAddress) transport.Standing
}

var _ standings = (*transport.Group)(nil)

// WithStats is a Raft whose log nobody else can be asked about: hashicorp/raft shows the term of the last entry among
// all its statistics only, which take a while.
type WithStats struct{ *raft.Raft }

// LastEntry implements Raft.
func (r WithStats) LastEntry() (index, term uint64) {
	stats := r.Stats()
	n := func(key string) uint64 { v, _ := strconv.ParseUint(stats[key], 10, 64); return v }
	index, term = n("last_log_index"), n("last_log_term")
	if snapshot := n("last_snapshot_index"); snapshot > index {
		return snapshot, n("last_snapshot_term")
	}
	return index, term
}
