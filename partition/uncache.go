package partition

import (
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/raftlog"
)

// A follower writes each record and never reads it again. With three replicas, its files would take two thirds of the
// page cache from the partitions whose consumers this broker serves. So a follower lets go of what it has applied, and
// the kernel uses the same few pages again and again. The price is that a new leader reads from the disk for consumers
// that are behind. Compacted topics stay in the cache, as each replica reads them for its next pass. So do topics with
// a key index.
//
// A follower also drops what it has applied from the log's tail cache, in all topics (Replica.applied).
// A follower with a read lease keeps both caches, as a leader does.

// uncacheStep is how many bytes a follower applies before it lets go of those of the step before. So the newest stay,
// for the moment at which it becomes the leader.
const uncacheStep = 2 << 20

// uncacher drops the entries of a follower from the page cache.
type uncacher struct {
	work  lazy
	bytes int64 // applied since work was woken; only the state machine's goroutine uses it

	dropped, next raftlog.Index // only work's: the entries before these have gone, and go next
}

// applied must not block.
func (u *uncacher) applied(bytes int64) {
	if u.bytes += bytes; u.bytes >= uncacheStep {
		u.bytes = 0
		u.work.wakeUp()
	}
}

func (r *Replica) follows() bool { return r.started.Load() && r.raft.State() == raft.Follower }

// unread reports whether this replica is a follower that serves no consumers.
func (r *Replica) unread() bool { return r.follows() && !r.group.HasReaders() }

func (r *Replica) uncache() {
	u := &r.uncacher
	if s := r.settings.Load(); r.unread() && !r.compacts(s) && !s.KeyIndex {
		r.log.Uncache(u.dropped, u.next)
	}
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	u.dropped, u.next = u.next, r.state.applied
}
