package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// transactions is what a Producer with a transactional ID has beside the others.
//
// Locks: turn before gate, and gate before none.
type transactions struct {
	co   coordinator
	open atomic.Pointer[Transaction]
	gate sync.RWMutex // held for writing when a transaction takes no more records

	// turn is held while a transaction begins or ends. It guards what follows.
	turn     sync.Mutex
	producer *pb.TransactionalProducer // of the next transaction; nil: Init comes first
	unsure   bool                      // whether producer is still right
}

// Transaction is records in any number of partitions, and offsets of consumer groups, that count together or not at
// all: consumers that read committed records see all of a partition's share or nothing.
//
//	tx, err := producer.BeginTransaction(ctx)
//	producer.ProduceAsync(ctx, record, nil)    // any number, from any goroutine
//	err = tx.CommitOffsets(ctx, consumer, nil) // of what the records were made of
//	err = tx.Commit(ctx)                       // after an error: tx.Abort, consumer.Rewind
//
// Once a record or a commit of offsets has failed, the transaction can only be aborted.
type Transaction struct {
	p        *Producer
	producer *pb.TransactionalProducer
	closed   bool           // takes no more records; transactions.gate guards it
	joined   sync.WaitGroup // records that are being accepted
	used     atomic.Bool    // the brokers may know of it
	aborted  atomic.Bool    // Abort was called
	failure  atomic.Pointer[error]

	mu      sync.Mutex
	offsets map[*GroupConsumer]map[TopicPartition]Commit
}

var errTransactionAborted = errors.New("the transaction was aborted")

// BeginTransaction begins a transaction. All records that the producer accepts until the transaction ends belong to it.
// A producer has one transaction at a time. The first call takes the transactional ID over from the program that has
// had it, and ends the transaction that this program has left open.
func (p *Producer) BeginTransaction(ctx context.Context) (*Transaction, error) {
	x := &p.txns
	if t := x.open.Load(); t != nil && t.aborted.Load() { // Abort could not wait for its records
		if err := t.Abort(ctx); x.open.Load() == t {
			return nil, err
		}
	}
	x.turn.Lock()
	defer x.turn.Unlock()
	switch {
	case p.cfg.transactionalID == "":
		return nil, errors.New("client: the producer has no transactional ID: use WithTransactionalID")
	case p.ctx.Err() != nil || p.closed.Load():
		return nil, ErrClosed
	case x.open.Load() != nil:
		return nil, errors.New("client: the producer has an open transaction: commit or abort that first")
	}
	if x.producer == nil || x.unsure {
		if err := p.initTransactions(ctx); err != nil {
			return nil, err
		}
	}
	t := &Transaction{p: p, producer: x.producer, offsets: map[*GroupConsumer]map[TopicPartition]Commit{}}
	x.open.Store(t)
	return t, nil
}

// join returns the open transaction for a record that is about to be accepted; nil: there is none. Call joined.Done
// when it is.
func (x *transactions) join() *Transaction {
	x.gate.RLock()
	defer x.gate.RUnlock()
	t := x.open.Load()
	if t == nil || t.closed {
		return nil
	}
	t.joined.Add(1)
	return t
}

// initTransactions gets the first epoch of this producer, or its next one. turn is held.
func (p *Producer) initTransactions(ctx context.Context) error {
	x := &p.txns
	q := &pb.InitTransactionsRequest{TransactionalId: p.cfg.transactionalID,
		TimeoutMs: int32(p.cfg.transactionTimeout.Milliseconds()), Producer: x.producer}
	return x.co.call(ctx, p.client, p.cfg.transactionalID, "BeginTransaction", func(ctx context.Context, cn *conn) error {
		r, err := cn.txns.Init(ctx, q)
		if err == nil {
			x.producer, x.unsure = r.GetProducer(), false
		}
		return err
	})
}

// errPartitionsLost: without their offsets, what was made of their records would count, and be made again by others.
var errPartitionsLost = &Error{
	Op: "CommitOffsets", Code: CodeIllegalGeneration, Partition: -1,
	Message: "partitions were revoked before their consumed offsets were committed, or Rewind failed",
}

// CommitOffsets adds offsets of a consumer group to the transaction: offsets, or, if that is nil, those after all
// records that the member's Poll has returned. They count when the transaction is committed, so that records and what
// was made of them belong together. The member must not commit by itself (WithAutoCommit(0)).
//
// It fails with CodeIllegalGeneration if the group has given partitions of these records to others, or if the last
// Rewind has failed. Abort the transaction then, and Rewind the consumer.
func (t *Transaction) CommitOffsets(ctx context.Context, g *GroupConsumer, offsets map[TopicPartition]Commit) error {
	if g.cfg.autoCommit > 0 {
		return errors.New(
			"client: auto-commit cannot be combined with transactions: use WithAutoCommit(0)")
	}
	if t.p.txns.open.Load() != t {
		return ErrNoTransaction
	}
	if err := g.readyForTransaction(ctx, offsets == nil); err != nil {
		t.fail(err)
		return err
	}
	g.mu.Lock()
	if g.generation < 0 || g.missing {
		g.mu.Unlock()
		t.fail(errPartitionsLost)
		return errPartitionsLost
	}
	if offsets == nil {
		offsets = g.committable(g.delivered)
	}
	all := g.beginnings()
	maps.Copy(all, offsets)
	q := &pb.CommitTransactionOffsetsRequest{Producer: t.producer, Commit: &pb.CommitOffsetsRequest{
		Group: g.group, MemberId: g.memberID, InstanceId: g.cfg.instanceID, Generation: g.generation, Offsets: commitsTo(all),
	}}
	g.mu.Unlock()
	if len(all) == 0 {
		return nil
	}
	t.used.Store(true)
	err := g.co.call(ctx, g.client, g.group, "CommitOffsets", func(ctx context.Context, cn *conn) error {
		_, err := cn.txns.CommitOffsets(ctx, q)
		return err
	})
	if err != nil {
		t.fail(err)
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.offsets[g] == nil {
		t.offsets[g] = map[TopicPartition]Commit{}
	}
	maps.Copy(t.offsets[g], all)
	return nil
}

// readyForTransaction checks that a transaction can commit the member's offsets. polled says that these are the offsets
// after what Poll has returned.
func (g *GroupConsumer) readyForTransaction(ctx context.Context, polled bool) error {
	if g.consuming.Load() { // Consume commits outside the transaction
		return errConsuming
	}
	if !polled {
		return nil
	}
	return g.resolveSeeks(ctx)
}

// abortOnlyError is the error of Commit after a failure. It is never retriable, even if its cause was.
type abortOnlyError struct{ cause error }

func (e *abortOnlyError) Error() string {
	return "the transaction can only be aborted: " + e.cause.Error()
}

func (e *abortOnlyError) Unwrap() error { return e.cause }

// As gives errors.As a copy of the cause's *Error with Retriable cleared.
func (e *abortOnlyError) As(target any) bool {
	found, ok := target.(**Error)
	if !ok || !errors.As(e.cause, found) {
		return false
	}
	final := **found
	final.Retriable = false
	*found = &final
	return true
}

// Commit waits for the transaction's records and commits it. After an error that IsRetriable the call may be repeated;
// after any other, abort the transaction.
func (t *Transaction) Commit(ctx context.Context) error {
	if err := t.finish(ctx); err != nil {
		return err
	}
	if failure := t.failure.Load(); failure != nil {
		return &abortOnlyError{*failure}
	}
	if err := t.end(ctx, true); err != nil {
		return err
	}
	for g, offsets := range t.offsets {
		g.noteCommitted(offsets)
	}
	return nil
}

// Abort ends the transaction, and nobody who reads committed records will see anything of it. After Commit or Abort it
// does nothing. Whatever it returns, the producer may begin another transaction, unless that is refused with
// CodeProducerFenced.
func (t *Transaction) Abort(ctx context.Context) error {
	t.aborted.Store(true)
	t.fail(errTransactionAborted)
	if err := t.finish(ctx); err != nil {
		if errors.Is(err, ErrNoTransaction) {
			return nil
		}
		return err
	}
	return t.end(ctx, false)
}

// finish lets no more records in, and waits for those that are there.
func (t *Transaction) finish(ctx context.Context) error {
	x := &t.p.txns
	x.gate.Lock()
	t.closed = true
	x.gate.Unlock()
	if x.open.Load() != t {
		return ErrNoTransaction
	}
	t.joined.Wait()
	return t.p.Flush(ctx)
}

// end has the coordinator decide. After a commit without an answer the transaction stays open, so that Commit can be
// repeated.
func (t *Transaction) end(ctx context.Context, commit bool) error {
	x := &t.p.txns
	x.turn.Lock()
	defer x.turn.Unlock()
	if x.open.Load() != t {
		return ErrNoTransaction
	}
	if !t.used.Load() {
		x.open.Store(nil)
		return nil
	}
	q := &pb.EndTransactionRequest{Producer: t.producer, Commit: commit}
	err := x.co.call(ctx, t.p.client, t.p.cfg.transactionalID,
		"EndTransaction", func(ctx context.Context, cn *conn) error {
			r, err := cn.txns.End(ctx, q)
			if err == nil {
				x.producer = r.GetProducer()
			}
			return err
		})
	if err == nil || !commit {
		x.unsure = err != nil
		x.open.Store(nil)
	}
	return err
}

// fail notes why the transaction cannot be committed. The partitions send nothing more then.
func (t *Transaction) fail(err error) {
	if t.failure.CompareAndSwap(nil, &err) {
		t.p.wakeAll()
	}
}

// abandoned says that the transaction has failed. What is in flight is waited for, and all else fails.
func (pp *partitionProducer) abandoned() bool {
	t := pp.p.txns.open.Load()
	if t == nil {
		return false
	}
	failure := t.failure.Load()
	if failure == nil {
		return false
	}
	if pp.inFlight == 0 {
		pp.draining, pp.lost, pp.sent = false, false, nil
		for _, b := range pp.takeAll() {
			pp.complete(b, -1, -1, fmt.Errorf("%v: the transaction has failed: %w", pp.tp, *failure))
		}
	}
	return true
}

// takeAll removes all batches that are not done.
func (pp *partitionProducer) takeAll() []*batch {
	pp.acc.mu.Lock()
	defer pp.acc.mu.Unlock()
	if pp.acc.open != nil {
		pp.shut()
	}
	pp.acc.ready = nil
	return append([]*batch(nil), pp.acc.live...)
}
