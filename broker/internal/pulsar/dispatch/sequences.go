package dispatch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// All Pulsar producers of a transaction share its producer ID, and so its sequence numbers in a partition. They take
// turns, one record batch at a time. Between turns the partition's own state has the next number, also for a new
// leader. The exception is a batch with an unknown outcome: it may still be stored, and a batch with its numbers would
// then count as a duplicate. So its transaction can append nothing more in this term: see doubts.go.

// sequencesKept is how many sequences a leader keeps before it drops those that are not in use.
const sequencesKept = 256

// sequence numbers the batches of one transaction. Whoever has sent to turn owns next and known.
type sequence struct {
	turn  chan struct{}
	next  int32
	known bool

	users int // sequences.mu guards it
}

type sequences struct {
	mu sync.Mutex
	by map[api.ProducerID]*sequence
}

func (ss *sequences) acquire(producer api.ProducerID) *sequence {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.by[producer] == nil {
		if ss.by == nil {
			ss.by = map[api.ProducerID]*sequence{}
		}
		if len(ss.by) >= sequencesKept {
			maps.DeleteFunc(ss.by, func(_ api.ProducerID, s *sequence) bool { return s.users == 0 })
		}
		ss.by[producer] = &sequence{turn: make(chan struct{}, 1)}
	}
	ss.by[producer].users++
	return ss.by[producer]
}

func (ss *sequences) locked(f func()) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	f()
}

// AppendInTransaction implements pulsar.TransactionalLeader.
func (l *leader) AppendInTransaction(ctx context.Context, t pulsar.Transaction, write pulsar.AppendFunc) error {
	ref, err := l.service.Identify(ctx, t)
	if err != nil {
		return err
	}
	return l.service.Explain(ctx, t, l.appendInTurn(ctx, t, ref, write))
}

func (l *leader) appendInTurn(
	ctx context.Context, t pulsar.Transaction, ref api.TransactionRef, write pulsar.AppendFunc,
) error {
	s := l.sequences.acquire(ref.Producer)
	defer l.sequences.locked(func() { s.users-- })
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return service.TimedOut(ctx)
	}
	if l.term.Over() {
		return errDeposed
	}
	if refusal := l.doubts.admit(ref.Producer, l.allowance().doubts); refusal != nil {
		return cmp.Or(l.confirm(ctx), refusal) // mostly, the term is about to end
	}
	if !s.known {
		s.next = l.nextSequence(ref.Producer)
	}
	records, err := write(l.term.Context(), ref, s.next)
	s.next, s.known = record.AddSequence(s.next, int32(records)), err == nil
	if err != nil && records > 0 && idempotent.MayBeStored(err) {
		l.doubts.add(ref.Producer, t)
	}
	return err
}

// isOpen reports whether the partition has records of a transaction, and lacks its marker.
func (l *leader) isOpen(producer api.ProducerID) bool {
	return slices.ContainsFunc(l.log.OpenTransactions(), func(t partition.OpenTransaction) bool {
		return t.ProducerID == producer.ID && t.Epoch == producer.Epoch
	})
}

// nextSequence asks the partition about a transaction that has no batch in flight.
func (l *leader) nextSequence(producer api.ProducerID) int32 {
	if !l.isOpen(producer) {
		return 0
	}
	for _, p := range l.log.Producers() {
		if p.ID == producer.ID && p.Epoch == producer.Epoch {
			return record.AddSequence(p.LastSequence, 1)
		}
	}
	return 0
}
