package partition

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Transactions (KIP-98, KIP-890). A coordinator elsewhere decides about a transaction; the partition knows which
// producers have one open here, and where it begins.
//
// The first batch of a transaction is accepted only after the coordinator has registered the partition, durably:
// otherwise nobody would ever end what that batch begins. Whoever appends proves it by a Ticket, which was taken before
// the coordinator was asked. A marker voids the tickets of its producer, so a batch that was on its way while the
// transaction ended is refused. What follows the first batch needs none.

// maxOpenTransactions bounds the producers with an open transaction. These are never forgotten.
const maxOpenTransactions = 10_000

// Ticket allows a producer to begin a transaction in the partition. Take it before the coordinator is asked to register
// the partition, or whether it is registered. Fill in Number and CoordinatorEpoch from its answer, and give it to
// Append with the first batch; others that wait behind that one may carry it too. It is void after a marker for the
// producer, and after a change of leadership.
type Ticket struct {
	Number           uint64 // of the transaction, as its coordinator counts them; 0: not known
	CoordinatorEpoch int32  // term of the coordinator that registered the partition

	producer int64
	term     uint64
	serial   uint64
}

// Ticket returns a ticket, or open if the producer has a transaction with that epoch here already: then its batches
// need none. The error wraps ErrProducerFenced, ErrNotLeader, ErrFailed or ErrClosed.
func (r *Replica) Ticket(producerID int64, epoch int16) (t Ticket, open bool, err error) {
	if role := r.role(); role.Mode.mirrored() {
		return Ticket{}, false, checkWritable(r.cfg.Name, role, r.settings.Load().Role)
	}
	return r.seq.ticket(producerID, epoch)
}

// Marker ends a transaction.
type Marker struct {
	ProducerID int64
	// Epoch is that of the transaction; or a later one, with which the producer goes on, from sequence number 0.
	Epoch            int16
	Commit           bool
	CoordinatorEpoch int32  // term of the coordinator that writes it
	Number           uint64 // of the transaction; 0: not known, then whichever is open ends
}

func (m *Marker) batch(at time.Time) []byte {
	return record.BuildMarker(record.Marker{ProducerID: m.ProducerID, ProducerEpoch: m.Epoch, Commit: m.Commit,
		CoordinatorEpoch: m.CoordinatorEpoch}, at.UnixMilli())
}

// EndTransaction writes a marker and returns its offset when it is committed. If the producer has no transaction open
// here, as after the same call before, nothing is written: the offset is -1, and no batch of the transaction will be
// accepted any more. The error wraps ErrMarkerFenced or ErrProducerFenced if the open transaction is not the marker's,
// or is one of Append's. After ErrOutcomeUnknown repeat the call.
func (r *Replica) EndTransaction(ctx context.Context, m Marker) (record.Offset, error) {
	term, err := r.Serving()
	if err != nil {
		return -1, err
	}
	batch := m.batch(r.cfg.Now())
	header, err := record.ParseHeader(batch)
	if err != nil {
		return -1, fmt.Errorf("%s: %w", r.cfg.Name, err)
	}
	res, err := r.submit(ctx, submission{data: batch, batch: true, header: header, marker: &m})
	if errors.Is(err, errNoTransaction) {
		// A leader that was deposed without noticing does not know what was begun since.
		return -1, r.ConfirmLeader(ctx, term)
	}
	if err != nil {
		return -1, err
	}
	return res.header.BaseOffset, nil
}

// OpenTransaction is a transaction whose marker is not there yet.
type OpenTransaction struct {
	ProducerID       int64
	Epoch            int16
	First            record.Offset // of its first batch
	Since            time.Time     // when that was appended, by the leaders' clocks
	Number           uint64
	CoordinatorEpoch int32
}

// OpenTransactions lists the open transactions, the oldest first. A follower may be a moment behind its leader.
func (r *Replica) OpenTransactions() []OpenTransaction {
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	out := make([]OpenTransaction, 0, r.state.producers.open.len)
	for p := r.state.producers.open.oldest; p != nil; p = p.newer {
		out = append(out, OpenTransaction{
			ProducerID: p.id, Epoch: p.epoch, First: p.open.First, Since: time.Unix(0, p.open.since),
			Number: p.open.Number, CoordinatorEpoch: p.open.CoordinatorEpoch,
		})
	}
	return out
}

// errNoTransaction says that the producer of a marker has no transaction, neither applied nor in flight.
var errNoTransaction = errors.New("no transaction is open")

// tickets are those of one leadership. The sequencer's mu guards them.
type tickets struct {
	serials map[int64]uint64 // of the valid tickets, by producer
	last    uint64
}

// take returns the serial number of the producer's tickets. Most producers go on to begin a transaction, whose marker
// removes the entry. Entries of those that gave up are removed with all others when there are too many: then some take
// another ticket.
func (t *tickets) take(producer int64) uint64 {
	if n, ok := t.serials[producer]; ok {
		return n
	}
	if t.serials == nil || len(t.serials) >= 2*maxOpenTransactions {
		t.serials = make(map[int64]uint64)
	}
	t.last++
	t.serials[producer] = t.last
	return t.last
}

func (s *sequencer) ticket(producerID int64, epoch int16) (t Ticket, open bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.phase {
	case phaseClosed:
		return Ticket{}, false, s.closed
	case phaseFollowing:
		return Ticket{}, false, s.notLeader()
	}
	view := s.viewProducer(producerID)
	if view.known && epoch < view.epoch {
		return Ticket{}, false, fmt.Errorf("%s: producer %d: %w: epoch %d, and %d has written", s.name, producerID,
			ErrProducerFenced, epoch, view.epoch)
	}
	// What is in flight counts only as long as the prediction holds.
	if s.phase == phaseReady && view.open != nil && view.epoch == epoch {
		return Ticket{}, true, nil
	}
	return Ticket{producer: producerID, term: s.term, serial: s.tickets.take(producerID)}, false, nil
}

// valid says whether a ticket allows its producer to begin a transaction now.
func (s *sequencer) valid(t *Ticket, producer int64) bool {
	return t != nil && t.producer == producer && t.term == s.term && t.serial != 0 &&
		t.serial == s.tickets.serials[producer]
}

// checkTransaction checks what a batch says of transactions against what is open. begins is not nil for the first batch
// of one.
func (s *sequencer) checkTransaction(view producerView, sub submission) (begins *raftlog.Transaction, err error) {
	h := sub.header
	switch {
	case !h.Attributes.IsTransactional() && view.open == nil:
		return nil, nil
	case !h.Attributes.IsTransactional():
		return nil, fmt.Errorf("%s: %w: producer %d has an open transaction, and the batch does not belong to it", s.name,
			record.ErrInvalid, h.ProducerID)
	case view.open != nil && view.epoch == h.ProducerEpoch:
		return nil, nil
	case view.open != nil:
		return nil, fmt.Errorf("%s: producer %d: %w: the one of epoch %d has no marker yet", s.name, h.ProducerID,
			ErrNotRegistered, view.epoch)
	case !s.valid(sub.ticket, h.ProducerID):
		return nil, fmt.Errorf("%s: producer %d: %w", s.name, h.ProducerID, ErrNotRegistered)
	}
	s.state.mu.RLock()
	defer s.state.mu.RUnlock()
	if s.state.producers.open.len >= maxOpenTransactions {
		return nil, fmt.Errorf("%s: %w: %d", s.name, ErrTooManyTransactions, maxOpenTransactions)
	}
	return &raftlog.Transaction{First: s.next, Number: sub.ticket.Number,
		CoordinatorEpoch: sub.ticket.CoordinatorEpoch}, nil
}

// enterMarker is enterBatch for markers.
func (s *sequencer) enterMarker(sub submission) error {
	if s.role.Mode.mirrored() { // the open transactions are another cluster's, whatever their producer IDs
		return errNoTransaction
	}
	m := sub.marker
	delete(s.tickets.serials, m.ProducerID)
	view := s.viewProducer(m.ProducerID)
	if view.open == nil {
		// One that is in flight ends the transaction when it is committed, and no sooner.
		if p := s.producers[m.ProducerID].marker(); p != nil {
			p.retries = append(p.retries, sub.reply)
			return nil
		}
		return errNoTransaction
	}
	if err := checkMarker(view, m); err != nil {
		return fmt.Errorf("%s: producer %d: %w", s.name, m.ProducerID, err)
	}
	if err := s.space.check(len(sub.data), true); err != nil { // as for commands: readers wait for it
		return fmt.Errorf("%s: %w", s.name, err)
	}
	s.stampAndPropose(sub, view.ended(m.Epoch), view.open.Extensions())
	return nil
}

// checkMarker refuses a marker that is not of the open transaction.
func checkMarker(view producerView, m *Marker) error {
	switch {
	case m.Number != 0 && m.Number < view.open.Number:
		return fmt.Errorf("%w: it is of transaction %d, and %d is open", ErrMarkerFenced, m.Number, view.open.Number)
	case m.CoordinatorEpoch < view.open.CoordinatorEpoch:
		return fmt.Errorf("%w: it is from term %d of the coordinator, and the transaction from %d", ErrMarkerFenced,
			m.CoordinatorEpoch, view.open.CoordinatorEpoch)
	case m.Epoch < view.epoch:
		return fmt.Errorf("%w: the marker has epoch %d, and the transaction %d", ErrProducerFenced, m.Epoch, view.epoch)
	}
	return nil
}
