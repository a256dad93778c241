package transactions

import (
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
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
		if t.route.Metadata.Level() >= feature.ResumedProducers {
			return partition.SequenceResumes
		}
		return partition.SequenceFollows
	case idempotent.Follows:
		return partition.SequenceFollows
	}
	return partition.SequenceFromZero
}
