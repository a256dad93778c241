// Package coordination runs Pulsar's transactions on the coordinators of package txn. It implements
// pulsar.Transactions, and stores nothing.
//
// Pulsar's clients have many transactions at once, and a transactional ID has one at a time. So each user has a fixed
// number of IDs, its slots, and a transaction borrows a free one.
//
//  1. A transaction is one epoch of its slot's producer. Every end raises the epoch, so a late request is refused.
//  2. The client's TransactionID has the slot, the epoch and a tag of the producer ID. With the authenticated user,
//     any broker can derive the rest. The broker that began a transaction may therefore be lost.
//  3. The coordinator alone says whether a slot is free. Brokers find one by trying slots at random.
//  4. A slot knows the outcome of its last transaction until it is used again. It rests for a while if others are free,
//     so that a client whose response was lost can repeat its request.
//  5. Wherever a coordinator's epochs could go back, its slots get producer IDs that were never used: a restore and a
//     recovery forget the slots, and a mirror does not copy them. So an old TransactionID names no new transaction.
package coordination

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/base/txnid"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/transactions"
	"github.com/flotilla-log/flotilla/broker/txn"
)

const (
	// slotRest is how long a slot stays unused while others are free. It is the default operation timeout of clients.
	slotRest = 30 * time.Second
	// coordinatorSlots is how many of a user's slots belong to each of the coordinators that clients see.
	coordinatorSlots = txnid.PulsarSlots / pulsar.Coordinators
	// restedProbes leave resting slots alone. The others of probesMax take any free slot.
	restedProbes, probesMax = 7, 64
	// producersMax bounds the cache of producer IDs.
	producersMax = 1 << 16
)

// Transactions serves the clients of one broker, on their goroutines.
type Transactions struct {
	route        *route.Router
	coordinators *coordinators.Finder
	transactions *transactions.Transactions

	mu        sync.Mutex
	producers map[string]int64 // the last producer ID that was seen, by transactional ID
}

// New returns Transactions that answer the calls of other brokers.
func New(r *route.Router, f *coordinators.Finder, t *transactions.Transactions) *Transactions {
	s := &Transactions{route: r, coordinators: f, transactions: t}
	s.handleCalls()
	return s
}

// passes reports whether an error is worth waiting out. A full coordinator is reported at once.
func passes(err error) bool { return route.Retriable(err) && api.CodeOf(err) != api.CodeStorageFull }

// repeat makes attempts until one has a final outcome, or ctx ends.
func (s *Transactions) repeat(ctx context.Context, attempt func() error) error {
	ctx, cancel := s.route.Deadline(ctx)
	defer cancel()
	return s.route.Repeat(ctx, &route.LeaderCall{Idempotent: true, AlsoRetry: passes}, func() error {
		if err := pulsar.CheckTransactionLevel(s.route.Level); err != nil {
			return err
		}
		return attempt()
	})
}

// BeginPulsarTransaction implements pulsar.Transactions. A lost response leaves an empty transaction to its timeout.
func (s *Transactions) BeginPulsarTransaction(
	ctx context.Context, req pulsar.BeginRequest,
) (id pulsar.TransactionID, err error) {
	if req.Coordinator >= pulsar.Coordinators {
		return id, api.Errorf(api.CodeInvalidRequest, "there are %d transaction coordinators", pulsar.Coordinators)
	}
	err = s.repeat(ctx, func() (err error) {
		id, err = s.probe(ctx, req)
		return err
	})
	return id, err
}

// probe tries the slots of the requested coordinator until one is free. It tries the lowest first, and then chooses
// among four times as many each time. A user with few transactions thus creates few transactional IDs.
func (s *Transactions) probe(ctx context.Context, req pulsar.BeginRequest) (pulsar.TransactionID, error) {
	slots := 1
	for i := range probesMax {
		slot := rand.IntN(slots)*pulsar.Coordinators + int(req.Coordinator)
		slots = min(4*slots, coordinatorSlots)
		call := beginCall{user: string(req.User), id: req.User.TransactionalID(slot), timeout: req.Timeout}
		if i < restedProbes {
			call.rest = slotRest
		}
		producer, err := ask(ctx, s, methodBegin, call.id, call)
		if err == nil {
			s.remember(call.id, producer.ID)
			return pulsar.TransactionIDOf(slot, producer), nil
		}
		if api.CodeOf(err) != api.CodeConcurrentTransactions {
			return pulsar.TransactionID{}, err
		}
	}
	return pulsar.TransactionID{}, api.Errorf(api.CodePolicyViolation,
		"too many open transactions: a user may have nearly %d at each coordinator", coordinatorSlots)
}

func (s *Transactions) remember(id string, producer int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.producers == nil || len(s.producers) >= producersMax {
		s.producers = map[string]int64{}
	}
	s.producers[id] = producer
}

func (s *Transactions) recall(id string) (producer int64, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	producer, known = s.producers[id]
	return producer, known
}

func errUnknown(t pulsar.Transaction) error {
	return api.Errorf(pulsar.CodeNoTransaction, "transaction %s not found", t.ID)
}

// Identify returns what the coordinator knows a transaction by. It does not say whether the transaction is open.
func (s *Transactions) Identify(ctx context.Context, t pulsar.Transaction) (api.TransactionRef, error) {
	id := t.User.TransactionalID(t.ID.Slot())
	cached, known := s.recall(id)
	if producer, belongs := t.ID.Producer(cached); known && belongs {
		return api.TransactionRef{TransactionalID: id, Producer: producer}, nil
	}
	producer, _, err := s.look(ctx, t)
	return api.TransactionRef{TransactionalID: id, Producer: producer}, err
}

// look returns a transaction's identity and the state of its slot.
func (s *Transactions) look(ctx context.Context, t pulsar.Transaction) (api.ProducerID, slotState, error) {
	id := t.User.TransactionalID(t.ID.Slot())
	var state slotState
	err := s.repeat(ctx, func() (err error) {
		state, err = ask(ctx, s, methodLook, id, id)
		return err
	})
	if err != nil {
		return api.ProducerID{}, state, err
	}
	producer, belongs := t.ID.Producer(state.producer.ID)
	if state.name == "" || !belongs {
		return api.ProducerID{}, state, errUnknown(t)
	}
	s.remember(id, producer.ID)
	return producer, state, nil
}

// CheckPulsarTransaction implements pulsar.Transactions.
func (s *Transactions) CheckPulsarTransaction(ctx context.Context, t pulsar.Transaction) (none struct{}, _ error) {
	producer, state, err := s.look(ctx, t)
	if err != nil {
		return none, err
	}
	justEnded := state.producer.Epoch == producer.Epoch+1
	switch {
	case state.producer == producer && state.is(txn.Ongoing):
		return none, nil
	case justEnded && (state.is(txn.PrepareAbort) || state.is(txn.CompleteAbort)):
		return none, api.Errorf(pulsar.CodeEnded, "transaction %s was aborted or has timed out", t.ID)
	case justEnded && (state.is(txn.PrepareCommit) || state.is(txn.CompleteCommit)):
		return none, api.Errorf(pulsar.CodeEnded, "transaction %s was committed", t.ID)
	}
	return none, errUnknown(t)
}

// Explain replaces an error by which a coordinator or partition refuses a transaction's identity by the reason. Such an
// error names the transactional ID, which means nothing to a client.
func (s *Transactions) Explain(ctx context.Context, t pulsar.Transaction, err error) error {
	if err == nil {
		return nil
	}
	switch api.CodeOf(err) {
	case api.CodeProducerFenced, api.CodeUnknownProducer, api.CodeTransactionAbortable, api.CodeInvalidTransactionState:
		if _, reason := s.CheckPulsarTransaction(ctx, t); reason != nil {
			return reason
		}
		return api.Errorf(api.CodeConcurrentTransactions, "transaction %s is open, but was refused: try again", t.ID)
	}
	return err
}

// EndPulsarTransaction implements pulsar.Transactions.
func (s *Transactions) EndPulsarTransaction(ctx context.Context, req pulsar.EndRequest) (none struct{}, _ error) {
	ref, err := s.Identify(ctx, req.Transaction)
	if err != nil {
		return none, err
	}
	err = s.repeat(ctx, func() error {
		_, err := ask(ctx, s, methodEnd, ref.TransactionalID, endCall{ref, req.Commit})
		return err
	})
	return none, s.Explain(ctx, req.Transaction, err)
}

// Enlist adds a partition that this broker leads to a transaction, and returns the transaction's number.
func (s *Transactions) Enlist(ctx context.Context, ref api.TransactionRef, h *replicas.Replica) (n uint64, err error) {
	err = s.repeat(ctx, func() (err error) {
		attempt, cancel := context.WithTimeout(ctx, s.route.CallTimeout)
		defer cancel()
		n, err = s.transactions.Enlist(attempt, ref, h)
		return err
	})
	return n, err
}
