package partition

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/flotilla-log/flotilla/partition/internal/keyindex"
	"github.com/flotilla-log/flotilla/proto/record"
)

// NoOffset is the last offset of a key without records.
const NoOffset record.Offset = -1

// KeyCondition lets a batch be appended only if the newest record of a key is at an offset. All records of the batch
// must have that key. The records of the batch's own transaction count.
type KeyCondition struct {
	Key  []byte
	Last record.Offset // or NoOffset
}

// KeyConflictError has the key's last offset at a moment during the call. It wraps ErrKeyConflict.
type KeyConflictError struct {
	Name             string
	Expected, Actual record.Offset
}

// Error names both offsets.
func (e *KeyConflictError) Error() string {
	text := func(o record.Offset) string {
		if o == NoOffset {
			return "no record"
		}
		return fmt.Sprint("offset ", o)
	}
	return fmt.Sprintf("%s: %v: expected %s, found %s", e.Name, ErrKeyConflict, text(e.Expected), text(e.Actual))
}

// Unwrap returns ErrKeyConflict.
func (e *KeyConflictError) Unwrap() error { return ErrKeyConflict }

// submitIfKey evaluates a condition without any lock or budget, and then calls submit. A refusal goes through the
// sequencer too, which first answers the retry of a stored batch.
func (r *Replica) submitIfKey(
	ctx context.Context, c KeyCondition, sub submission, submit func(submission) error,
) error {
	for ctx.Err() == nil {
		if err := r.tryIfKey(ctx, c, sub, submit); !errors.Is(err, errKeyChanged) {
			return err
		}
	}
	return fmt.Errorf("%s: checking the key's last offset: %w", r.cfg.Name, ctx.Err())
}

func (r *Replica) tryIfKey(ctx context.Context, c KeyCondition, sub submission, submit func(submission) error) error {
	w, err := r.seq.watchKey(ctx, c, sub.header, r.cfg.Limits.Waiters)
	if err != nil {
		return err
	}
	defer r.seq.unwatchKey(w)
	if w.earlier != nil {
		select {
		case <-w.earlier:
		case <-ctx.Done():
			return errKeyChanged
		}
	}
	if sub.watch = w; !w.duplicate && sub.full == nil {
		sub.full = r.checkKey(ctx, c, sub.header, w)
	}
	return submit(sub)
}

// checkKey compares a condition with the applied records. A match needs no quorum, since a deposed leader cannot commit
// the batch.
func (r *Replica) checkKey(ctx context.Context, c KeyCondition, h record.Header, w *keyWatch) error {
	own := int64(noProducer)
	if h.Attributes.IsTransactional() {
		own = h.ProducerID
	}
	var last record.Offset
	var locked bool
	term, err := r.lookUpKey(ctx, c.Key, func(l *keyLookup) (err error) {
		w.transaction, w.inTransaction = l.open[own]
		last, locked, err = l.last(ctx, own)
		return err
	})
	if err != nil || !locked && last == c.Last {
		return err
	}
	if err := r.ConfirmLeader(ctx, term); err != nil {
		return err
	}
	if locked {
		return fmt.Errorf("%s: %w", r.cfg.Name, ErrKeyInTransaction)
	}
	return &KeyConflictError{Name: r.cfg.Name, Expected: c.Last, Actual: last}
}

// last returns the key's last offset. locked means that the open transaction of a producer other than own has a record
// of the key, which need not be the newest.
func (l *keyLookup) last(ctx context.Context, own int64) (last record.Offset, locked bool, err error) {
	last, visited := NoOffset, 0
	q := keyindex.Query{From: l.LogStart, To: l.HighWatermark, Backward: true}
	q, err = l.each(ctx, q, func(rec record.Record, openBy int64) bool {
		last, locked = rec.Offset, openBy != noProducer && openBy != own
		return false
	})
	if err != nil || locked || last <= l.Stable {
		return last, locked, err
	}
	id := settledKey{hashKey(l.key), own}
	q.From, q.To = max(l.Stable, l.x.settled.get(id)), last
	_, err = l.each(ctx, q, func(_ record.Record, openBy int64) bool {
		visited, locked = visited+1, openBy != noProducer && openBy != own
		return !locked
	})
	if err == nil && !locked && visited >= settledAfter {
		l.x.settled.put(id, last)
	}
	return last, locked, err
}

const settledAfter, settledKeysMax = 4, 256

// settledKeys has, for busy keys, an offset below which no other producer's open transaction has a record. Without it,
// each condition would read all of the key's records since the oldest open transaction began.
type settledKeys struct {
	mu    sync.Mutex
	below map[settledKey]record.Offset
}

type settledKey struct {
	key      keyHash
	producer int64
}

func (s *settledKeys) get(k settledKey) record.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.below[k]
}

func (s *settledKeys) put(k settledKey, o record.Offset) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.below == nil || len(s.below) >= settledKeysMax {
		s.below = map[settledKey]record.Offset{}
	}
	s.below[k] = o
}
