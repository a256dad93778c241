package replicas

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition"
)

// keyIndexWaitMax bounds the wait of a move for a key index, which may depend on the object store.
const keyIndexWaitMax = 10 * time.Minute

// lacksKeyIndex reports whether another replica would refuse calls by key that the leader can serve.
func lacksKeyIndex(leader *partition.Replica, other Status) bool {
	return other.Indexing && leader.KeyIndexStatus().Ready && leader.StorageFull() == nil
}

// moveAwaitsKeyIndex reports whether a move waits for a replica that has the log. The replacement of a lost voter does
// not wait, because durability comes first.
func (h *Replica) moveAwaitsKeyIndex(leader *partition.Replica, other Status, now time.Time) bool {
	if !lacksKeyIndex(leader, other) {
		return false
	}
	_, p := h.Assigned()
	return h.duties.mayAwaitKeyIndex(leader.Status().Followers, len(p.Replicas), now)
}

func (d *duties) mayAwaitKeyIndex(followers []partition.Follower, wanted int, now time.Time) bool {
	if d.indexingSince.IsZero() {
		d.indexingSince = now
	}
	voters := 1
	for _, f := range followers {
		if f.Server.Suffrage == raft.Voter && !f.Gone {
			voters++
		}
	}
	return voters >= wanted && now.Sub(d.indexingSince) < keyIndexWaitMax
}
