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
}

// appended is the view after a batch, which may begin a transaction.
func (v producerView) appended(h record.Header, begins *raftlog.Transaction) producerView {
	if begins != nil {
		v.open = begins
	}
	v.owned = true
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
// Unlike Kafka, a producer that is not known must begin at 0: with several batches in flight, the second could
// otherwise be accepted where the first was lost, and the first could never follow. A producer that was forgotten (7
// days of silence) has to take a new ID.
func (s *sequencer) checkSequence(v producerView, h record.Header) error {
	switch {
	case !v.known && h.BaseSequence != 0:
		return s.unknownProducer(h)
	case !v.known:
		return nil
	case h.ProducerEpoch < v.epoch:
		return fmt.Errorf("producer %d: %w: epoch %d, and %d has written", h.ProducerID, ErrProducerFenced,
			h.ProducerEpoch, v.epoch)
	case (h.ProducerEpoch > v.epoch || !v.wrote) && h.BaseSequence != 0:
		if s.lostBatches(h.ProducerID) {
			return s.unknownProducer(h)
		}
		return fmt.Errorf("producer %d: epoch %d is new, so its sequence begins at 0: %w: got %d", h.ProducerID,
			h.ProducerEpoch, ErrOutOfOrderSequence, h.BaseSequence)
	case h.ProducerEpoch > v.epoch, !v.wrote, h.BaseSequence == v.next:
		return nil
	case isOld(h, v.next):
		return fmt.Errorf("producer %d: %w: %d to %d was stored long ago", h.ProducerID, ErrDuplicateSequence, h.BaseSequence,
			h.LastSequence())
	case s.lostBatches(h.ProducerID): // some clients give up for good after any other error
		return s.unknownProducer(h)
	}
	return fmt.Errorf("producer %d: %w: expected %d, got %d", h.ProducerID, ErrOutOfOrderSequence, v.next, h.BaseSequence)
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
