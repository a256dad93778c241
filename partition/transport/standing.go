package transport

import (
	"errors"
	"maps"
	"time"

	"github.com/hashicorp/raft"
)

// This file has the evidence against a leader whose broker is heard: the broker is sick, or the leader commits nothing.
// Like all evidence, it leads only to pre-votes, so nothing happens unless a quorum without the leader agrees.

// Standing is the part that the replicas of a broker take in elections. Each value includes those before it.
type Standing uint8

// The standings.
const (
	InService Standing = iota
	SetAside           // its replicas stand for election after all others
	Deposed            // followers that are in service replace its leaders
	Hung               // it may store no term or vote: all followers replace its leaders, and it stands last
)

// A leader may go on with claims for uncommittedMin without committing an entry that a follower has stored. A follower
// whose own disk is saturated would do no better as the leader. It allows uncommittedFactor times the wait that it has
// repeatedly had for that disk, up to uncommittedMax.
const (
	uncommittedMin, uncommittedMax = 5 * time.Second, 30 * time.Second
	uncommittedFactor              = 8
)

func (t *Transport) uncommittedLimit() time.Duration {
	return min(max(uncommittedFactor*t.flushTimes.repeatedWait(), uncommittedMin), uncommittedMax)
}

var errHung = errors.New("the broker's disk hangs")

// SetStandings replaces the standings of all brokers, including this one. Those without an entry are InService. The
// caller must not change the map afterwards, and calls must not overlap.
//
// Calls that are under way to a broker that becomes Hung fail with ErrConnLost, because they may never be answered.
func (t *Transport) SetStandings(standings map[raft.ServerAddress]Standing) {
	var before map[raft.ServerAddress]Standing
	if old := t.standings.Load(); old != nil {
		before = *old
	}
	if maps.Equal(before, standings) {
		return
	}
	t.standings.Store(&standings)
	for peer, s := range standings {
		if s == Hung && before[peer] != Hung {
			t.spawn(func() { t.failCalls(peer) }) // closing TLS can block
		}
	}
	t.claims.wakeUp() // followers check their leaders in each round
}

func (t *Transport) failCalls(peer raft.ServerAddress) {
	for _, c := range t.connsWith(peer) {
		if c.dialled && c.purpose == purposeCall {
			c.fail(errHung)
		}
	}
}

// Standing returns what SetStandings has said about a broker.
func (t *Transport) Standing(broker raft.ServerAddress) Standing {
	if all := t.standings.Load(); all != nil {
		return (*all)[broker]
	}
	return InService
}

// Standing is Transport.Standing.
func (g *Group) Standing(broker raft.ServerAddress) Standing { return g.t.Standing(broker) }

// deposes reports whether the followers on this broker replace the leaders on another. Brokers that are set aside
// leave one another alone, or a group that has no other replicas would elect leaders for ever.
func (t *Transport) deposes(leader raft.ServerAddress) bool {
	s := t.Standing(leader)
	return s == Hung || s == Deposed && t.Standing(t.cfg.Local) == InService
}

// DeposeStalledLeaders sets whether followers replace a leader that goes on with claims, but does not commit the
// entries that they have stored. By default they do not.
func (t *Transport) DeposeStalledLeaders(on bool) { t.deposesStalled.Store(on) }

// uncommitted is a follower's record of the entries that it has acknowledged to its leader.
type uncommitted struct {
	term   uint64
	stored uint64 // the last index that this follower has acknowledged in the term
	commit uint64 // the highest commit index that the leader has claimed
	// claims have left stored entries uncommitted, without progress. The first of them came at since.
	claims int
	since  time.Duration
}

// acknowledged notes that the entries of a request are durable here.
func (g *Group) acknowledged(req *raft.AppendEntriesRequest) {
	s := &g.claims
	s.mu.Lock()
	defer s.mu.Unlock()
	u := &s.uncommitted
	if req.Term > u.term {
		*u = uncommitted{term: req.Term}
	}
	if req.Term == u.term {
		u.stored = max(u.stored, lastIndex(req))
	}
}

func (u *uncommitted) claimed(term, commit uint64, now time.Duration) {
	if term != u.term {
		return
	}
	if commit > u.commit || commit >= u.stored {
		u.commit = max(u.commit, commit)
		u.claims = 0
		return
	}
	if u.claims == 0 {
		u.since = now
	}
	u.claims++
}

// stalled needs both the time and the claims that belong to it, so a pause of either broker is no stall.
func (u *uncommitted) stalled(term uint64, now, limit, claimEvery time.Duration) bool {
	return u.term == term && u.claims > int(limit/claimEvery) && now-u.since >= limit
}
