package partition

import (
	"time"

	"github.com/flotilla-log/flotilla/partition/transport"
)

// The reasons for which a leadership ends.
const (
	ReasonReplaced    transport.Reason = "another replica began an election"
	ReasonNoQuorum    transport.Reason = "this broker did not hear a quorum"
	ReasonFailed      transport.Reason = "the replica failed"
	ReasonRequested   transport.Reason = "transferred on request"
	ReasonReassigned  transport.Reason = "transferred for a reassignment"
	ReasonPreferred   transport.Reason = "transferred to the preferred leader"
	ReasonShutdown    transport.Reason = "transferred for a shutdown"
	ReasonBrokerAside transport.Reason = "transferred because this broker was set aside"
	ReasonDiskFull    transport.Reason = "transferred because the disk was full"
)

// startedTransfer is a transfer of leadership that raft has been asked for.
type startedTransfer struct {
	at     time.Time
	term   uint64
	reason transport.Reason
}

// whyNotLeader returns why the leadership of a term has just ended.
func (r *Replica) whyNotLeader(term uint64) transport.Reason {
	t := r.lastTransfer.Load()
	switch {
	case t != nil && t.term == term && time.Since(t.at) < 2*transferMax: // an older one has failed
		return t.reason
	case r.failure.Load() != nil:
		return ReasonFailed
	case r.closing.Load():
		return ""
	case r.elector.LostQuorum(term):
		return ReasonNoQuorum
	}
	return ReasonReplaced
}
