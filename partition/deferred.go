package partition

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/shim"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
)

// GetLog implements raft.LogStore.
//
// A leader reads entries that it has applied for one reason only: to send them to a follower. For each follower, raft
// reads as many entries at a time as it has room for in its queue. So raft gets only the headers of large entries that
// are on the disk. The transport reads the rest when there is room for it on the connection. Entries that are not
// applied yet are read whole, as the state machine needs them. Raft applies in order and moves its index afterwards.
//
// Raft panics if it cannot read an entry that it needs. Here the log is poisoned instead, which makes the replica fail,
// and raft's goroutine ends.
func (g *logGuard) GetLog(index uint64, out *raft.Log) error {
	err := g.read(index, out)
	if err == nil || err == raft.ErrLogNotFound {
		return err
	}
	if !errors.Is(err, raftlog.ErrClosed) {
		_ = g.Poison(err)
	}
	shim.End()
	return err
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
	if node == nil || index > node.AppliedIndex() || node.State() != raft.Leader {
		return g.Log.GetLog(index, out)
	}
	size, err := g.Log.GetHeader(index, out)
	if err == nil && size > 0 {
		transport.Defer(out, size)
	}
	return err
}

// FirstIndex implements raft.LogStore. The answer is that there are no entries. That is so when raft asks after the
// installation of a snapshot. Otherwise it asks for the sake of a metric that nobody collects: every ten seconds each
// leader would read its oldest entry, most likely from the disk.
func (*logGuard) FirstIndex() (uint64, error) { return 0, nil }
