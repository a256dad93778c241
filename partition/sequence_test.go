package partition

import (
	"errors"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// sequenceSender appends single records of producer 7, and checks the outcomes. A batch without an error must be new.
func sequenceSender(t *testing.T, c *cluster) func(how Sequencing, epoch int16, sequence int32, want error) {
	return func(how Sequencing, epoch int16, sequence int32, want error) {
		t.Helper()
		batch := recordtest.Strings([]string{"v"}, recordtest.Producer(7, epoch, sequence))
		res, err := c.leader().rep.Append(testContext(t), AppendRequest{Batch: batch, Sequencing: how})
		if !errors.Is(err, want) || res.Duplicate {
			t.Fatalf("epoch %d, sequence %d: got %+v, %v; want %v", epoch, sequence, res, err, want)
		}
	}
}

func TestUnknownProducerResumes(t *testing.T) {
	send := sequenceSender(t, newCluster(t, 1))
	for _, how := range []Sequencing{SequenceFromZero, SequenceFirstAttempt, SequenceFollows} {
		send(how, 3, 10, ErrOutOfOrderSequence)
	}
	send(SequenceResumes, 3, 10, nil)
	send(SequenceFollows, 3, 11, nil)
	send(SequenceResumes, 3, 13, ErrOutOfOrderSequence)
	send(SequenceResumes, 4, 1, ErrOutOfOrderSequence)
	send(SequenceResumes, 2, 12, ErrProducerFenced)
	send(SequenceResumes, 3, 9, ErrOutOfOrderSequence) // it was never stored, so it is no duplicate

	for sequence := range int32(rememberedBatches + 1) {
		send(SequenceResumes, 4, sequence, nil)
	}
	send(SequenceResumes, 4, 0, ErrDuplicateSequence)
}

func TestProducerResumesAfterLostBatches(t *testing.T) {
	for _, epoch := range []int16{0, 1} {
		c := newCluster(t, 1)
		send := sequenceSender(t, c)
		send(SequenceResumes, 0, 0, nil)
		c.skipTo(1 + record.RecoveryGap)
		send(SequenceFollows, epoch, 6, ErrOutOfOrderSequence)
		send(SequenceResumes, epoch, 5, nil)
		send(SequenceFollows, epoch, 6, nil)
		send(SequenceResumes, epoch, 8, ErrOutOfOrderSequence)
		send(SequenceResumes, epoch, 3, ErrOutOfOrderSequence) // it is lost, so it is no duplicate
	}
}

func TestFirstAttemptIsNoDuplicate(t *testing.T) {
	for _, foreign := range []int32{1, rememberedBatches + 1} {
		send := sequenceSender(t, newCluster(t, 1))
		for sequence := range foreign {
			send(SequenceFromZero, 0, sequence, nil)
		}
		send(SequenceFirstAttempt, 0, 0, ErrProducerFenced)
		send(SequenceFirstAttempt, 0, foreign, ErrProducerFenced) // it would overtake the refused batch
		send(SequenceFirstAttempt, 1, 0, nil)
		send(SequenceFirstAttempt, 1, 1, nil)
		send(SequenceFirstAttempt, 1, 3, ErrOutOfOrderSequence)
	}
}
