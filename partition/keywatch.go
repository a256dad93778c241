package partition

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// errKeyChanged means that a condition has to be evaluated again.
var errKeyChanged = errors.New("the key may have changed")

// keyWatch covers the time from the lookup for a conditional append to its stamp. The lookup sees each batch of the key
// that was stamped before the watch began, and any later one voids the watch.
type keyWatch struct {
	hash      uint32
	last      record.Offset // KeyCondition.Last
	serial    uint64        // sequencer.writer, which changes with the phase
	earlier   chan struct{} // closed when the key's batches in flight have their outcome; nil: there were none
	duplicate bool          // the batch is a retry, so there is no lookup
	touched   bool          // the sequencer's mu guards it

	inTransaction bool          // the lookup took the batch for part of an open transaction
	transaction   record.Offset // its first offset
}

// keyWatches is guarded by the sequencer's mu.
type keyWatches struct {
	byHash map[uint32][]*keyWatch
	count  int
}

// watchKey begins a watch for the batch with a header, unless there are limit watches already.
func (s *sequencer) watchKey(ctx context.Context, c KeyCondition, h record.Header, limit int) (*keyWatch, error) {
	w := &keyWatch{hash: shortHash(c.Key), last: c.Last}
	return w, s.submit(ctx, submission{enter: func(s *sequencer, _ submission) error {
		all := &s.keyWatches
		if all.count >= limit {
			return fmt.Errorf("%s: %w: %d conditional appends", s.name, ErrThrottled, all.count)
		}
		if all.count++; all.byHash == nil {
			all.byHash = map[uint32][]*keyWatch{}
		}
		all.byHash[w.hash], w.serial = append(all.byHash[w.hash], w), s.writer
		if h.Idempotent() {
			_, stored := s.state.remembers(h)
			w.duplicate = stored || s.producers[h.ProducerID].find(h) != nil
		}
		if !w.duplicate {
			w.earlier = s.awaitKey(w.hash, h.ProducerID)
		}
		return nil
	}})
}

// awaitKey returns a channel that closes with the outcome of the newest batch in flight that may have a key, or that
// ends a producer's transaction. It is nil if there is none.
func (s *sequencer) awaitKey(hash uint32, producer int64) chan struct{} {
	for _, p := range slices.Backward(s.inflight.items[s.inflight.head:]) {
		if p.marker && p.header.ProducerID == producer || p.batch && !p.marker && p.keys.mayHave(hash) {
			if p.done == nil {
				p.done = make(chan struct{})
			}
			return p.done
		}
	}
	return nil
}

func (s *sequencer) unwatchKey(w *keyWatch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := &s.keyWatches
	all.count--
	all.byHash[w.hash] = slices.DeleteFunc(all.byHash[w.hash], func(other *keyWatch) bool { return other == w })
	if len(all.byHash[w.hash]) == 0 {
		delete(all.byHash, w.hash)
	}
}

// touch voids the watches of the keys that a batch may have.
func (all *keyWatches) touch(keys *batchKeys) {
	if all.count == 0 {
		return
	}
	void := func(watches []*keyWatch) {
		for _, w := range watches {
			w.touched = true
		}
	}
	if keys.known() {
		for _, hash := range keys.hashes {
			void(all.byHash[hash])
		}
		return
	}
	for _, watches := range all.byHash {
		void(watches)
	}
}

// stillHolds reports whether a condition that the lookup found true is true now. view is of the batch's producer.
func (s *sequencer) stillHolds(w *keyWatch, view producerView) bool {
	if w.touched || w.duplicate || w.serial != s.writer ||
		w.inTransaction && (view.open == nil || view.open.First != w.transaction) {
		return false
	}
	s.state.mu.RLock()
	defer s.state.mu.RUnlock()
	return w.last == NoOffset || w.last >= s.state.logStart
}
