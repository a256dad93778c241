package transactions

import (
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// sequencingOf translates the hint in a batch's header.
func sequencingOf(h record.Header) partition.Sequencing {
	switch idempotent.HintOf(h) {
	case idempotent.FirstAttempt:
		return partition.SequenceFirstAttempt
	case idempotent.Resumes:
		return partition.SequenceResumes
	case idempotent.Follows:
		return partition.SequenceFollows
	}
	return partition.SequenceFromZero
}
