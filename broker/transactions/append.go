package transactions

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The first batch of a transaction in a partition waits until the transaction's coordinator knows of the partition.
// Without that, nobody would end in the partition what the batch begins. Later batches of the same producer for the
// same partition wait behind the first one, in order. All of them belong to requests that are not answered yet, so the
// limits on requests bound what waits.
//
// While a coordinator is asked, further partitions of the same transaction collect for the next question.

// firstBatches are the batches that wait.
type firstBatches struct {
	mu sync.Mutex
	by map[firstKey]*first
	// next has what the next question to a coordinator will be about. A registrant has an entry, perhaps an empty one,
	// as long as a goroutine asks for it.
	next map[registrant][]*first
}

type firstKey struct {
	txn.Participant
	producer api.ProducerID
}

// registrant is a producer with a transaction, and whether it has registered its partitions by itself.
type registrant struct {
	transactionalID string
	producer        api.ProducerID
	registered      bool
}

// first is what waits for one partition to be registered. The mutex of firstBatches guards batches, and all else until
// a goroutine takes it to ask for it.
type first struct {
	firstKey
	ctx     context.Context // of the first batch
	replica *partition.Replica
	ticket  partition.Ticket
	err     error
	batches []appending
}

// appending is an append on its way to the replica.
type appending struct {
	ctx   context.Context
	req   api.AppendRequest
	done  func(partition.AppendResult, error)
	check partition.Check
	// ofTerm says that the batch was numbered by this partition's leader, whose term ends with ctx. A later term gives
	// the same numbers to another batch, which would count as a duplicate of this one.
	ofTerm bool

	sequencing partition.Sequencing
}

func (a appending) submit(r *partition.Replica, t *partition.Ticket) {
	if a.ofTerm && a.ctx.Err() != nil {
		go a.done(partition.AppendResult{}, api.Errorf(api.CodeLeaderNotAvailable, "the partition has changed its leader"))
		return
	}
	r.AppendAsync(a.ctx, partition.AppendRequest{Batch: a.req.Batch, Expected: a.req.Expected, Ticket: t, Check: a.check,
		ShardEpoch: a.req.ShardEpoch, MaxBytes: a.req.MaxBytes, User: a.req.User, Sequencing: a.sequencing}, a.done)
}

// once returns an append that reports only its first outcome. The caller of AppendAsync reuses its callback, so a
// second outcome would complete another append.
func (a appending) once() appending {
	var first sync.Once
	done := a.done
	a.done = func(res partition.AppendResult, err error) { first.Do(func() { done(res, err) }) }
	return a
}

// Append hands a batch to a replica, which h has open; if need be, after its transaction is registered for the
// partition. done is called once, on another goroutine.
func (t *Transactions) Append(ctx context.Context, h *replicas.Replica, r *partition.Replica, req api.AppendRequest,
	done func(partition.AppendResult, error)) {
	a := appending{ctx: ctx, req: req, done: done}
	if t.cfg.Check != nil && !req.SkipValidation {
		a.check = t.cfg.Check(req.Topic)
	}
	if t.cfg.CheckKeys != nil {
		topic, _ := h.Assigned()
		a.check = t.cfg.CheckKeys(topic, req.Partition, a.check)
	}
	header, err := record.ParseHeader(a.req.Batch)
	transactional := err == nil && header.Attributes.IsTransactional()
	if transactional && req.TransactionalID == "" {
		a.req.TransactionalID, a.ofTerm = req.DerivedTransactionalID, true
	}
	if err == nil && transactional != (a.req.TransactionalID != "") {
		go a.done(partition.AppendResult{},
			fmt.Errorf("%s: %w: a transactional ID is required for transactional batches and not allowed for others",
				h.Name(), record.ErrInvalid))
		return
	}
	a.sequencing = t.sequencingOf(header)
	if !transactional {
		a.submit(r, nil) // the replica says what else is wrong
		return
	}
	if err := refuseReserved(req.TransactionalID); err != nil && !req.SkipValidation { // only brokers skip validation
		go a.done(partition.AppendResult{}, err)
		return
	}
	who := registrant{a.req.TransactionalID, api.ProducerID{ID: header.ProducerID, Epoch: header.ProducerEpoch},
		a.req.Registered}
	waits, err := t.awaitRegistration(participantOf(h), r, who, a)
	switch {
	case err != nil:
		go a.done(partition.AppendResult{}, err)
	case !waits:
		a.submit(r, nil)
	}
}

// awaitRegistration lets a batch wait if it would begin a transaction in the partition, or if others of its producer
// wait.
func (t *Transactions) awaitRegistration(
	x txn.Participant, r *partition.Replica, who registrant, a appending,
) (waits bool, err error) {
	f := &t.first
	f.mu.Lock()
	defer f.mu.Unlock()
	key := firstKey{x, who.producer}
	if w := f.by[key]; w != nil {
		w.batches = append(w.batches, a)
		return true, nil
	}
	if _, open, err := r.Ticket(who.producer.ID, who.producer.Epoch); open || err != nil {
		return false, err
	}
	if f.by == nil {
		f.by, f.next = map[firstKey]*first{}, map[registrant][]*first{}
	}
	w := &first{firstKey: key, ctx: a.ctx, replica: r, batches: []appending{a}}
	f.by[key] = w
	others, asking := f.next[who]
	f.next[who] = append(others, w)
	if !asking {
		t.route.Go(func() { t.registerFirst(who) })
	}
	return true, nil
}

// take returns what the next question is about. Without anything, it notes that nobody asks any more.
func (f *firstBatches) take(who registrant) []*first {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := f.next[who]
	if len(list) == 0 {
		delete(f.next, who)
		return nil
	}
	f.next[who] = nil
	return list
}

// registerAgainMin and registerAgainMax are the pauses before a coordinator is asked again. The first ones are short:
// mostly, the markers of the producer's last transaction are about to be written.
const (
	registerAgainMin = time.Millisecond
	registerAgainMax = 100 * time.Millisecond
)

// registerFirst asks the coordinator of a transaction until nothing waits any more. The client's own time decides how
// long that takes.
func (t *Transactions) registerFirst(who registrant) {
	pauses := wake.NewBackoff(registerAgainMin, registerAgainMax)
	for list := t.first.take(who); list != nil; list = t.first.take(who) {
		var reg txn.Registration
		err := t.route.Panics.Call(panics.Background, "transaction registration", func() (err error) {
			reg, err = t.registerPartitions(who, list)
			return err
		})
		var again []*first
		for _, w := range list {
			switch {
			case w.err == nil && err != nil && worthAsking(err) && w.ctx.Err() == nil && t.route.Context.Err() == nil:
				again = append(again, w)
				continue
			case w.err == nil:
				w.err = err
			}
			w.ticket.Number, w.ticket.CoordinatorEpoch = reg.Number, reg.CoordinatorEpoch
			t.first.release(w, t.route.Panics)
		}
		if again == nil {
			pauses.Reset()
			continue
		}
		t.first.mu.Lock()
		t.first.next[who] = append(again, t.first.next[who]...)
		t.first.mu.Unlock()
		wake.Pause(t.route.Context, pauses.NextBackOff())
	}
}

// registerPartitions asks once. A marker that comes meanwhile voids the tickets, so each question needs new ones.
func (t *Transactions) registerPartitions(who registrant, list []*first) (txn.Registration, error) {
	participants := make([]txn.Participant, 0, len(list))
	for _, w := range list {
		if w.ticket, _, w.err = w.replica.Ticket(w.producer.ID, w.producer.Epoch); w.err == nil {
			participants = append(participants, w.Participant)
		}
	}
	if len(participants) == 0 {
		return txn.Registration{}, nil
	}
	ctx, cancel := context.WithTimeout(t.route.Context, t.route.CallTimeout)
	defer cancel()
	return t.register(ctx, registerRequest{
		Ref: api.TransactionRef{TransactionalID: who.transactionalID, Producer: who.producer}, Participants: participants,
		Verify: who.registered,
	})
}

// worthAsking says whether a coordinator may give another answer soon.
func worthAsking(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeConcurrentTransactions, api.CodeNotCoordinator, api.CodeCoordinatorNotAvailable,
		api.CodeLeaderNotAvailable, api.CodeNotLeader,
		api.CodeRequestTimedOut, api.CodeThrottled:
		return true
	}
	return false
}

// release hands over what waits for a partition, in order, and what comes meanwhile. If the registration has failed, it
// refuses them instead.
func (f *firstBatches) release(w *first, r *panics.Reporter) {
	for {
		a, ok := f.pop(w)
		if !ok {
			return
		}
		if w.err != nil {
			a.done(partition.AppendResult{}, w.err)
		} else if err := r.Run(panics.Background, "append", func() { a.submit(w.replica, &w.ticket) }); err != nil {
			a.done(partition.AppendResult{}, fmt.Errorf("%w: %w", partition.ErrOutcomeUnknown, err))
		}
	}
}

// pop removes the oldest batch of w. If there is none, it removes w, so that later batches no longer wait.
func (f *firstBatches) pop(w *first) (a appending, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(w.batches) == 0 {
		delete(f.by, w.firstKey)
		return a, false
	}
	a = w.batches[0].once() // submit may panic after the replica has taken the batch
	w.batches = w.batches[1:]
	return a, true
}
