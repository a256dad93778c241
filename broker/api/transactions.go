package api

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// Transactions is the protocol of transactional producers (KIP-98, KIP-890). Calls for a transactional ID that another
// broker coordinates fail with CodeNotCoordinator and name it. Records of a transaction come by Log.Append.
type Transactions interface {
	FindTransactionCoordinator(ctx context.Context, transactionalID string) (Endpoint, error)
	// InitTransactions gives a transactional ID to a producer. Whoever had the ID before is fenced, and what they left
	// open is aborted.
	InitTransactions(ctx context.Context, req InitTransactionsRequest) (ProducerID, error)
	// AddPartitions says where a transaction is going to write. It adds all partitions or none. Only clients from
	// before KIP-890 part 2 call it: see AppendRequest.Registered.
	AddPartitions(ctx context.Context, ref TransactionRef, partitions []TopicPartition) error
	// AddGroup is AddPartitions for the offsets of a consumer group.
	AddGroup(ctx context.Context, ref TransactionRef, group string) error
	// CommitTransactionOffsets has a transaction commit offsets of a group. They count when the transaction is
	// committed.
	CommitTransactionOffsets(ctx context.Context, req TransactionOffsetsRequest) error
	// EndTransaction commits or aborts. When it returns, that is decided for good. The producer goes on with the ID
	// that it returns.
	EndTransaction(ctx context.Context, req EndTransactionRequest) (ProducerID, error)
}

// InitTransactionsRequest asks for a producer ID.
type InitTransactionsRequest struct {
	TransactionalID string
	// Timeout is how long a transaction may take before it is aborted.
	Timeout time.Duration
	// Producer is what the producer has, if it asks for its next epoch (KIP-360); else nil.
	Producer *ProducerID
}

// TransactionRef identifies a producer to its coordinator.
type TransactionRef struct {
	TransactionalID string
	Producer        ProducerID
	// Connection is the number of the client's connection, from NextConnection; 0: not known.
	Connection uint64
}

var connections atomic.Uint64

// NextConnection returns a number that is higher than those of all connections that this process has accepted so far.
func NextConnection() uint64 { return connections.Add(1) }

// EndTransactionRequest commits or aborts a transaction.
type EndTransactionRequest struct {
	TransactionRef
	Commit bool
	// NextEpoch gives the producer a new epoch for its next transaction, which keeps the two apart (KIP-890 part 2).
	NextEpoch bool
	// Prompt asks for the answer as soon as the decision is durable, as Kafka gives it. Otherwise the answer waits a
	// moment for the markers, so that readers mostly see the records by then.
	Prompt bool
}

// ErrOldConnection is the cause of a refusal by EndTransaction: the client may have begun another transaction, by a
// newer connection, since it sent the request. Make the client repeat the request, and pass that on with a new number
// from NextConnection. Only a client that is still there repeats it, and that is accepted.
var ErrOldConnection = errors.New("the request arrived on an older connection than the one that began the transaction")

// TransactionOffsetsRequest commits offsets in a transaction.
type TransactionOffsetsRequest struct {
	TransactionRef
	Member MemberRef
	// Register adds the group to the transaction; else AddGroup must have done so.
	Register bool
	Offsets  []OffsetCommit
}

// TransactionAdmin is what operators do with transactions. Any broker answers, asking the coordinators.
type TransactionAdmin interface {
	// ListTransactions fails rather than leave out those of a coordinator that does not answer.
	ListTransactions(ctx context.Context) ([]TransactionDescription, error)
	// ListTransactionsHere lists those that this broker coordinates. CodeCoordinatorNotAvailable while one of its
	// coordinators is starting.
	ListTransactionsHere(ctx context.Context) ([]TransactionDescription, error)
	// DescribeTransaction fails with CodeUnknownTransactionalID.
	DescribeTransaction(ctx context.Context, transactionalID string) (TransactionDescription, error)
	// AbortTransaction ends the transaction that is open, and fences its producer.
	AbortTransaction(ctx context.Context, transactionalID string) error
	// WriteMarker ends a transaction in one partition that this broker leads, whatever its coordinator knows of it.
	WriteMarker(ctx context.Context, tp TopicPartition, m TransactionMarker) error
}

// TransactionStates are the states of a transactional ID, under Kafka's names.
var TransactionStates = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"}

// TransactionDescription is all about a transactional ID.
type TransactionDescription struct {
	TransactionalID string
	Coordinator     BrokerID
	State           string // one of TransactionStates
	Producer        ProducerID
	Timeout         time.Duration
	// Began is when the transaction began; zero if there is none.
	Began      time.Time
	Partitions []TopicPartition
}

// TransactionMarker ends the transaction of a producer.
type TransactionMarker struct {
	Producer         ProducerID
	Commit           bool
	CoordinatorEpoch int32
}
