package transport

import "github.com/hashicorp/raft"

// Reason says why a leadership has begun or ended. It is text for an operator, and nothing depends on it.
type Reason string

// The reasons for which a replica stands for election.
const (
	ReasonNoLeader    Reason = "no leader was known"
	ReasonUnreachable Reason = "the leader's broker was unreachable or silent"
	ReasonSetAside    Reason = "the leader's broker was set aside"
	ReasonUncommitted Reason = "the leader did not commit what its followers had stored"
	ReasonSteppedDown Reason = "the leader had stepped down"
	ReasonTransfer    Reason = "the leader transferred its leadership"
	ReasonTimeout     Reason = "Raft's election timeout passed"
)

// candidacy is why this replica has last stood for election.
type candidacy struct {
	reason Reason
	leader raft.ServerAddress // that it was to replace; "": none was known
	term   uint64             // before the election
}

// noteCampaign records the evidence on which this replica is about to stand for election.
func (g *Group) noteCampaign() {
	fn := g.claimant.Load()
	if fn == nil {
		return
	}
	term, leader, _, _ := (*fn).Following()
	reason := ReasonNoLeader
	switch {
	case leader == "":
	case g.Gone(leader):
		reason = ReasonUnreachable
	default:
		if why := g.whyDisowned(leader, term); why != "" {
			reason = why
		}
	}
	g.candidacy.Store(&candidacy{reason: reason, leader: leader, term: term})
}

// noteTransfer records that a leader has asked a group's replica to take over.
func (t *Transport) noteTransfer(id GroupID, leader raft.ServerAddress) {
	g := t.group(id)
	if g == nil {
		return
	}
	if fn := g.claimant.Load(); fn != nil {
		term, _, _, _ := (*fn).Following()
		g.candidacy.Store(&candidacy{reason: ReasonTransfer, leader: leader, term: term})
	}
}

// TakeCandidacy returns why this replica has stood for the election that it has just won, and the leader that it has
// replaced, if it knew one. It is called once for each leadership.
func (g *Group) TakeCandidacy() (reason Reason, replaced raft.ServerAddress) {
	c := g.candidacy.Swap(nil)
	g.claims.mu.Lock()
	defer g.claims.mu.Unlock()
	if c == nil || c.term < g.claims.leaderTerm { // another replica has won that election
		return ReasonTimeout, ""
	}
	return c.reason, c.leader
}
