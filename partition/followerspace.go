package partition

import (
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
	space  *spaceGuard
	needed func() bool // the leader has no quorum without this follower
	// replaces is where entries were removed last. Raft cannot go on if those are refused that take their place. It
	// belongs to raft's main goroutine.
	replaces uint64
}

// admit returns ErrStorageFull for entries with records while less than half of the reserve is free.
func (f *followerSpace) admit(logs []*raft.Log) error {
	bytes := 0
	for _, l := range logs {
		if raftlog.IsBatch(l.Type, l.Data) {
			bytes += len(l.Data)
		} else if mayMakeRoom(l) {
			return nil
		}
	}
	if bytes == 0 || logs[0].Index == f.replaces || f.needed() {
		return nil
	}
	return f.space.leave(bytes, f.space.reserve/2)
}

// mayMakeRoom reports whether an entry is one of this package's commands, other than an expiry of producers. Expiries
// free no disk space, and come with ordinary batches for as long as new producers do.
func mayMakeRoom(l *raft.Log) bool {
	own := l.Type == raft.LogCommand && len(l.Data) > 1 && l.Data[0] >= ownCommandMin
	return own && l.Data[1] != commandExpireProducers
}
