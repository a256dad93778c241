package transactions

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// sequencingOf translates the hint in a batch's header.
func (t *Transactions) sequencingOf(h record.Header) partition.Sequencing {
	switch idempotent.HintOf(h) {
	case idempotent.FirstAttempt:
		return partition.SequenceFirstAttempt
	case idempotent.Resumes:
		if t.mayResume() {
			return partition.SequenceResumes
		}
		return partition.SequenceFollows
	case idempotent.Follows:
		return partition.SequenceFollows
	}
	return partition.SequenceFromZero
}

// resumeCheck is the result of allResume for one version of the metadata.
type resumeCheck struct {
	version uint64
	allowed bool
}

// mayResume reports whether a partition may accept a producer that it does not know above sequence number 0.
//
// A leader of release cffa6355 assumes that every sequence begins at 0. It would answer a batch that a resumed one has
// overtaken as a duplicate, and so acknowledge it without storing it.
func (t *Transactions) mayResume() bool {
	s := t.route.Metadata.Latest()
	check := t.resumes.Load()
	if check == nil || check.version != s.Version {
		check = &resumeCheck{version: s.Version, allowed: allResume(s, t.route.ID)}
		t.resumes.Store(check)
	}
	return check.allowed
}

// levelWithoutResuming is the newest feature level of a release in which producers do not resume.
const levelWithoutResuming feature.Level = 10

// allResume reports whether every broker is known to handle resumed sequences. Resuming has no feature level of its
// own, so a broker must support a later level or run the same version as this one.
func allResume(s *metadata.State, self api.BrokerID) bool {
	own := s.Brokers[self]
	if own == nil {
		return false
	}
	for _, b := range s.Brokers {
		if b.Levels.Newest <= levelWithoutResuming && b.Version != own.Version {
			return false
		}
	}
	return true
}
