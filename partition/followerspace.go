package partition

import (
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/raftlog"
)

// followerSpace keeps a follower from filling the last of its disk with records. A leader that has space goes on
// without it. On a disk without any space, nothing could make room again: the broker could neither store the deletion
// of a topic, nor the checkpoint that replaces a log which retention has passed.
//
// Records that cannot be committed without this follower are stored all the same. Else they would hold up all that
// comes behind them, also what makes room.
type followerSpace struct {
	space   *spaceGuard
	refused atomic.Uint64 // the entry that was refused last, before it was committed
	needed  atomic.Uint64 // entries that begin with this one are stored
}

// admit returns ErrStorageFull for entries with records while less than half of the reserve is free.
func (f *followerSpace) admit(logs []*raft.Log) error {
	bytes := 0
	for _, l := range logs {
		if raftlog.IsBatch(l.Type, l.Data) {
			bytes += len(l.Data)
		} else if l.Type == raft.LogCommand && len(l.Data) > 0 && l.Data[0] >= ownCommandMin {
			return nil // it makes room
		}
	}
	if bytes == 0 || logs[0].Index == f.needed.Load() {
		return nil
	}
	return f.space.leave(bytes, f.space.reserve/2)
}

// noteRefusal is told of the first entry that was refused, and of the leader's commit index in that request. If the
// leader sends an entry again and has not committed it meanwhile, it has no quorum without this follower.
func (f *followerSpace) noteRefusal(first, committed uint64) {
	if committed < first && f.refused.Swap(first) == first {
		f.needed.Store(first)
	}
}
