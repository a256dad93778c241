package pulsar

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A transaction's record batches have its producer ID, so the partition cannot keep them in order with the pipeline's
// other batches. Such a batch is therefore the only flight of its pipeline.

var errTransactionMismatch = refuse(wire.NotAllowed, "the message belongs to a transaction, but its send names none")

// mustLand reports whether the next entry has to wait for the flights.
func (w *pipeline) mustLand() bool {
	return len(w.flights) > 0 && w.queue[w.launched].transaction.named
}

// launchInTransaction is launch for entries of one transaction. Their flight has ended when it returns.
func (w *pipeline) launchInTransaction(limit int) {
	if w.target.name.NonPersistent {
		w.queue[w.launched].invalid = errNonPersistentTransaction
		return
	}
	entries, size := w.next(min(mergedBytes, limit/2))
	f := &flight{entries: len(entries), before: w.progress, first: true, done: make(chan struct{})}
	valid := true
	write := func(ctx context.Context, txn api.TransactionRef, sequence int32) (int, error) {
		b := w.unpack(entries, size, record.BuilderOptions{ProducerID: txn.Producer.ID, ProducerEpoch: txn.Producer.Epoch,
			BaseSequence: sequence, Attributes: record.Transactional})
		valid = b != nil
		if !valid || b.Len() == 0 {
			return 0, nil
		}
		records, sent := b.Len(), &flight{transactionalID: txn.TransactionalID, done: make(chan struct{})}
		if err := w.append(ctx, b, limit, sent); err != nil {
			return 0, err
		}
		if err := await(w.conn.server.Aborting, sent.done); err != nil {
			return records, err
		}
		f.base = sent.base
		return records, sent.err
	}
	err := pulsar.AppendIn(w.ctx, w.target.broker, w.topic.history.leader, entries[0].transaction.id, write)
	switch code := api.CodeOf(err); {
	case !valid:
		w.progress = f.before
		return
	case code == pulsar.CodeEnded || code == pulsar.CodeNoTransaction:
		f.err = refuse(wire.NotAllowed, "%v", err)
	default:
		f.err = err
	}
	close(f.done)
	w.flights, w.launched = append(w.flights, f), f.entries
}
