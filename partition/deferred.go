package partition

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/shim"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
)

// GetLog implements raft.LogStore.
//
// Raft reads many entries at a time, whatever their size, to send them to a follower or to apply them. So it gets only
// the headers of large entries that are on the disk. The transport reads the rest when there is room for it on the
// connection, and the state machine when it is the entry's turn (replay.go). Both verify the header then. A follower
// that compares its log with the leader's gets whole, verified entries.
//
// Raft panics if it cannot read an entry that it needs. Here the log is poisoned instead, which makes the replica fail,
// and raft's goroutine ends.
func (g *logGuard) GetLog(index uint64, out *raft.Log) error {
	err := g.read(index, out)
	if err == raft.ErrLogNotFound && g.appliesAsFollower(index) {
		// A snapshot has replaced the log, and raft has given up restoring it, after an error or at its shutdown.
		err = fmt.Errorf("%w: entry %d is to be applied, and is not in the log", raftlog.ErrOutOfStep, index)
	}
	if err == nil || err == raft.ErrLogNotFound {
		return err
	}
	if !errors.Is(err, raftlog.ErrClosed) {
		_ = g.Poison(err)
	}
	shim.End()
	return err
}

func (g *logGuard) appliesAsFollower(index uint64) bool {
	node := g.Node()
	return node != nil && node.State() != raft.Leader && index > node.AppliedIndex() && index <= node.CommitIndex()
}

func (g *logGuard) read(index uint64, out *raft.Log) error {
	node := g.Node()
	if node != nil && node.State() == raft.Follower {
		// The state machine keeps nothing of a batch without extensions, so the batch's buffer can be recycled.
		if borrowed := g.Log.BorrowBatch(index, out); borrowed {
			transport.MarkBorrowed(out)
			return nil
		}
	}
	if cached := g.Log.GetCached(index, out); cached {
		return nil
	}
	if node == nil {
		return g.Log.GetLog(index, out)
	}
	// Raft moves its commit index before it reads entries to apply them, and its applied index afterwards.
	toApply := index > node.AppliedIndex() && index <= node.CommitIndex()
	if !toApply && node.State() != raft.Leader {
		return g.Log.GetLog(index, out)
	}
	if index <= node.AppliedIndex() && !toApply {
		return g.readForFollower(index, out)
	}
	return g.readDeferred(index, out, toApply)
}

// readForFollower may wait for the disk's scheduler. On a leader, only replication reads entries that are applied.
func (g *logGuard) readForFollower(index uint64, out *raft.Log) (err error) {
	g.readBacklog(func() { err = g.readDeferred(index, out, false) })
	return err
}

func (g *logGuard) readDeferred(index uint64, out *raft.Log, toApply bool) error {
	size, err := g.Log.GetHeader(index, out)
	switch {
	case err != nil:
		return err
	case size > 0 && out.Type != raft.LogCommand: // raft acts on the type, which nothing has verified
		return g.Log.GetLog(index, out)
	case size > 0:
		transport.Defer(out, size)
	case toApply && out.Type == raft.LogCommand && len(out.Data) >= replayDeferMin:
		transport.Defer(out, len(out.Data)+len(out.Extensions))
	}
	return nil
}

// FirstIndex implements raft.LogStore. The answer is that there are no entries. That is so when raft asks after the
// installation of a snapshot. Otherwise it asks for the sake of a metric that nobody collects: every ten seconds each
// leader would read its oldest entry, most likely from the disk.
func (*logGuard) FirstIndex() (uint64, error) { return 0, nil }
