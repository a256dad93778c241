package partition

import (
	"fmt"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// producerView is what the sequencer knows of a producer when a batch arrives: what it wrote, applied or in flight.
type producerView struct {
	known bool
	owned bool // its user is known, or will be when its batches in flight are applied
	epoch int16
	wrote bool                 // with this epoch: a marker may begin a new one
	next  int32                // the sequence number that follows; 0 if it has not written
	open  *raftlog.Transaction // nil: none
	// complete says that the partition is known to have every batch of the epoch, from sequence number 0 on.
	complete bool
}

// completeWith reports whether the sequence is complete after a batch.
func (v producerView) completeWith(h record.Header) bool {
	if !v.wrote || h.ProducerEpoch != v.epoch {
		return h.BaseSequence == 0
	}
	return v.complete && h.BaseSequence == v.next
}

// appended is the view after a batch, which may begin a transaction.
func (v producerView) appended(h record.Header, begins *raftlog.Transaction) producerView {
	if begins != nil {
		v.open = begins
	}
	v.owned, v.complete = true, v.completeWith(h)
	v.known, v.epoch, v.wrote, v.next = true, h.ProducerEpoch, true, record.AddSequence(h.LastSequence(), 1)
	return v
}

// ended is the view after a marker with an epoch.
func (v producerView) ended(epoch int16) producerView {
	v.open = nil
	if epoch > v.epoch {
		v.epoch, v.wrote, v.next = epoch, false, 0
	}
	return v
}

// checkSequence decides whether a batch continues its producer's sequence (KIP-98), given that it is none of the
// remembered batches.
//
// The partition has lost track of a producer that it does not know, or whose last batches a recovery has lost. Such a
// producer continues only with SequenceResumes. Otherwise the second of two batches in flight could be accepted where
// the first was refused, and the first could never follow.
func (s *sequencer) checkSequence(v producerView, h record.Header, how Sequencing) error {
	beginsEpoch := !v.wrote || h.ProducerEpoch > v.epoch
	switch {
	case v.known && h.ProducerEpoch < v.epoch:
		return fmt.Errorf("producer %d: %w: epoch %d, and %d has written", h.ProducerID, ErrProducerFenced,
			h.ProducerEpoch, v.epoch)
	case beginsEpoch && h.BaseSequence == 0, !beginsEpoch && h.BaseSequence == v.next:
		return nil
	case !beginsEpoch && isOld(h, v.next):
		return oldBatch(v, h, how)
	case !v.known || s.lostBatches(h.ProducerID):
		if how == SequenceResumes {
			return nil
		}
		return s.unknownProducer(h)
	case beginsEpoch:
		return fmt.Errorf("producer %d: epoch %d is new, so its sequence begins at 0: %w: got %d", h.ProducerID,
			h.ProducerEpoch, ErrOutOfOrderSequence, h.BaseSequence)
	}
	return outOfOrder(v, h)
}

func outOfOrder(v producerView, h record.Header) error {
	return fmt.Errorf("producer %d: %w: expected %d, got %d", h.ProducerID, ErrOutOfOrderSequence, v.next, h.BaseSequence)
}

// oldBatch refuses a batch from before the producer's next sequence number. Clients take ErrDuplicateSequence for a
// success, so a producer that may have resumed behind the batch gets it only if its sequence is known to be complete.
func oldBatch(v producerView, h record.Header, how Sequencing) error {
	mayHaveResumed := how == SequenceResumes || how == SequenceFollows
	if mayHaveResumed && !v.complete {
		return outOfOrder(v, h)
	}
	return fmt.Errorf("producer %d: %w: %d to %d was stored long ago", h.ProducerID, ErrDuplicateSequence, h.BaseSequence,
		h.LastSequence())
}

// producerEpoch is one epoch of a producer ID.
type producerEpoch struct {
	id    int64
	epoch int16
}

// checkFirstAttempt refuses a batch that would pass for a duplicate, although its sender has not sent it before. The
// batches behind it are refused as well: one of them could continue the other writer's sequence, and so overtake it.
// They come directly behind, so the sequencer remembers only the last such producer.
func (s *sequencer) checkFirstAttempt(h record.Header) error {
	v, who := s.viewProducer(h.ProducerID), producerEpoch{h.ProducerID, h.ProducerEpoch}
	behind := sequenceDistance(h.BaseSequence, v.next)
	taken := v.wrote && v.epoch == h.ProducerEpoch && behind > 0 && behind < sequenceHalf
	if !taken && s.contested != who {
		return nil
	}
	s.contested = who
	return fmt.Errorf("producer %d: %w: another writer has used its epoch %d", h.ProducerID, ErrProducerFenced,
		h.ProducerEpoch)
}

func (s *sequencer) unknownProducer(h record.Header) error {
	s.state.mu.RLock()
	defer s.state.mu.RUnlock()
	return &UnknownProducerError{ProducerID: h.ProducerID, Sequence: h.BaseSequence, LogStart: s.state.logStart}
}

// isOld says whether all of the batch lies before next. Sequence numbers wrap: what is up to half of the space behind
// counts as before.
func isOld(h record.Header, next int32) bool {
	behind := sequenceDistance(h.BaseSequence, next)
	return behind > 0 && behind < sequenceHalf && h.Count <= behind
}

// sequenceDistance is how many steps lead from a to b, modulo 2^31.
func sequenceDistance(a, b int32) int32 { return (b - a) & 0x7FFFFFFF }
