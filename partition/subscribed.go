package partition

import (
	"math"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Subscribed is a Keeper with named subscriptions.
type Subscribed interface {
	// OldestSubscribed is the first offset that a subscription has not settled, or the largest offset. It may be called
	// from any goroutine.
	OldestSubscribed() record.Offset
}

// firstSubscribed is the first offset that a mirror keeps for the subscriptions of its own cluster. Unlike firstNeeded,
// it ignores a queue's own workers and the subscriptions that have not begun, because the source keeps their messages.
func (r *Replica) firstSubscribed() record.Offset {
	first := record.Offset(math.MaxInt64)
	if m, ok := r.cfg.Machine.(Subscribed); ok && r.settings.Load().KeepUnsettled {
		first = m.OldestSubscribed()
	}
	return min(first, r.firstNeeded(&Settings{}))
}

// HeldBack reports whether a subscription keeps a mirror from deleting records that its source has deleted.
func (r *Replica) HeldBack() bool {
	return r.Mirrored() && r.firstSubscribed() < record.Offset(r.sourceStart.Load())
}
