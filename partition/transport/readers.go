package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// A follower usually learns of a commit from the next append or round of claims. That is too late for a follower that
// serves consumers, so its leader sends it a claim of its own for each commit.

// Expedite makes a leader send its commit index to a follower without delay, for the next d.
func (g *Group) Expedite(id raft.ServerID, d time.Duration) {
	until := g.t.now() + d
	s := &g.claims
	s.mu.Lock()
	for i := range s.peers {
		if s.peers[i].id == id {
			s.peers[i].expedited = until
		}
	}
	g.expedited.Store(max(g.expedited.Load(), int64(until)))
	s.mu.Unlock()
	g.TellExpedited()
}

// TellExpedited is TellCommit for the followers that were passed to Expedite. It is cheap if there are none.
func (g *Group) TellExpedited() {
	if g.before(g.expedited.Load()) {
		g.tellCommit(func(p *claimed) bool { return g.before(int64(p.expedited)) })
	}
}

// ExpectReaders marks this follower as one that serves consumers, for the next d.
func (g *Group) ExpectReaders(d time.Duration) { g.readers.Store(int64(g.t.now() + d)) }

// HasReaders reports whether the last call of ExpectReaders is still in effect.
func (g *Group) HasReaders() bool { return g.before(g.readers.Load()) }

// before reports whether a deadline of the transport's clock is set and has not passed.
func (g *Group) before(deadline int64) bool { return deadline != 0 && int64(g.t.now()) < deadline }
