package queue

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition"
)

// withheldPoll is how often a waiting receiver checks whether a mirror has been promoted, or a pause has ended.
const withheldPoll = 250 * time.Millisecond

// withheld reports whether the log is a mirror or a demoted source. Its messages belong to the other cluster's
// consumers, so none is delivered, settled, expired or dead-lettered here. They can be counted and browsed.
func withheld(log Records) bool {
	m, ok := log.(interface{ ReadOnly() bool })
	return ok && m.ReadOnly()
}

func roleOf(log Records) (state partition.MirrorState) {
	if m, ok := log.(interface{ MirrorState() partition.MirrorState }); ok {
		state = m.MirrorState()
	}
	return state
}

// checkWritable refuses a client's change that the other cluster of a mirror would not get. A proposer calls it again
// when the event is applied. If the partition is still writable then, the event precedes the demotion in the log, and
// the last round of the switchover copies it.
func (s *Service) checkWritable(ev Event) error {
	log := s.cfg.Records()
	if !withheld(log) {
		return nil
	}
	demoted := roleOf(log).Mode == partition.ModeReadOnly
	refused := false
	switch e := ev.(type) {
	case *Settle:
		refused = slices.ContainsFunc(e.Items, func(it Item) bool { return !it.givesBack() })
	case *Prepare, *namedPrepare:
		refused = true
	case *Purge:
		refused = demoted || e.Group == ""
	case *Seek: // a mirror may have subscriptions of its own, and a group that has not begun is at 0 anyway
		refused = demoted && (!e.Begin || e.To > 0)
	case *Copy:
		refused = demoted
	case *Forget: // until Mirror.Seal, an operator may delete what stands in the way of the switchover
		refused = demoted && s.cfg.Machine.isCopied(e.Group)
	}
	if refused {
		return s.errWithheld()
	}
	return nil
}

// givesBack reports whether a settlement only ends a lock early. The other cluster delivers the message anyway.
func (it Item) givesBack() bool {
	return it.Verb == Return || it.Verb == Recall || it.Verb == Release && it.Ms == 0
}

func (s *Service) errWithheld() error {
	return api.Errorf(api.CodePolicyViolation,
		"%s is read-only, because it is a mirror or is being switched over: use the cluster where it is writable",
		s.cfg.Partition.Name())
}
