package election

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/transport"
)

// This file has what an Elector does in each round of claims (transport.Claimant), as leader and as follower.

const (
	// Lease is how long a leader goes on without a quorum that agrees with it: a few rounds of claims.
	Lease = 2 * time.Second
	// SlowLease takes the place of Lease for followers whose brokers are heard all the time and only do not get round
	// to answering. On a machine that is short of processors, giving up all leaderships for that would make more work
	// and no better leaders.
	SlowLease = 5 * Lease
	// lagPause is how long a follower that agrees with its leader may lack entries without getting any. Then raft is
	// made to send again. The pause doubles, and after lagPauses attempts only raft's own, rare, ones remain.
	lagPause  = 400 * time.Millisecond
	lagPauses = 8
	// overtakenFor is how long a leader that hears of a later term waits for a request for votes in that term.
	overtakenFor = 800 * time.Millisecond
)

// lag is a follower that lacks entries.
type lag struct {
	match uint64
	since time.Time // when match was first seen, or raft was last made to send
	tries int
}

// Round implements transport.Claimant. On a leader it finds out whether a quorum still agrees, and whether followers
// wait for entries that were lost on the way. On a follower it finds out whether there is a leader.
//
// The commit index is read before the term. Read afterwards, it could be that of a successor who has replaced entries
// here meanwhile. A follower in the old term would then commit the entries that were replaced.
func (e *Elector) Round() transport.Claim {
	commit := e.raft.CommitIndex()
	term := e.raft.CurrentTerm()
	if e.raft.State() != raft.Leader || e.raft.CurrentTerm() != term {
		e.follow(term)
		return transport.Claim{}
	}
	servers := e.raft.GetConfiguration().Configuration().Servers
	if now := e.now(); !e.confirmed(term, servers) && now.Sub(e.yielded) > Lease {
		e.log.Debug("stepping down: lost contact with the quorum", "term", term)
		e.yielded = now
		e.lostQuorum.Store(term)
		e.group.StepDown(term)
	}
	e.push(term, servers)
	return transport.Claim{Term: term, Commit: commit, Servers: servers}
}

// LostQuorum reports whether this replica has given up the leadership of a term because no quorum agreed with it.
func (e *Elector) LostQuorum(term uint64) bool { return e.lostQuorum.Load() == term }

// follow begins with tries if there is no leader and none are under way. It makes up for events that were missed.
func (e *Elector) follow(term uint64) {
	leader, _ := e.known(e.raft.State())
	if !e.lost(leader, term) {
		return
	}
	e.mu.Lock()
	idle := !e.pending && !e.trying && !e.idle && e.place != placeWaiting
	e.mu.Unlock()
	if idle {
		e.begin(nil, vacancy, Stagger)
	}
}

// lost tells whether a group has no leader, or one that does not lead any more.
func (e *Elector) lost(leader raft.ServerAddress, term uint64) bool {
	return leader == "" || leader != e.group.LocalAddr() && (e.group.Gone(leader) || e.group.Disowned(leader, term))
}

// confirmed tells whether a quorum has agreed with this leader within the Lease.
func (e *Elector) confirmed(term uint64, servers []raft.Server) bool {
	voters, fresh := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID == e.id {
			fresh++
		} else if silence, known := e.group.Silence(s.ID, term); !known || silence <= Lease || silence <= SlowLease &&
			e.group.Hears(s.Address) {
			fresh++
		}
	}
	return voters == 0 || fresh > voters/2
}

// push makes raft send again to followers that are behind, agree with this leader, and get nothing. Entries may have
// been lost with a connection, or refused by a replica that was not open yet. hashicorp/raft would send them with the
// next proposal, or after CommitTimeout, which is long here.
func (e *Elector) push(term uint64, servers []raft.Server) {
	if e.sendAgain == nil {
		return
	}
	if e.term != term {
		e.term, e.lags = term, nil
	}
	last, due := e.raft.LastIndex(), false
	for _, s := range servers {
		if s.ID != e.id && e.behind(s.ID, term, last) {
			due = true
		}
	}
	if due {
		e.sendAgain()
	}
}

// behind says that it is time to send to a follower again.
func (e *Elector) behind(id raft.ServerID, term, last uint64) bool {
	f, _ := e.group.Follower(id, term)
	if f.Match < last {
		if silence, known := e.group.Silence(id, term); known && silence <= Lease/2 {
			return e.lagging(id, f.Match)
		}
	}
	delete(e.lags, id)
	return false
}

// lagging says that it is time to send to a follower again that has as much as match, and is heard.
func (e *Elector) lagging(id raft.ServerID, match uint64) bool {
	now := e.now()
	l := e.lags[id]
	if l == nil {
		if e.lags == nil {
			e.lags = map[raft.ServerID]*lag{}
		}
		e.lags[id] = &lag{match: match, since: now}
		return false
	}
	if l.match != match {
		*l = lag{match: match, since: now}
		return false
	}
	if l.tries >= lagPauses || now.Sub(l.since) < lagPause<<l.tries {
		return false
	}
	l.since = now
	l.tries++
	return true
}

// Following implements transport.Claimant. It reads the commit index before the term, for the same reason as Round.
func (e *Elector) Following() (term uint64, leader raft.ServerAddress, id raft.ServerID, commit uint64) {
	commit = e.raft.CommitIndex()
	term = e.raft.CurrentTerm()
	leader, id = e.raft.LeaderWithID()
	return term, leader, id, commit
}

// LeaderEnded implements transport.Claimant.
func (e *Elector) LeaderEnded() { e.begin(e.look(), 0, Stagger) }

// Overtaken implements transport.Claimant. A leader that hears of a later term becomes a follower, as the Raft paper
// has it, but not at once. The later term may be that of a successor to which leadership is being handed, and which has
// yet to ask for votes. If the leader stepped down before, somebody else might be elected.
func (e *Elector) Overtaken(term uint64) {
	if e.raft.State() != raft.Leader || e.raft.CurrentTerm() >= term {
		return
	}
	now := e.now()
	e.mu.Lock()
	first := e.overtaken != term
	if first {
		e.overtaken, e.overtook = term, now
	}
	wait := first || now.Sub(e.overtook) < overtakenFor
	e.mu.Unlock()
	if !wait {
		e.group.StepDown(term)
	}
}

// Stuck implements transport.Claimant.
func (e *Elector) Stuck() uint64 {
	if e.raft.State() == raft.Candidate {
		return e.raft.CurrentTerm() + 1
	}
	return 0
}

// FirstTerm is the term of a new group's first leader, unless an election has failed.
const FirstTerm = 2
