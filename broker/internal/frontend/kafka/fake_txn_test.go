package kafka

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/calloption"
)

// What the fake broker was asked last about transactions, and what it is to answer.

type fakeTransactions struct {
	asked       any         // the last request
	err         error       // the answer to all of them
	clientWaits atomic.Bool // at the last EndTransaction
}

// note returns the error to answer with.
func (f *fakeBroker) note(req any) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.txn.asked = req
	return f.txn.err
}

func (f *fakeBroker) FindTransactionCoordinator(context.Context, string) (api.Endpoint, error) {
	return f.self(), nil
}

func (f *fakeBroker) InitTransactions(_ context.Context, req api.InitTransactionsRequest) (api.ProducerID, error) {
	return api.ProducerID{ID: 7, Epoch: 1}, f.note(req)
}

func (f *fakeBroker) AddPartitions(_ context.Context, ref api.TransactionRef, tps []api.TopicPartition) error {
	for _, tp := range tps {
		if err := known(tp); err != nil {
			return err
		}
	}
	return f.note(ref)
}

func (f *fakeBroker) AddGroup(_ context.Context, ref api.TransactionRef, _ string) error {
	return f.note(ref)
}

func (f *fakeBroker) CommitTransactionOffsets(_ context.Context, req api.TransactionOffsetsRequest) error {
	return f.note(req)
}

func (f *fakeBroker) EndTransaction(ctx context.Context, req api.EndTransactionRequest) (api.ProducerID, error) {
	f.txn.clientWaits.Store(calloption.ClientWaits(ctx))
	return api.ProducerID{ID: 7, Epoch: 2}, f.note(req)
}

func (f *fakeBroker) ListTransactions(context.Context) ([]api.TransactionDescription, error) {
	return []api.TransactionDescription{
		{TransactionalID: "copier-1", Coordinator: 1, State: "Ongoing", Producer: api.ProducerID{ID: 7, Epoch: 1},
			Timeout: time.Minute, Began: time.Now().Add(-time.Hour),
			Partitions: []api.TopicPartition{{Topic: "a", Partition: 0}, {Topic: "a", Partition: 1},
				{Topic: "b", Partition: 0}}},
		{TransactionalID: "copier-2", Coordinator: 1, State: "Empty", Producer: api.ProducerID{ID: 8}},
		{TransactionalID: "elsewhere", Coordinator: 2, State: "Empty", Producer: api.ProducerID{ID: 9}},
	}, f.note(nil)
}

func (f *fakeBroker) ListTransactionsHere(ctx context.Context) ([]api.TransactionDescription, error) {
	list, err := f.ListTransactions(ctx)
	return list[:2], err
}

func (f *fakeBroker) DescribeTransaction(ctx context.Context, id string) (api.TransactionDescription, error) {
	list, err := f.ListTransactions(ctx)
	for _, d := range list {
		if d.TransactionalID == id {
			return d, err
		}
	}
	return api.TransactionDescription{}, api.Errorf(api.CodeUnknownTransactionalID, "unknown")
}

func (f *fakeBroker) AbortTransaction(context.Context, string) error { return f.note(nil) }

func (f *fakeBroker) WriteMarker(_ context.Context, tp api.TopicPartition, m api.TransactionMarker) error {
	if err := known(tp); err != nil {
		return err
	}
	return f.note(m)
}
