package shim

import (
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Guard watches what becomes of the entries that raft stores. A raft.LogStore embeds it, tells it of each StoreLogs,
// and gives its CheckResponse to the transport. The zero value is ready. Any goroutine may call its methods.
type Guard struct {
	node   atomic.Value          // a *raft.Raft; each importing package would compile an atomic.Pointer of it again
	failed atomic.Pointer[error] // of the latest StoreLogs
}

// Started is told of the raft that uses the log, once it runs.
func (g *Guard) Started(r *raft.Raft) { g.node.Store(r) }

// Node is the raft that uses the log; nil until Started.
func (g *Guard) Node() *raft.Raft {
	node, _ := g.node.Load().(*raft.Raft)
	return node
}

// Stored is told what came of a StoreLogs. It returns true if raft must not go on: it leads, and the entry of a new
// configuration could not be stored. A leader of raft uses the configuration all the same. It counts votes by it, takes
// it for committed with whatever comes to stand at its index, and makes the next change on top of it, two steps from
// what the others have. Quorums of those two need not meet.
func (g *Guard) Stored(logs []*raft.Log, err error) (mustStop bool) {
	if err == nil {
		g.failed.Store(nil)
		return false
	}
	g.failed.Store(new(err))
	node := g.Node()
	isConfiguration := func(l *raft.Log) bool { return l.Type == raft.LogConfiguration }
	return node != nil && node.State() == raft.Leader && slices.ContainsFunc(logs, isConfiguration)
}

// CheckResponse is a follower's last look at an answer before it leaves. A follower that cannot write, as its disk is
// full, answers "no", which a leader of raft takes for a log that does not match: it goes back entry by entry, and in
// the end sends a snapshot to a follower that lacks nothing. An error makes it try the same again. A log that does not
// match sets NoRetryBackoff. That answer has to pass, whatever failed before, or nothing would ever be written that
// could succeed.
func (g *Guard) CheckResponse(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if resp.Success || resp.NoRetryBackoff || resp.Term != req.Term || len(req.Entries) == 0 {
		return nil
	}
	if err := g.failed.Load(); err != nil {
		return *err
	}
	return nil
}
